package query

import (
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/shard/model"
)

// WarnAbout adds a warning to the results that read a period for which retention has deleted only some of the series.
// incompletePeriod returns that time range in milliseconds, inclusive, or false if there is none. It is called for
// every query. WarnAbout must be called before the first one.
//
// Server only.
func (e *Engine) WarnAbout(incompletePeriod func() (minT, maxT int64, ok bool)) {
	e.annotator.IncompletePeriod = incompletePeriod
}

// Temporality reports whether the metadata in r has recorded deltas for a metric name, and other senders.
func Temporality(r model.Reader, metric string) (hasDeltas, hasOthers bool) {
	d := deltas.Declared(r, metric)
	return d&deltas.DeclaredDeltas != 0, d&deltas.DeclaredCumulative != 0
}

// MayReadDeltas reports whether an expression has a rate of a metric that is not known to be cumulative.
func (e *Engine) MayReadDeltas(expr parser.Expr) bool {
	return slices.ContainsFunc(plan.CounterMetrics(expr), func(metric string) bool {
		return deltas.Declared(e.storage.Reader, metric) != deltas.DeclaredCumulative
	})
}
