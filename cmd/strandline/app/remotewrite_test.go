package app

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/testport"
)

func TestRemoteWriteRequiresItsSetting(t *testing.T) {
	const file = "config.file: DIR/p.yml\n"
	const valid = "remote_write: [{url: 'http://ann:hunter2@example.invalid/write?key=hunter2'}]"
	s := loadWithFiles(t, file+"remote-write: false", "p.yml", "remote_write: [{unknown: 1}]")
	require.Empty(t, s.collection.RemoteWrite)
	require.Empty(t, s.Warnings())
	require.Empty(t, loadWithFiles(t, file+"remote-write: true\nisolated: true", "p.yml", valid).collection.RemoteWrite)

	s = loadWithFiles(t, file+"remote-write: true", "p.yml", valid)
	require.Empty(t, s.Warnings())
	require.Regexp(t, `^example\.invalid-[0-9a-f]{6}$`, s.collection.RemoteWrite[0].Name)
}

func TestInvalidRemoteWrite(t *testing.T) {
	for section, want := range map[string]string{
		"[{url: 'http://a/w', unknown: 1}]":                    `unknown key "unknown"`,
		"[{url: 'a/w'}]":                                       "url must begin with",
		"[{url: 'http://a/w', convert_nhcb_to_classic: true}]": "no classic histograms",
		"[null]": "the entry is empty",
		"[{url: 'http://a/w'}, {url: 'http://a/w'}]": "give each entry its own name",
	} {
		file := filepath.Join(t.TempDir(), "p.yml")
		require.NoError(t, os.WriteFile(file, []byte("remote_write: "+section), 0o600))
		c, err := config.Load(nil, map[string]string{"config.file": file, "remote-write": "true"})
		require.NoError(t, err)
		_, err = Check(c)
		require.ErrorContains(t, err, want, section)
	}
}

// TestRemoteWriteLoop checks that a standby receives relabeled samples, and that they do not return from it.
//
//tier:long
func TestRemoteWriteLoop(t *testing.T) {
	start := func(listen, region, receiver string) *fixture {
		file := filepath.Join(t.TempDir(), "prometheus.yml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
global: {external_labels: {%s: "1"}}
remote_write:
- url: http://%s/api/v1/write
  name: other
  queue_config: {batch_send_deadline: 100ms}
  metadata_config: {send: false}
  write_relabel_configs: [{source_labels: [__name__], regex: secret, action: drop}]
`, region, receiver), 0o600))
		addr, _ := runServer(t, testConfig(t, t.TempDir(), "listen", listen, "config.file", file, "remote-write", "true", "self-scrape-interval", "0"))
		return &fixture{t: t, url: "http://" + addr}
	}
	primaryAddr, standbyAddr := testport.Addr(t), testport.Addr(t)
	standby := start(standbyAddr, "west", primaryAddr)
	primary := start(primaryAddr, "east", standbyAddr)
	primary.request("POST", "/api/v1/import", "secret 1\nfirst 1\n")
	standby.await("/api/v1/query?query=first", `"east":"1"`)

	failed := regexp.MustCompile(`strandline_remote_write_failed_requests_total\{destination="other"\} [1-9]`)
	require.Eventually(t, func() bool {
		_, text := standby.request("GET", "/metrics", "")
		return failed.MatchString(text)
	}, time.Minute, 20*time.Millisecond, "the primary must reject the standby's requests")
	primary.request("POST", "/api/v1/import", "second 1\n")
	standby.await("/api/v1/query?query=second", `"east":"1"`)

	_, text := primary.request("GET", "/api/v1/labels", "")
	require.NotContains(t, text, "west", "samples have returned to the primary")
	_, text = standby.request("GET", "/api/v1/label/__name__/values", "")
	require.NotContains(t, text, "secret")
}
