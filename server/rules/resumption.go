package rules

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// resumptionNote is the warning of a recording rule whose last evaluation has waited for input.
const resumptionNote = "Results are not recorded until their input has resumed after an outage."

// defaultLookback is the lookback delta that is assumed without Options.Arrivals.
const defaultLookback = 5 * time.Minute

// awaitedInput returns the input that a recording rule lacks because of an outage, or nil. It must be called before the query.
func (g *group) awaitedInput(ctx context.Context, r *rule, ts time.Time) *evidence.Awaited {
	if g.monitor == nil || r.spec.constant {
		return nil
	}

	e := evidence.Evaluation{Rule: r.spec.Name, At: ts, Offset: g.spec.Offset, Next: ts.Add(g.spec.Interval)}
	e.Select = func(reads *scope.Scope) targets.SelectFunc { return g.inputSelector(r.spec, reads) }
	e.Dependencies = func() []*inputs.Dependency {
		// A rule that reads its own results would wait for itself.
		return slices.DeleteFunc(g.dependencies(ctx, r.spec, ts), func(d *inputs.Dependency) bool { return r.spec.mayRecord(d.Matchers) })
	}

	lookback := defaultLookback
	if g.o.Arrivals != nil {
		lookback = g.o.Arrivals.lookback
	}
	return g.monitor.Await(ctx, e, lookback, &r.resumption)
}
