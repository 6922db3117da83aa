package collect

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/testport"
)

// These tests link the Kubernetes or cloud libraries, which takes much longer than running them.
//
//tier:long
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type discard struct{}

func (discard) Append(context.Context, *model.Batch) (model.AppendResult, error) {
	return model.AppendResult{}, nil
}

// testOptions returns the required options for the given flags.
func testOptions(t *testing.T, flags map[string]string) Options {
	flags["data"] = t.TempDir()
	settings, err := config.Load(nil, flags)
	require.NoError(t, err)
	writes, err := ingest.New(discard{}, nil)
	require.NoError(t, err)
	return Options{Settings: settings, Ingest: writes}
}

func TestLifeCycle(t *testing.T) {
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	o := testOptions(t, map[string]string{"config.file": file, "kafka-brokers": testport.Addr(t), "kafka-topics": "t=prometheus"})
	load := func(text string) *Config {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		loaded, err := Load(o.Settings)
		require.NoError(t, err)
		return loaded
	}
	var applied []string
	o.SetRules = func(groups []rules.GroupSpec) { applied = append(applied, groups[0].Name) }
	o.SetAlertmanagers = func(groups []alertmanager.Group) {
		for _, g := range groups {
			applied = append(applied, g.URLs...)
		}
	}
	r := Rules{Groups: []rules.GroupSpec{{Name: "group"}}}

	c, err := Start(o)
	require.NoError(t, err)
	defer c.Close()
	require.Empty(t, applied)
	require.False(t, c.Synchronized(), "no configuration has been applied")

	c.Reload(load("{scrape_configs: [{job_name: a}], alerting: {alertmanagers: [{static_configs: [{targets: ['am.invalid:1']}]}]}}"), r)
	require.Equal(t, []string{"http://am.invalid:1/api/v2/alerts", "group"}, applied, "rules must not start before their Alertmanagers are known")
	require.Equal(t, []string{"a"}, c.Scraper().Pools())
	require.True(t, c.Synchronized())

	c.Reload(load("scrape_configs: [{job_name: b}]"), r)
	require.Equal(t, []string{"b"}, c.Scraper().Pools())

	c.Close()
	applied = nil
	c.Reload(load("scrape_configs: [{job_name: c}]"), r)
	require.Empty(t, applied)
	require.Equal(t, []string{"b"}, c.Scraper().Pools())
}

func TestStartErrors(t *testing.T) {
	_, err := Start(Options{})
	require.ErrorContains(t, err, "are required")

	_, err = Start(testOptions(t, map[string]string{"kafka-brokers": testport.Addr(t), "kafka-topics": "t=otlp"}))
	require.ErrorContains(t, err, "Options.OTLP is required")

	missing := filepath.Join(t.TempDir(), "missing.pem")
	o := testOptions(t, map[string]string{"kafka-brokers": testport.Addr(t), "kafka-topics": "t=prometheus", "kafka-tls-ca": missing})
	require.ErrorContains(t, CheckCredentials(o.Settings), "kafka-tls-ca")
	_, err = Start(o)
	require.ErrorContains(t, err, "kafka-tls-ca")
}
