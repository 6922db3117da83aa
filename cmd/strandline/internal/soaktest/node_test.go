package soaktest

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const ruleFile = `
groups:
  - name: pods
    rules:
      - {record: "pod:requests:rate", expr: "rate(requests_total[2h])"}
      - {alert: PodIsBusy, expr: "rate(requests_total[2h]) > 0", for: 2h}
`

// node is the components of a standalone server.
type node struct {
	t       *testing.T
	dir     string
	disk    *disk
	bucket  *objstoretest.Mem
	metrics *prometheus.Registry
	budget  *budget.Budget
	db      *engine.DB
	ingest  *ingest.Handler
	query   *query.Engine
	live    *live.Hub
}

func equal(name, value string) []*labels.Matcher {
	return []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, name, value)}
}

// startNode starts a node whose tiers are in proportion to the retention. Its caches are small enough to fill up early.
func startNode(t *testing.T, retention time.Duration) *node {
	n := &node{t: t, dir: t.TempDir(), disk: &disk{}, bucket: objstoretest.NewMem(time.Now), metrics: prometheus.NewRegistry(),
		budget: budget.New(budget.Options{Bytes: 64 << 20})}
	logger := slog.New(failOnError{slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}), t})
	var err error
	n.db, err = engine.Open(n.dir, &engine.Options{
		FS: n.disk, Clock: hourlyClock{}, Logger: logger, Budget: n.budget, Registerer: n.metrics,
		Shards: 1, PairLabel: "replica", SegmentBytes: 256 << 10, MinFreeBytes: -1, IndexCacheBytes: 256 << 10, ScrubRate: 10,
		FlushInterval: 6 * time.Hour, IdleAfter: 2 * time.Hour, WarmAfter: retention / 10, ColdAfter: retention / 3, Retention: retention,
		RetentionRules: []model.RetentionRule{
			{Matchers: equal("namespace", "dev"), Keep: retention / 4},
			{Matchers: equal("namespace", "batch"), DownsampleAfter: retention / 3},
		},
		Objects: engine.ObjectOptions{Store: n.bucket, Name: "bucket", BackupKeep: 2 * day, TierAfter: retention / 2, CacheBytes: 256 << 10},
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, n.db.Close())
		require.Zero(t, n.disk.open.Load(), "open files after Close")
	})
	n.ingest, err = ingest.New(n.db, &ingest.Options{Logger: logger, Registerer: n.metrics})
	require.NoError(t, err)
	n.query, err = query.New(query.NewPairReader(n.db.Reader(), "replica"), &query.Options{Budget: n.budget, CacheBytes: 256 << 10, Logger: logger})
	require.NoError(t, err)
	n.live, err = live.New(n.db, n.db, n.query, &live.Options{ReplicaLabel: "replica", Ring: 64, Budget: n.budget, Clock: hourlyClock{}, Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.live.Close()) })

	groups, err := rules.Parse("rules.yml", []byte(ruleFile), n.query.Parser(), rules.Defaults{Interval: 2 * time.Hour})
	require.NoError(t, err)
	manager, err := rules.New(&rules.Options{Query: rules.EngineQuery(n.query, "rules"), Queryable: n.query.Queryable(), Appender: n.db,
		Store: n.db, Budget: n.budget, Clock: hourlyClock{}, Logger: logger, Registerer: n.metrics})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, manager.Close()) })
	manager.Set(groups)
	return n
}

// hourlyClock delays timers to the next full hour, so that a loop with a period of a second runs only 8,760 times per year.
type hourlyClock struct{ clock.Real }

func (c hourlyClock) After(d time.Duration) (<-chan time.Time, func()) {
	if d > 0 {
		d = time.Until(time.Now().Add(d + time.Hour - 1).Truncate(time.Hour))
	}
	return c.Real.After(d)
}

// failOnError fails a test if an error is logged.
type failOnError struct {
	slog.Handler
	t *testing.T
}

func (h failOnError) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		h.t.Fail()
	}
	return h.Handler.Handle(ctx, r)
}

func (h failOnError) WithAttrs(attrs []slog.Attr) slog.Handler {
	return failOnError{h.Handler.WithAttrs(attrs), h.t}
}

// disk counts open files and skips fsync. Unlike vfs.MemFS, it keeps the contents out of the heap.
type disk struct {
	vfs.OS
	open atomic.Int64
}

func (d *disk) Create(name string) (vfs.File, error)        { return d.count(d.OS.Create(name)) }
func (d *disk) Open(name string) (vfs.File, error)          { return d.count(d.OS.Open(name)) }
func (d *disk) OpenReadWrite(name string) (vfs.File, error) { return d.count(d.OS.OpenReadWrite(name)) }
func (d *disk) SyncDir(string) error                        { return nil }

func (d *disk) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	d.open.Add(1)
	return file{f, &d.open}, nil
}

type file struct {
	vfs.File
	open *atomic.Int64
}

func (file) Sync() error { return nil }

func (f file) Close() error {
	err := f.File.Close()
	if err == nil {
		f.open.Add(-1)
	}
	return err
}
