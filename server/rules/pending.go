package rules

import (
	"context"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/server/rules/internal/output"
	"github.com/strandline-db/strandline/shard/model"
)

// This file stores the results of consecutive rules together, because a durable write costs more than most queries.

// The limits of the results that await their write.
const (
	maxPendingRules = 64
	maxPendingBytes = 1 << 20
	// pendingShare is the inverse of the share of a rule's memory that they can use.
	pendingShare = 32
	// maxPendingTime applies if the rules take as long as in the previous iteration.
	maxPendingTime = 250 * time.Millisecond
)

// inputMetrics returns the metrics that the expression and the templates of a rule can read. It returns nil if that can be any.
func inputMetrics(expr parser.Expr, s *Spec) []string {
	canQuery := false
	for _, templates := range []labels.Labels{s.Labels, s.Annotations} {
		templates.Range(func(l labels.Label) {
			_, actions, _ := strings.Cut(l.Value, "{{")
			canQuery = canQuery || strings.Contains(actions, "query")
		})
	}

	metrics := []string{}
	isLimited := !canQuery
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.Call:
			isLimited = isLimited && !query.DescribeFunction(n.Func.Name).SelectsSeries
		case *parser.VectorSelector:
			namesMetric := func(m *labels.Matcher) bool {
				return m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual
			}
			if i := slices.IndexFunc(n.LabelMatchers, namesMetric); i >= 0 {
				metrics = append(metrics, n.LabelMatchers[i].Value)
			} else {
				isLimited = false
			}
		}
		return nil
	})
	if !isLimited {
		return nil
	}
	return metrics
}

// writes reports whether the results of a rule can have a metric name.
func (s *Spec) writes(metric string) bool {
	if s.Alerting {
		return metric == alertsMetric || metric == forStateMetric || metric == noDataMetric
	}
	return metric == s.Name
}

// dependsOn reports whether a rule can read or write the series of an earlier one.
func (s *Spec) dependsOn(earlier *Spec) bool {
	mayRead := s.metrics == nil || slices.ContainsFunc(s.metrics, earlier.writes)
	mayWrite := s.Name == earlier.Name || s.writes(earlier.Name) || earlier.writes(s.Name)
	return mayRead || mayWrite
}

// mayPostponeWrite reports whether a rule can be evaluated before the pending results are stored.
func (g *group) mayPostponeWrite(it *iteration, next *rule) bool {
	if len(it.pending) == 0 {
		return true
	}

	// The rules of other owners can wait for a slot or for memory, and a write counts against their quotas.
	isOperators := g.spec.party() == fair.Party{} && !g.spec.untrusted
	if !isOperators || it.unsynced != nil || !next.wasQuick || len(it.pending) >= maxPendingRules {
		return false
	}

	oldest := it.pending[0]
	if delay := g.o.Clock.Now().Sub(oldest.at) + next.lastDuration; delay > min(maxPendingTime, g.spec.Interval/10) {
		return false
	}

	var bytes int64
	for _, run := range it.pending {
		if next.spec.dependsOn(run.rule.spec) {
			return false
		}
		bytes += run.read.Bytes()
	}
	return bytes <= min(maxPendingBytes, oldest.read.Remaining()/pendingShare)
}

// storePending writes the pending results, and reports the outcomes of their rules. They are of different series, so the
// order of the writes does not matter.
func (g *group) storePending(ctx context.Context, it *iteration) {
	for len(it.pending) > 0 {
		first := it.pending[0]
		var together, others []*ruleRun
		for _, run := range it.pending {
			if run.access == first.access && run.rule.reserve == first.rule.reserve {
				together = append(together, run)
			} else {
				others = append(others, run)
			}
		}

		it.pending = others
		g.storeTogether(ctx, it, together)
	}
}

// storeTogether stores the results of rules with the same access and the same kind in one write, and finishes these rules.
func (g *group) storeTogether(ctx context.Context, it *iteration, runs []*ruleRun) {
	start := g.o.Clock.Now()
	writes := make([]output.Write, len(runs))
	for i, run := range runs {
		writes[i] = output.Write{Set: &run.rule.wrote, Results: run.results}
		if run.rule.alerts == nil {
			g.noteNewSeries(run.rule, run.results)
		}
	}

	first := runs[0]
	writeCtx := model.WithReserve(g.o.contextOf(ctx, g.spec.restrictInput(first.access)), first.rule.reserve)
	applied := output.StoreAll(writeCtx, g.appenderFor(first), writes, it.ts.Add(-g.spec.Offset).UnixMilli(), &it.written)

	// The series of a local group are only a record, which its alerts do not depend on.
	if !g.spec.local && it.unsynced == nil && len(applied) > 0 {
		it.unsynced = g.o.sync(ctx, applied)
	}

	share := g.o.Clock.Now().Sub(start) / time.Duration(len(runs))
	for i, run := range runs {
		// The alerts of a partial evaluation were sent, although some of their series cannot be stored.
		isTolerated := g.spec.local || run.partial && isOutage(writes[i].Err)
		if !isTolerated {
			run.storeErr = writes[i].Err
		}
		run.took += share
		g.finishRule(ctx, it, run)
	}
}

// appenderFor returns the destination of the results of a rule.
func (g *group) appenderFor(run *ruleRun) Appender {
	to := g.o.Appender
	if run.rule.alerts == nil { // Without their series, alerts would lose their state in a failover.
		to = limitedAppender{to}
	} else if run.partial {
		to = g.o.Partial.Appender
	}
	return g.o.Arrivals.observing(to, arrival.Source{Group: g.spec.id(), Offset: g.spec.Offset, Waited: g.waited})
}
