package app

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

// watchedServer is a server whose settings are in the file strandline.yml of a directory.
type watchedServer struct {
	*fixture
	dir string
}

// startWatchedServer starts a server with the given files, whose names and contents alternate.
func startWatchedServer(t *testing.T, dir, autoReload string, files ...string) *watchedServer {
	s := &watchedServer{fixture: &fixture{t: t}, dir: dir}
	for i := 0; i < len(files); i += 2 {
		s.replace(files[i], files[i+1])
	}
	path := filepath.Join(dir, "strandline.yml")
	flags := testFlags(t.TempDir(), "config.auto-reload", autoReload, "config.auto-reload-interval", "20ms")
	addr, _ := runServer(t, Config{Log: t.Output(), SettingsFile: path, Settings: func() (*config.Config, error) {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		return config.Load(text, flags)
	}})
	s.url = "http://" + addr
	return s
}

// replace replaces a file atomically.
func (s *watchedServer) replace(name, text string) {
	temporary := filepath.Join(s.dir, "temporary")
	require.NoError(s.t, os.WriteFile(temporary, []byte(text), 0o600))
	require.NoError(s.t, os.Rename(temporary, filepath.Join(s.dir, name)))
}

func (s *watchedServer) awaitStatus(token string, want int) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		req, err := http.NewRequest(http.MethodGet, s.url+"/api/v1/labels", nil)
		require.NoError(c, err)
		req.Header.Set("Authorization", "Bearer "+token)
		res, err := http.DefaultClient.Do(req)
		require.NoError(c, err)
		require.NoError(c, res.Body.Close())
		require.Equal(c, want, res.StatusCode, "status for the token %s", token)
	}, time.Minute, 10*time.Millisecond)
}

func TestTokenFilesAreReread(t *testing.T) {
	const oldToken, newToken = "old-0123456789abcdef", "new-0123456789abcdef"
	dir := t.TempDir()
	text := fmt.Sprintf("tokens: [{name: admin, role: admin, file: %q}, {name: reader, role: read, file: %q}]",
		filepath.Join(dir, "admin"), filepath.Join(dir, "reader"))
	s := startWatchedServer(t, dir, "false", "strandline.yml", text, "admin", fixtureToken, "reader", oldToken)
	s.awaitStatus(newToken, http.StatusUnauthorized)

	s.replace("strandline.yml", "unfinished: [")
	s.replace("reader", oldToken+"\n"+newToken)
	s.awaitStatus(newToken, http.StatusOK)
	s.awaitStatus(oldToken, http.StatusOK)

	s.replace("reader", "")
	s.await("/metrics", "strandline_config_last_reload_successful 0")
	s.awaitStatus(newToken, http.StatusUnauthorized)

	s.replace("reader", newToken)
	s.awaitStatus(oldToken, http.StatusUnauthorized)
	s.awaitStatus(newToken, http.StatusOK)
	s.await("/metrics", "strandline_config_last_reload_successful 1")

	res, _ := s.request(http.MethodPost, "/-/reload", "")
	require.NotEqual(t, http.StatusOK, res.StatusCode, "status of a reload of the unfinished file")
	s.replace("reader", oldToken)
	s.awaitStatus(oldToken, http.StatusOK)
	_, metrics := s.request(http.MethodGet, "/metrics", "")
	require.Contains(t, metrics, "strandline_config_last_reload_successful 0", "a rotation must not hide a failed reload")
}

func TestEmptiedTokenFileRevokesItsTokens(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "only")
	s := startWatchedServer(t, dir, "false", "strandline.yml", fmt.Sprintf("tokens: [{name: only, role: admin, file: %q}]", file), "only", fixtureToken)
	writeStatus := func() int {
		res, _ := s.request(http.MethodPost, "/api/v1/import", "m 1")
		return res.StatusCode
	}

	for _, revoke := range []func(){
		func() { s.replace("only", "") },
		func() { require.NoError(t, os.Remove(file)) },
	} {
		revoke()
		s.awaitStatus(fixtureToken, http.StatusUnauthorized)
		s.awaitStatus("unknown", http.StatusUnauthorized)
		require.Equal(t, http.StatusServiceUnavailable, writeStatus(), "a sender must keep its samples")

		s.replace("only", fixtureToken)
		s.awaitStatus(fixtureToken, http.StatusOK)
		require.Equal(t, http.StatusNoContent, writeStatus())
	}
	s.await("/metrics", `strandline_write_requests_total{credential="only",outcome="unauthorized"} 2`)
}

func TestConfigurationIsReloadedAutomatically(t *testing.T) {
	dir := t.TempDir()
	text := fmt.Sprintf("config.file: %q\n", filepath.Join(dir, "prometheus.yml"))
	const patterns = "rule_files: ['*.rules']\nscrape_config_files: ['*.jobs']\n"
	s := startWatchedServer(t, dir, "true", "strandline.yml", text, "prometheus.yml", patterns)

	s.replace("a.rules", "groups: [{name: added, rules: [{record: r, expr: up}]}]")
	s.await("/api/v1/rules", `"name":"added"`)
	s.replace("a.jobs", "scrape_configs: [{job_name: included}]")
	s.await("/api/v1/scrape_pools", `["included"]`)
	s.replace("prometheus.yml", patterns+"scrape_configs: [{job_name: main}]")
	s.await("/api/v1/scrape_pools", `["included","main"]`)

	s.replace("strandline.yml", text+"log-level: verbose")
	s.await("/metrics", "strandline_config_last_reload_successful 0")
	s.replace("strandline.yml", text+"log-level: warn")
	s.await("/api/v1/status/flags", `"log-level":"warn"`)
	s.await("/metrics", "strandline_config_last_reload_successful 1")
}

func TestFileWatch(t *testing.T) {
	state := func(contents string) fileDigests { return fileDigests{"file": contents} }
	w := fileWatch{loaded: state("initial")}
	require.False(t, w.needsReload(state("initial"), false), "unchanged file")
	require.False(t, w.needsReload(state("initial"), false), "unchanged file")
	require.True(t, w.needsReload(state("initial"), true), "retry with an unchanged file")
	require.False(t, w.needsReload(state("partial"), true), "retry with a file that is being written")
	require.False(t, w.needsReload(state("complete"), false), "file that has just changed")
	require.True(t, w.needsReload(state("complete"), false), "file that has stopped changing")

	w.recordLoad(state("complete"), state("changed during the load"))
	require.False(t, w.needsReload(state("changed during the load"), false), "file that has just changed")
	require.True(t, w.needsReload(state("changed during the load"), false), "file that changed during the load")

	w.recordLoad(fileDigests{"removed": "a"}, fileDigests{"added": "b"})
	require.Equal(t, fileDigests{"added": "b"}, w.loaded, "state after a load that replaces a pattern")
}

func TestChangeDuringFirstLoadIsReloaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "strandline.yml")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	for offset, want := range map[time.Duration]bool{-time.Hour: true, time.Hour: false} {
		var w fileWatch
		w.recordFirstLoad(fileDigests{path: "a"}, time.Now().Add(offset))
		w.needsReload(fileDigests{path: "a"}, false)
		require.Equal(t, want, w.needsReload(fileDigests{path: "a"}, false), "reload if the load began %s after the modification", offset)
	}
}
