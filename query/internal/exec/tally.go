package exec

import (
	"time"

	"github.com/prometheus/prometheus/util/stats"
)

// tally counts what the selectors read that are evaluated at the steps of one grid. Where
// another grid lies within, as that of a subquery, its tally is added as Prometheus' engine
// does it: each step of the outer one counts what it looks at.
type tally struct {
	*stats.QuerySamples
	within []func() // adds those within
}

func newTally(q *Query, g grid) *tally {
	t := &tally{QuerySamples: stats.NewQuerySamples(q.StepStats)}
	t.InitStepTracking(g.start, g.end, g.step)
	return t
}

// sum adds all that lies within.
func (t *tally) sum() *stats.QuerySamples {
	for _, add := range t.within {
		add()
	}
	return t.QuerySamples
}

// invariant begins a tally of what is evaluated at the first step alone and counts for all.
func (t *tally) invariant(g grid) *tally {
	inner := &tally{QuerySamples: t.NewChild()}
	t.within = append(t.within, func() {
		s := inner.sum()
		t.MergeSeriesFromSubquery(s)
		for i := range g.n {
			t.IncrementSamplesAtStep(i, s.TotalSamples)
		}
		t.IncrementSamplesReadAtStep(0, s.SamplesRead)
	})
	return inner
}

// subquery begins the tally of a subquery with the steps of inner, whose function is evaluated
// at those of g.
func (t *tally) subquery(g, inner grid, offset, width time.Duration, at *int64) *tally {
	sub := &tally{QuerySamples: stats.NewChildWithStepTracking(inner.start, inner.end, inner.step)}
	t.within = append(t.within, func() {
		s := sub.sum()
		t.MergeSeriesFromSubquery(s)
		c := stats.SubqueryConsumer{Start: g.start, Interval: g.step, NumSteps: g.n, Offset: offset.Milliseconds(), Range: width.Milliseconds(), AtTimestamp: at}
		t.MergeTotalSamplesFromSubquery(s, c)
		t.MergeSamplesReadFromSubquery(s, c)
	})
	return sub
}

// part returns where to put what Prometheus' engine counts that evaluates a part at the same steps,
// and tells of each.
func (t *tally) part() *stats.QuerySamples {
	s := stats.NewQuerySamples(true)
	t.within = append(t.within, func() {
		t.MergeSeriesFromSubquery(s)
		for i, n := range s.TotalSamplesPerStep {
			t.IncrementSamplesAtStep(i, n)
			t.IncrementSamplesReadAtStep(i, s.SamplesReadPerStep[i])
		}
	})
	return s
}
