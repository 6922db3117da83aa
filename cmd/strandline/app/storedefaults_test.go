package app

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
)

// olderStore returns a data directory that has the defaults of version 0.5.0.
func olderStore(t *testing.T) string {
	dir := t.TempDir()
	_, stop := runServer(t, testConfig(t, dir, "max-feature-level", "9"))
	require.NoError(t, stop())
	return dir
}

func silentAlertmanager(t *testing.T) string {
	alertmanager := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(alertmanager.Close)
	return alertmanager.URL
}

func TestWarningAboutOldDefaults(t *testing.T) {
	const kafka = "kafka-brokers: 127.0.0.1:9092\nkafka-topics: {metrics: otlp}\n"
	store := hooktest.NewStore()
	createAt := func(level int) {
		require.NoError(t, store.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{engine.CreationRecord(level)}}))
	}
	warnings := func(file string) string {
		c, err := config.Load([]byte(file), nil)
		require.NoError(t, err)
		var log strings.Builder
		warnAboutOldDefaults(slog.New(slog.NewTextHandler(&log, nil)), store, c)
		return log.String()
	}
	require.Empty(t, warnings(kafka), "created by an older version")
	createAt(newDefaultsLevel)
	require.Empty(t, warnings(kafka+"max-feature-level: 9"), "limited after its creation")
	createAt(9)
	require.Contains(t, warnings(""), "set otlp-identify-resources")
	require.NotContains(t, warnings(""), "kafka-group")
	require.Contains(t, warnings(kafka), "set kafka-group")
	require.Empty(t, warnings(kafka+"kafka-group: strandline\notlp-identify-resources: false"))
}
