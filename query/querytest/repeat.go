package querytest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model"
)

// System is the database that Repeat tests, together with a query engine that keeps its caches for the whole test.
// Only Evaluate is called concurrently. The other methods are called on the test's goroutine, and fail the test themselves.
type System interface {
	Append(b *model.Batch)
	Delete(selector []*labels.Matcher, minT, maxT int64)
	// Flush writes the head to blocks. Maintain drops idle series and compacts blocks.
	Flush()
	Maintain()
	// Reshape splits or moves a shard, and waits for the end of that.
	Reshape()
	// Evaluate runs a query in the scope of ctx, over all acknowledged writes. It passes the result, which may be an
	// error, to use.
	Evaluate(ctx context.Context, q Query, use func(*promql.Result))
}

// Query is a range query, or an instant query at End if Step is 0.
type Query struct {
	Expr       string
	Start, End time.Time
	Step       time.Duration
}

// DataClock is the clock of a System. Repeat sets its time to that of the samples, and skips hours. Its timers are
// independent of that, so background work does not have to catch up.
type DataClock struct{ ms atomic.Int64 }

// Now implements clock.Clock.
func (c *DataClock) Now() time.Time { return time.UnixMilli(c.ms.Load()) }

// After implements clock.Clock.
func (*DataClock) After(d time.Duration) (<-chan time.Time, func()) {
	timer := time.NewTimer(d)
	return timer.C, func() { timer.Stop() }
}

// NewDataClock returns a clock at the time of the first sample.
func NewDataClock(r *rand.Rand) *DataClock {
	c := &DataClock{}
	c.ms.Store(1_750_000_000_000 + r.Int64N((28 * day).Milliseconds()))
	return c
}

// RepeatOptions configure Repeat.
type RepeatOptions struct {
	Clock  *DataClock // must be the clock of the System
	Days   bool       // use days of samples and windows of up to days, instead of hours and minutes
	Pods   int        // approximate number of pods at a time, with about six series each
	Cycles int        // how often each kind of change is applied
}

// Repeat evaluates the same rules and dashboard panels after and during each of a random sequence of changes, and
// compares the results, errors and annotations with those of Prometheus' engine, bit for bit. It sleeps for
// several seconds to let background work run, so it should run in a synctest bubble if the System allows that.
func Repeat(t *testing.T, r *rand.Rand, system System, o RepeatOptions) {
	w := newWorkload(r, system, o)
	c := newChecker(t, r, system, w.windows())
	var schedule []change
	for range o.Cycles {
		schedule = append(schedule, w.shuffledChanges()...)
	}
	for round, next := range schedule {
		when := fmt.Sprintf("round %d (%s)", round, next.name)
		if r.IntN(2) == 0 {
			c.during(when, next)
		} else {
			next.apply()
		}
		c.expect(w.stored(), w.now())
		c.checkAll("after " + when)
		if t.Failed() {
			return
		}
	}
	t.Logf("%d results were compared; %d had series, and %d were errors", c.compared, c.nonEmpty, c.failures)
	if c.nonEmpty < c.compared/4 {
		t.Error("too few queries returned series")
	}
}

// during applies a change while it evaluates the queries of the previous round. Results that the change can affect are
// not compared, but they still fill the caches that the next round reads.
func (c *checker) during(when string, next change) {
	var done atomic.Bool
	var wg sync.WaitGroup
	for reader := range 2 {
		wg.Go(func() {
			for i := reader * len(c.cases) / 2; len(c.cases) > 0 && !done.Load(); i++ {
				x := &c.cases[i%len(c.cases)]
				if next.altersPast {
					c.system.Evaluate(x.ctx, x.query, func(*promql.Result) {})
				} else {
					c.check("during "+when, x)
				}
				// Virtual time only passes while all goroutines wait, and the change may wait for a timer.
				if i%8 == 7 {
					time.Sleep(time.Duration(i) * 5 * time.Millisecond)
				}
			}
		})
	}
	defer wg.Wait()
	defer done.Store(true)
	next.apply()
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }
