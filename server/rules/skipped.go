package rules

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/rules/internal/monotone"
)

// targetID identifies a scrape target and its series.
type targetID struct{ job, instance string }

func targetOf(ls labels.Labels) targetID {
	return targetID{ls.Get(commonmodel.JobLabel), ls.Get(commonmodel.InstanceLabel)}
}

// skippedTargets records since when the scrapes of targets have been skipped.
type skippedTargets struct {
	since map[targetID]time.Time
}

// targetGaps returns a gap for each of the targets whose scrapes are skipped at t, unless that has lasted for Tolerance.
// It returns none if o is nil.
func (o *Outages) targetGaps(t time.Time, targets []labels.Labels) (gaps []gap) {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	var previous map[targetID]time.Time
	if o.mu.skipped != nil {
		previous = o.mu.skipped.since
	}
	o.mu.skipped = nil
	for _, target := range targets {
		id := targetOf(target)
		since, known := previous[id]
		if !known {
			since = t
		}
		if o.mu.skipped == nil {
			o.mu.skipped = &skippedTargets{since: map[targetID]time.Time{}}
		}
		o.mu.skipped.since[id] = since
		if t.Sub(since) <= o.Tolerance {
			gaps = append(gaps, gap{since: since, target: target})
		}
	}
	return gaps
}

// skippedInputs returns the gaps of the skipped targets whose series a rule reads, so that one target does not affect
// unrelated alerts. If that cannot be determined, it returns those of all skipped targets.
func (g *group) skippedInputs(ctx context.Context, s *Spec, ts time.Time) []gap {
	gaps := g.o.Outages.targetGaps(ts, g.o.SkippedTargets())
	if len(gaps) == 0 {
		return nil
	}
	expr, err := s.parse()
	if err != nil {
		return gaps
	}
	read, err := g.targetsRead(ctx, expr, gaps, ts)
	if err != nil {
		return gaps
	}
	return slices.DeleteFunc(gaps, func(x gap) bool { return !read[targetOf(x.target)] })
}

// targetsRead returns which targets of the gaps have recently had a series that an expression selects.
func (g *group) targetsRead(ctx context.Context, expr parser.Expr, gaps []gap, ts time.Time) (map[targetID]bool, error) {
	ofTargets, err := targetMatchers(gaps)
	if err != nil {
		return nil, err
	}
	q, err := g.o.Queryable.Querier(ts.Add(-g.o.OutageTolerance-g.spec.Offset).UnixMilli(), ts.UnixMilli())
	if err != nil {
		return nil, err
	}
	defer q.Close()
	read := map[targetID]bool{}
	for _, selector := range parser.ExtractSelectors(expr) {
		if slices.ContainsFunc(selector, selectsRecorded) { // its inputs are unknown, so any target that the rule can see counts
			selector = []*labels.Matcher{{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "up"}}
		}
		set := q.Select(ctx, false, nil, slices.Concat(selector, ofTargets)...)
		for set.Next() {
			read[targetOf(set.At().Labels())] = true
		}
		if err := set.Err(); err != nil {
			return nil, err
		}
	}
	return read, nil
}

func selectsRecorded(m *labels.Matcher) bool {
	return m.Name == commonmodel.MetricNameLabel && monotone.IsRecorded(m.Value)
}

// targetMatchers select at least the series of the gaps.
func targetMatchers(gaps []gap) (matchers []*labels.Matcher, _ error) {
	for _, name := range []string{commonmodel.JobLabel, commonmodel.InstanceLabel} {
		values := make([]string, len(gaps))
		for i, x := range gaps {
			values[i] = regexp.QuoteMeta(x.target.Get(name))
		}
		slices.Sort(values)
		m, err := labels.NewMatcher(labels.MatchRegexp, name, strings.Join(slices.Compact(values), "|"))
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, m)
	}
	return matchers, nil
}
