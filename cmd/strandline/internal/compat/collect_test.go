package compat_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// roomReporter is a program's own destination for samples. It reports the label room of the series that it receives.
type roomReporter chan string

func (r roomReporter) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	for _, s := range b.Series {
		if room := model.KeyValue(s.Key, "room"); len(room) > 0 {
			select {
			case r <- string(room):
			default:
			}
		}
	}
	return model.AppendResult{}, nil
}

// writeScrapeConfig returns the path of a Prometheus configuration whose job home scrapes a target every second.
func writeScrapeConfig(t *testing.T, target string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	jobs := fmt.Sprintf("scrape_configs: [{job_name: home, scrape_interval: 1s, static_configs: [{targets: [%q]}]}]", target)
	require.NoError(t, os.WriteFile(file, []byte(jobs), 0o600))
	return file
}

// TestCollect scrapes a target without the HTTP server.
func TestCollect(t *testing.T) {
	t.Parallel()
	settings, err := config.Load(nil, map[string]string{"data": t.TempDir(), "config.file": writeScrapeConfig(t, newExporter(t))})
	require.NoError(t, err)
	loaded, err := collect.Load(settings)
	require.NoError(t, err)
	reported := make(roomReporter, 1)
	writes, err := ingest.New(reported, nil)
	require.NoError(t, err)

	collector, err := collect.Start(collect.Options{Settings: settings, Ingest: writes})
	require.NoError(t, err)
	defer collector.Close()
	collector.Reload(loaded, collect.Rules{})

	require.Equal(t, []string{"home"}, collector.Scraper().Pools())
	require.Equal(t, "kitchen", receive(t, "a scrape", reported))
}
