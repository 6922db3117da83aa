package app

import (
	"fmt"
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
func olderStore(t *testing.T) string { return storeCreatedAt(t, newDefaultsLevel-1) }

// storeCreatedAt returns an empty data directory with the records of a release before 0.9.0 that had a feature level.
func storeCreatedAt(t *testing.T, level int) string {
	dir := t.TempDir()
	db, err := engine.Open(dir, &engine.Options{Shards: 2, Passive: true, MinFreeBytes: -1})
	require.NoError(t, err)
	require.NoError(t, db.ChangeRecords(t.Context(), &model.RecordChange{Changes: engine.CreationRecords(level, 0)}))
	require.NoError(t, db.Close())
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
	require.Empty(t, warnings(kafka), "created with the new defaults")
	createAt(9)
	require.Contains(t, warnings(""), "set otlp-identify-resources")
	require.NotContains(t, warnings(""), "kafka-group")
	require.Contains(t, warnings(kafka), "set kafka-group")
	require.Empty(t, warnings(kafka+"kafka-group: strandline\notlp-identify-resources: false"))
}

func TestMaxFeatureLevelMustReachFloor(t *testing.T) {
	load := func(level int) error {
		_, err := config.Load(nil, map[string]string{"max-feature-level": fmt.Sprint(level)})
		return err
	}
	require.NoError(t, load(engine.LevelFloor))
	require.ErrorContains(t, load(engine.LevelFloor-1), "remove the setting")
}
