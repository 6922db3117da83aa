package app

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
)

// Every secret contains hunter2. HOST is the address of the mock server.
const secretScrapeConfig = `scrape_configs:
- job_name: test
  scrape_interval: 200ms
  params: {module: [visible], jwt: [hunter2, hunter2], authorization: [hunter2], private_key: [hunter2]}
  http_headers: {X-Custom: {values: [hunter2]}, scheme: {values: [hunter2]}}
  oauth2:
    client_id: hunter2
    client_secret: hunter2
    token_url: http://HOST/token?code=hunter2
    endpoint_params: {assertion: hunter2, scheme: hunter2}
  http_sd_configs:
  - {url: "http://ann:hunter2@HOST/discovery?any=hunter2"}
  - {url: "http://HOST/broken?any=hunter2", basic_auth: {username: hunter2, password: hunter2}}
  static_configs:
  - targets: ["postgres://ann:hunter2/hunter2@db/x", "host=db password=hunter2", "ann:hunter2@tcp(db)/", dropped]
    labels: {__param_code: hunter2, tenant_key: hunter2}
  relabel_configs:
  - {source_labels: [__address__], regex: dropped, action: drop}
  - {source_labels: [__address__], target_label: __param_target}
  - {source_labels: [tenant_key], target_label: __tmp_key}
  - {source_labels: [__tmp_key], target_label: __param_key}
  - {regex: tenant_key, action: labeldrop}
  - {regex: __meta_param_(.+), replacement: __param_$1, action: labelmap}
  - {target_label: __tmp_fixed, replacement: hunter2}
  - {source_labels: [__tmp_fixed], target_label: __param_fixed}
  - {target_label: __address__, replacement: "HOST"}
`

//tier:long
func TestReadRoleAndLogSeeNoSecrets(t *testing.T) {
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/token":
			fmt.Fprint(w, `{"access_token": "hunter2"}`)
		case "/discovery":
			fmt.Fprint(w, `[{"targets": ["discovered"], "labels": {"__param_a": "hunter2", "__meta_param_b": "hunter2"}}]`)
		default:
			panic(http.ErrAbortHandler) // The client's error then contains the URL.
		}
	}))
	t.Cleanup(mock.Close)
	dir := t.TempDir()
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "hunter2")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hunter2")
	host, password := mock.Listener.Addr().String(), write("password", "hunter2")
	flags := testFlags(t.TempDir(), "log-level", "debug", "scrape-config", write("scrape.yml", strings.ReplaceAll(secretScrapeConfig, "HOST", host)),
		"rule-files", write("rules.yml", fixtureRules), "alertmanagers", mock.URL, "alertmanager-user", "ann", "alertmanager-password-file", password,
		"kafka-brokers", host, "kafka-topics", "a=otlp", "kafka-sasl-mechanism", "PLAIN", "kafka-sasl-user", "ann", "kafka-sasl-password-file", password,
		"object-store-url", "s3://bucket", "object-store-endpoint", mock.URL+"?any=hunter2", "object-store-backup-keep", "1d",
		"traces-url", mock.URL+"/v1/traces?any=it's hunter2", "webhook-allow", "127.0.0.1/32")
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	defer log.Close()
	addr, stop := runServer(t, Config{Log: log, Settings: func() (*config.Config, error) { return config.Load(nil, flags) }})
	f := &fixture{t: t, url: "http://" + addr}
	res, text := f.request("POST", "/api/v1/alerts/subscribe", `{"query": "vector(1)", "comparison": "gt", "threshold": 0, "interval": "1s",
		"notification_method": "webhook", "url": "`+mock.URL+`/hunter2?a=hunter2", "secret": "hunter2hunter2hunter2"}`)
	require.Less(t, res.StatusCode, 300, text)
	f.await("/api/v1/health/circuits", "lastError")
	f.await("/api/v1/notifications", "/broken?any=xxxxx")
	f.await("/api/v1/targets", `target=discovered\": `)
	f.await("/api/v1/status/flags", "/v1/traces?any=xxxxx")
	f.await("/api/v1/scrape_pools/config?scrapePool=test", "assertion: xxxxx")

	params := url.Values{"scrapePool": {"test"}, "labels": {`{"__address__":"a"}`}, "query": {"up"}, "match[]": {`{job!=""}`}}
	client := http.Client{Timeout: time.Minute}
	for _, route := range allRoutes(t) {
		if route.Role != auth.Read && route.Role != api.Public {
			continue
		}
		for _, query := range []string{"", "?" + params.Encode()} {
			req, err := http.NewRequest(route.Methods[0], f.url+strings.NewReplacer("{name}", "instance", "{id}", "server").Replace(route.Path)+query, nil)
			require.NoError(t, err)
			res, err := client.Do(req)
			require.NoError(t, err)
			if strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
				time.AfterFunc(200*time.Millisecond, func() { res.Body.Close() })
			}
			body, _ := io.ReadAll(res.Body) // A stream ends with an error.
			res.Body.Close()
			assert.NotContains(t, string(body), "hunter2", route.Path)
		}
	}
	require.NoError(t, stop())
	logged, err := os.ReadFile(log.Name())
	require.NoError(t, err)
	require.Contains(t, string(logged), "jwt=xxxxx")
	for line := range strings.Lines(string(logged)) {
		assert.NotContains(t, line, "hunter2")
	}
}
