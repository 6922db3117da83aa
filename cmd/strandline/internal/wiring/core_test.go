package wiring

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// openCore returns a Core whose next step is Start.
func openCore(t *testing.T, features ...Feature) *Core {
	t.Helper()
	reads := budget.New(budget.Options{})
	c := New(Options{Dir: t.TempDir(), Lookback: time.Minute, QueryTimeout: time.Minute, BodyBytes: 256 << 20,
		ExternalLabels: labels.EmptyLabels, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Registry: prometheus.NewRegistry(),
		Node: topology.Standalone{}, Features: features, Budget: reads, Jobs: budget.NewJobs(budget.JobOptions{Reads: reads})})
	require.NoError(t, c.NewServer(&server.Options{}))

	starting := c.StartEngine(&engine.Options{Shards: 1})
	require.NoError(t, c.StartIngest(starting, &ingest.Options{}))
	require.NoError(t, c.MountWrites(starting))
	db, err := starting.Wait()
	require.NoError(t, err)
	require.NoError(t, c.StartQueries(LocalData(db), &query.Options{}))
	return c
}

// recordingFeature appends each step of its life cycle to a list.
type recordingFeature struct {
	FeatureDefaults
	name     string
	steps    *[]string
	startErr error
}

func (f recordingFeature) record(step string) error {
	*f.steps = append(*f.steps, step+" "+f.name)
	return nil
}

func (f recordingFeature) Start(*Core) error { return errors.Join(f.record("start"), f.startErr) }
func (f recordingFeature) Reload(*Core)      { _ = f.record("reload") }
func (f recordingFeature) Drain() error      { return f.record("drain") }
func (f recordingFeature) Stop() error       { return f.record("stop") }

func (f recordingFeature) StartTasks(*Core) func() {
	_ = f.record("run")
	return func() { _ = f.record("cancel") }
}

func TestOrderOfFeatures(t *testing.T) {
	var steps []string
	c := openCore(t, recordingFeature{name: "first", steps: &steps}, recordingFeature{name: "last", steps: &steps})
	require.NoError(t, c.Start())
	c.Reload()
	require.NoError(t, c.Shutdown())

	require.Equal(t, []string{
		"start first", "start last", "run first", "run last", "reload first", "reload last",
		"cancel last", "cancel first", "drain last", "drain first", "stop last", "stop first",
	}, steps)
}

func TestCloseStopsOnlyTheFeaturesThatHaveStarted(t *testing.T) {
	var steps []string
	cause := errors.New("invalid")
	c := openCore(t, recordingFeature{name: "first", steps: &steps}, recordingFeature{name: "last", steps: &steps, startErr: cause})
	require.ErrorIs(t, c.Start(), cause)
	require.NoError(t, errors.Join(c.ShutdownServer(), c.Close()))
	require.Equal(t, []string{"start first", "start last", "drain first", "stop first"}, steps)
}
