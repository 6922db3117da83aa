package query_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// pairStart is the start of a bucket.
var pairStart = time.UnixMilli(pair.Floor(1_700_000_000_000))

// addScrape adds the samples of one scrape. A target that has just become unreachable gets a stale marker.
func addScrape(b *model.Batch, replica string, at time.Time, reachable, wasReachable bool) {
	up := labels.FromStrings("__name__", "up", "replica", replica)
	load := labels.FromStrings("__name__", "load", "replica", replica)
	if reachable {
		b.Add(up, at, 1)
		b.Add(load, at, 1)
		return
	}

	b.Add(up, at, 0)
	if wasReachable {
		b.Add(load, at, math.Float64frombits(value.StaleNaN))
	}
}

// Each query is evaluated while the samples arrive, as a rule is. The other series of the target must continue.
func TestPairWithUnreachableTarget(t *testing.T) {
	const (
		interval = 15
		failsAt  = 500 // seconds, like the other times
		end      = 1260
	)
	type replica struct{ offset, lag int }

	for name, c := range map[string]struct {
		a, b replica
		wait int
	}{
		"a scrapes first":      {a: replica{2, 0}, b: replica{9, 0}},
		"b scrapes first":      {a: replica{9, 0}, b: replica{2, 0}},
		"a delivers later":     {a: replica{13, 5}, b: replica{14, 0}},
		"a is 45 seconds late": {a: replica{9, 45}, b: replica{2, 1}, wait: 57},
	} {
		t.Run(name, func(t *testing.T) {
			db, clock := memDB(t, pairStart, -1)
			engine := newPairEngine(t, query.NewPairReader(db, "replica"))
			second := func(n int) time.Time { return pairStart.Add(time.Duration(n) * time.Second) }

			for now := range end {
				var b model.Batch
				if at := now - c.a.lag; at%interval == c.a.offset {
					addScrape(&b, "a", second(at), at < failsAt, at-interval < failsAt)
				}
				if at := now - c.b.lag; at%interval == c.b.offset {
					addScrape(&b, "b", second(at), true, true)
				}
				clock.Advance(time.Second)
				if len(b.Series) == 0 {
					continue
				}
				_, err := db.Append(t.Context(), &b)
				require.NoError(t, err)

				at := now - c.wait
				conditions := []string{"load"}
				if at > failsAt+2*interval+10 {
					conditions = append(conditions, "up == 0", "max_over_time(up[21s]) == 0")
				}
				for _, expr := range conditions {
					if at < failsAt-interval {
						break
					}
					res, err := engine.Instant(t.Context(), expr, second(at), query.QueryOptions{})
					require.NoError(t, err)
					require.Len(t, res.Value.(promql.Vector), 1, "%s at %d s", expr, at)
					res.Close()
				}
			}
		})
	}
}

// The replicas pause at random, so that many buckets remain open. The chosen samples must not depend on the range that is read, and
// the cache must learn of each change.
func TestPairRangesAndChangesWhileSamplesArrive(t *testing.T) {
	const interval = 30_000
	random := rand.New(rand.NewPCG(112, 5))
	start := pairStart.UnixMilli()
	db, clock := memDB(t, pairStart, -1)
	reader := query.NewPairReader(db, "replica")

	read := func(minT, maxT int64) map[int64]bool {
		sel, err := model.Select(t.Context(), reader, &model.SelectRequest{MinT: minT, MaxT: maxT})
		require.NoError(t, err)
		defer sel.Close()

		times := map[int64]bool{}
		for _, s := range sel.Series {
			var c model.Columns
			require.NoError(t, s.Read(&c))
			for _, at := range c.T {
				times[at] = true
			}
		}
		return times
	}

	var resumesAt [2]int64
	var before map[int64]bool
	changes := &model.ChangesRequest{Within: model.TimeRange{MinT: math.MinInt64, MaxT: math.MaxInt64}}
	for scrape := range int64(800) {
		now := start + scrape*interval/2 + 1000
		replica := 1 - scrape%2
		clock.Advance(interval / 2 * time.Millisecond)
		if random.IntN(25) == 0 {
			resumesAt[replica] = now + random.Int64N(4*interval)
		}
		if now < resumesAt[replica] {
			continue
		}

		changes.Since = reader.Changes(t.Context(), changes).Revision
		var b model.Batch
		b.Add(labels.FromStrings("__name__", "up", "replica", fmt.Sprint(replica)), time.UnixMilli(now), 1)
		_, err := db.Append(t.Context(), &b)
		require.NoError(t, err)

		after := read(math.MinInt64, math.MaxInt64)
		changed := reader.Changes(t.Context(), changes).Times
		require.Len(t, changed, 1)
		minT := now - random.Int64N(pair.Bucket/2)
		maxT := minT + random.Int64N(pair.Bucket/2)
		part := read(minT, maxT)

		for at := max(start+1000, now-3*pair.Bucket); at <= now; at += interval / 2 {
			if before[at] != after[at] && (at < changed[0].MinT || at > changed[0].MaxT) {
				t.Fatalf("the sample at %d changes the choice at %d, which is outside %v", now, at, changed)
			}
			if at >= minT && at <= maxT && part[at] != after[at] {
				t.Fatalf("at %d, the choice at %d differs in a read from %d to %d", now, at, minT, maxT)
			}
		}
		before = after
	}
}

// BenchmarkPairQueries queries 200 series of an HA pair at each minute of the newest bucket.
func BenchmarkPairQueries(b *testing.B) {
	const history = 2 * time.Hour
	db, _ := memDB(b, pairStart.Add(history), -1)
	for at := time.Duration(0); at < history; at += 15 * time.Second {
		var batch model.Batch
		for i := range 400 {
			replica := i % 2
			series := labels.FromStrings("__name__", "m", "instance", fmt.Sprint(i/2), "replica", fmt.Sprint(replica))
			batch.Add(series, pairStart.Add(at+time.Duration(7*replica)*time.Second), at.Seconds())
		}
		_, err := db.Append(b.Context(), &batch)
		require.NoError(b, err)
	}
	engine, err := query.New(query.NewPairReader(db, "replica"), nil)
	require.NoError(b, err)

	for _, expr := range []string{"sum(m)", "sum(rate(m[5m]))", "sum(rate(m[1h]))"} {
		b.Run(expr, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				for age := range 10 {
					res, err := engine.Instant(b.Context(), expr, pairStart.Add(history-time.Duration(age)*time.Minute-30*time.Second), query.QueryOptions{})
					require.NoError(b, err)
					res.Close()
				}
			}
		})
	}
}
