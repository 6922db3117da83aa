package app

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

//tier:long
func TestAlertWebhookReportsFullDisk(t *testing.T) {
	t.Parallel()
	receiver := alertLog(t)
	addr, _ := runServer(t, testConfig(t, t.TempDir(), "alert-webhook", receiver.url+"/credential", "webhook-allow", "127.0.0.1", "min-free-bytes", "1000000GiB"))
	f := &fixture{t: t, url: "http://" + addr}

	receiver.await("/", `"subscription":"builtin","name":"StrandlineReadOnly"`)
	f.await("/api/v1/rules", `"webhook":{"target":"`+receiver.url+`"`)
	for _, path := range []string{"/api/v1/rules", "/api/v1/status/flags", "/api/v1/status/config"} {
		_, body := f.request(http.MethodGet, path, "")
		require.NotContains(t, body, "/credential", path)
	}
}

func TestInvalidAlertWebhook(t *testing.T) {
	short := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(short, []byte("short\n"), 0o600))
	for file, want := range map[string]string{
		"alert-webhook: http://127.0.0.1/":                                           "add its network to webhook-allow",
		"alert-webhook: hooks.example":                                               "must start with http",
		"alert-webhook: https://hooks.example/\nalert-webhook-secret-file: " + short: "16 to 256 bytes",
		"alert-webhook-secret-file: " + short:                                        "requires alert-webhook",
	} {
		_, err := config.Load([]byte(file), nil)
		require.ErrorContains(t, err, want, file)
	}
}

//tier:long
func TestSLOAlertsReachOnlyTheirWebhook(t *testing.T) {
	t.Parallel()
	operator, shop, bank := alertLog(t), alertLog(t), alertLog(t)
	c := startCompany(t, fmt.Sprintf("alert-webhook: %s\nslo: [{name: configured, target: 99, good: typo, total: requests_total}]\ntokens:\n", operator.url)+
		token("shop", "editor", `team: shop, scope: ['{namespace="shop"}']`)+token("bank", "editor", `team: bank, scope: ['{namespace="bank"}']`))
	for age := range 5 {
		at := time.Now().Add(-time.Duration(age) * time.Minute).UnixMilli()
		c.as("admin").write(fmt.Sprintf(`requests_total{namespace="shop"} %d %d`, 9-age, at), fmt.Sprintf(`requests_total{namespace="bank"} %d %d`, 9-age, at))
	}

	// SLOSelectorUnmatched fires with the first evaluation.
	save := func(author, name, webhook string) {
		c.as(author).expect(200, "PUT", "/api/v1/slo/"+name, `{"target":99,"good":"typo","total":"requests_total","webhook":{`+webhook+`}}`)
	}
	save("admin", "stored", "")
	save("shop", "shop-silent", "")
	save("shop", "shop-notifying", fmt.Sprintf(`"url":%q`, shop.url))
	save("bank", "bank-notifying", fmt.Sprintf(`"url":%q`, bank.url))
	c.as("shop").save(202, "imitation", "{alert: StrandlineReadOnly, expr: requests_total}")

	c.as("admin").await("/api/v1/alerts", `"slo":"shop-silent"`)
	for receiver, slos := range map[*fixture][]string{operator: {"configured", "stored"}, shop: {"shop-notifying"}, bank: {"bank-notifying"}} {
		for _, name := range slos {
			receiver.await("/", fmt.Sprintf(`"slo":%q`, name))
		}
		_, received := receiver.request(http.MethodGet, "/", "")
		require.Equal(t, len(slos), strings.Count(received, `"state":"firing"`), received)
	}
}

func TestNotificationIfOnlyRulesHaveWebhooks(t *testing.T) {
	const notification = "nobody is notified"
	addr, _ := runServer(t, testConfig(t, t.TempDir(), "webhook-allow", "127.0.0.1"))
	f := &fixture{t: t, url: "http://" + addr}
	_, body := f.request(http.MethodGet, "/api/v1/notifications", "")
	require.NotContains(t, body, notification)

	group := fmt.Sprintf("{name: g, rules: [{alert: A, expr: a, webhook: {url: %q}}]}", alertLog(t).url)
	res, body := f.request(http.MethodPost, "/config/v1/rules/n", group)
	require.Equal(t, http.StatusAccepted, res.StatusCode, body)
	f.await("/api/v1/notifications", notification)
}
