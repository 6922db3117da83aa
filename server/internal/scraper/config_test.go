package scraper

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/prometheus/config"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/server/internal/promconfig"
)

// load writes prometheus.yml and further files, given as names and contents, and loads them.
func load(t testing.TB, s promconfig.Sources, text string, more ...string) (*promconfig.Config, error) {
	dir := t.TempDir()
	files := append(more, "prometheus.yml", text)
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(files[i+1]), 0o600))
	}
	s.File = filepath.Join(dir, "prometheus.yml")
	s.MaxBodyBytes = 1 << 20
	return promconfig.Load(s)
}

func decodeJobs(t *testing.T, text string) (jobs []*config.ScrapeConfig) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &jobs))
	return jobs
}

func TestAddedJobsCannotScrapeSockets(t *testing.T) {
	files, err := load(t, promconfig.Sources{}, "scrape_configs: [{job_name: file}]")
	require.NoError(t, err)
	added, err := files.LoadAdded(decodeJobs(t, "[{job_name: added}]"))
	require.NoError(t, err)
	c := files.With(added)
	socket := filepath.Join(t.TempDir(), "socket")
	_, err = clientFor(c, "file", socket)
	require.NoError(t, err)
	_, err = clientFor(c, "added", socket)
	require.ErrorContains(t, err, "cannot scrape a Unix socket")
}

const consulAndDocker = `scrape_configs:
- job_name: a
  consul_sd_configs: [{server: "example.invalid:8500", token: hunter2}]
  docker_sd_configs: [{host: "tcp://example.invalid:2375"}]
  dockerswarm_sd_configs: [{host: "tcp://example.invalid:2375", role: tasks}]`

func TestPoolConfigHidesDiscoveryTokens(t *testing.T) {
	c, err := load(t, promconfig.Sources{}, consulAndDocker)
	require.NoError(t, err)
	s := New(Options{})
	s.config.Store(c)
	text, err := s.PoolConfig("a")
	require.NoError(t, err)
	require.NotContains(t, text, "hunter2")
}

// FuzzPoolConfig checks that the API can show every job that loads.
func FuzzPoolConfig(f *testing.F) {
	f.Add(consulAndDocker)
	f.Add(`scrape_configs: [{job_name: a, sample_limit: 5, http_sd_configs: [{url: "http://example.invalid/targets"}]}]`)
	f.Add("scrape_configs: [{job_name: a, body_size_limit: 4MB, dns_sd_configs: [{names: [example.invalid]}]}]")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := load(t, promconfig.Sources{}, text)
		if err != nil {
			return
		}
		s := New(Options{})
		s.config.Store(c)
		for _, pool := range s.Pools() {
			_, err := s.PoolConfig(pool)
			require.NoError(t, err)
		}
	})
}

// Otherwise, an upgraded node would get no targets in a cluster with release 0.6.0.
func TestDefaultBodySizeDoesNotChangeJobVersions(t *testing.T) {
	version := func(defaultBytes int64, options string) uint64 {
		c, err := load(t, promconfig.Sources{DefaultBodyBytes: defaultBytes}, "scrape_configs: [{job_name: a"+options+"}]")
		require.NoError(t, err)
		return newUnitIndex(c.With(), nil, nil).jobs["a"].version
	}
	require.Equal(t, version(0, ", body_size_limit: 1MB, sample_limit: 32768"), version(1<<30, ""))
	require.NotEqual(t, version(1<<30, ", body_size_limit: 2MB"), version(1<<30, ""))
}
