package query_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// standalone is a querytest.System with one database.
type standalone struct {
	t       *testing.T
	db      *engine.DB
	queries *query.Engine
	written map[string]bool // the keys of the series that no delete has matched since their last write
	evicted bool            // one of them has been dropped from the head
}

func (s *standalone) Append(b *model.Batch) {
	res, err := s.db.Append(s.t.Context(), b)
	require.NoError(s.t, err, "appending")
	require.NoError(s.t, res.Err(), "appending")
	for _, series := range b.Series {
		s.written[string(series.Key)] = true
	}
}

func (s *standalone) Delete(selector []*labels.Matcher, minT, maxT int64) {
	require.NoError(s.t, s.db.Delete(s.t.Context(), [][]*labels.Matcher{selector}, minT, maxT), "deleting")
	maps.DeleteFunc(s.written, func(key string, _ bool) bool { return labels.Selector(selector).Matches(model.LabelsOf(key)) })
}

func (s *standalone) Flush() { require.NoError(s.t, s.db.Flush(s.t.Context()), "flushing") }

func (s *standalone) Maintain() {
	require.NoError(s.t, s.db.Maintain(s.t.Context()), "maintenance")
	// Stats.Ended would depend on timing, because a background flush resets it.
	s.evicted = s.evicted || s.db.Stats().Series < len(s.written)
}

func (s *standalone) Reshape() {
	target := s.db.SplitStatus().Shards + 1
	require.NoError(s.t, s.db.Split(s.t.Context(), target), "requesting a split")
	done := func() bool { return s.db.SplitStatus().Shards == target }
	require.Eventually(s.t, done, time.Minute, 100*time.Millisecond, "waiting for the split")
}

func (s *standalone) Evaluate(ctx context.Context, q querytest.Query, use func(*promql.Result)) {
	var res *query.Result
	var err error
	if q.Step == 0 {
		res, err = s.queries.Instant(ctx, q.Expr, q.End, query.QueryOptions{})
	} else {
		res, err = s.queries.Range(ctx, q.Expr, q.Start, q.End, q.Step, query.QueryOptions{})
	}
	if err != nil {
		use(&promql.Result{Err: err})
		return
	}
	defer res.Close()
	use(res.Result)
}

// FuzzRepeatedQueries compares repeated rules and panels with Prometheus' engine while series appear, end, return and
// are deleted, late samples arrive, and shards are flushed and split. The low bits of the seed select the configuration.
//
//tier:long
func FuzzRepeatedQueries(f *testing.F) {
	for _, seed := range []uint64{1, 2, 4} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			clock := querytest.NewDataClock(r)
			options := &engine.Options{FS: vfs.NewMem(), Clock: clock, Shards: 1 + r.IntN(3), Retention: -1, MinFreeBytes: -1}
			if seed%8 == 6 {
				options.PieceSeries = 8
			}
			db, err := engine.Open("data", options)
			require.NoError(t, err, "opening the database")
			defer func() { require.NoError(t, db.Close(), "closing the database") }()
			reader := db.Reader()
			if seed%4 >= 2 {
				reader = query.NewPairReader(reader, replicaLabel)
			}
			queries, err := query.New(reader, &query.Options{CacheBytes: 64 << 20, Budget: budget.New(budget.Options{Bytes: 1 << 30})})
			require.NoError(t, err, "creating the query engine")
			system := &standalone{t: t, db: db, queries: queries, written: map[string]bool{}}
			workload := querytest.RepeatOptions{Clock: clock, Days: seed%2 == 1, Pods: 9, Cycles: 2}
			if seed%8 == 4 { // some caches ignore small selections
				workload.Pods = 45
				workload.Cycles = 1
			}
			querytest.Repeat(t, r, system, workload)
			if hits := queries.CacheStats().Hits; !t.Failed() && (hits == 0 || !system.evicted) {
				t.Errorf("the test covers too little: %d cached steps; series evicted: %t", hits, system.evicted)
			}
		})
	})
}
