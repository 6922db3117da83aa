package query_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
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

	for name, c := range map[string]struct{ a, b replica }{
		"a scrapes first":                {a: replica{2, 0}, b: replica{9, 0}},
		"b scrapes first":                {a: replica{9, 0}, b: replica{2, 0}},
		"a delivers later":               {a: replica{13, 5}, b: replica{14, 0}},
		"a times out and then is queued": {a: replica{2, 15}, b: replica{14, 0}},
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

				conditions := []string{"load"}
				if now > failsAt+2*interval+10 {
					conditions = append(conditions, "up == 0", "max_over_time(up[31s]) == 0")
				}
				for _, expr := range conditions {
					if now < failsAt-interval {
						break
					}
					res, err := engine.Instant(t.Context(), expr, second(now), query.QueryOptions{})
					require.NoError(t, err)
					require.Len(t, res.Value.(promql.Vector), 1, "%s at %d s", expr, now)
					res.Close()
				}
			}
		})
	}
}

// The leader stops without stale markers, in the middle of a bucket and around its end. A range of two intervals has no sample to
// spare, so it shows every hole. The baseline treats each bucket as complete, and therefore withholds nothing.
//
//tier:long
func TestPairRateWhileLeaderStops(t *testing.T) {
	const maxLag = 15_000

	for _, interval := range []int64{15_000, 30_000, 60_000} {
		// After this delay, the twin has always shown that the leader is overdue.
		longestWait := interval + maxLag

		for _, delay := range []int64{0, 10_000, longestWait} {
			var total emptyRates
			for _, stop := range []int64{pair.Bucket / 2, pair.Bucket - interval, pair.Bucket, pair.Bucket + interval} {
				total.count(t, interval, pairStart.UnixMilli()+stop, delay)
			}
			t.Logf("interval %d ms, delay %d ms: %+v", interval, delay, total)

			if total.longestWait >= longestWait {
				t.Errorf("interval %d ms, delay %d ms: a result is withheld %d ms after the scrape was due", interval, delay, total.longestWait)
			}
			if delay == longestWait && total.empty > total.baseline {
				t.Errorf("interval %d ms: %d results remain empty, but only %d in the baseline", interval, total.empty, total.baseline)
			}
		}
	}
}

// emptyRates counts the empty results of a rate over two intervals.
type emptyRates struct {
	evaluations int
	empty       int
	baseline    int   // the empty results with Chooser.Merge
	longestWait int64 // from the leader's missing scrape to the last evaluation that is empty although the baseline is not
}

// count evaluates the rate, with a delay, while the samples arrive. There is one series for each phase of the twin. The leader's
// first missing scrape is about half an interval after stop. All times are in milliseconds.
func (e *emptyRates) count(t *testing.T, interval, stop, delay int64) {
	const phases = 15
	step := interval / phases
	leaderOffset := phases / 2 * step
	due := stop + leaderOffset
	start := stop - 5*interval

	db, clock := memDB(t, time.UnixMilli(start), -1)
	engine := newPairEngine(t, query.NewPairReader(db, "replica"))
	expr := fmt.Sprintf("rate(x[%dms])", 2*interval)
	var arrived [phases][2]model.Columns

	for now := start; now < stop+4*interval+delay; now += step {
		var b model.Batch
		for phase := range arrived {
			for replica, offset := range []int64{leaderOffset, int64(phase) * step} {
				hasStopped := replica == 0 && now >= due
				if now%interval != offset || hasStopped {
					continue
				}

				series := labels.FromStrings("__name__", "x", "phase", fmt.Sprint(phase), "replica", fmt.Sprint(replica))
				b.Add(series, time.UnixMilli(now), float64(now))
				c := &arrived[phase][replica]
				c.T = append(c.T, now)
				c.V = append(c.V, float64(now))
			}
		}
		clock.Advance(time.Duration(step) * time.Millisecond)
		_, err := db.Append(t.Context(), &b)
		require.NoError(t, err)

		at := now - delay
		if at < stop {
			continue
		}

		res, err := engine.Instant(t.Context(), expr, time.UnixMilli(at), query.QueryOptions{})
		require.NoError(t, err)
		hasResult := map[string]bool{}
		for _, s := range res.Value.(promql.Vector) {
			hasResult[s.Metric.Get("phase")] = true
		}
		res.Close()

		for phase := range arrived {
			isEmpty := !hasResult[fmt.Sprint(phase)]
			isBaselineEmpty := countMerged(&arrived[phase], at-2*interval, at) < 2

			e.evaluations++
			if isEmpty {
				e.empty++
			}
			if isBaselineEmpty {
				e.baseline++
			}
			if isEmpty && !isBaselineEmpty {
				e.longestWait = max(e.longestWait, now-due)
			}
		}
	}
}

// countMerged returns the number of samples that Chooser.Merge selects in a range, which excludes its start.
func countMerged(replicas *[2]model.Columns, start, end int64) int {
	var merged model.Columns
	new(pair.Chooser).Merge(&merged, []*model.Columns{&replicas[0], &replicas[1]})

	from, _ := slices.BinarySearch(merged.T, start+1)
	to, _ := slices.BinarySearch(merged.T, end+1)
	return to - from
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
