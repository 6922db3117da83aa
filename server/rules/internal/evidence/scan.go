package evidence

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
)

const (
	// seriesHistory is how long before its target fails a series must have had a sample. It is the default lookback delta.
	seriesHistory = 5 * time.Minute
	// maxMatchedValues limits the size of a matcher for targets, because each query and node must compile it.
	maxMatchedValues = 100
)

// scan reads the input on which some alerts depend, or all input if they are nil.
func (c *Check) scan(ctx context.Context, alerts []Subject) *findings {
	f := &findings{table: c.monitor.o.Targets(), byKey: map[*inputs.Dependency]map[uint64]*missing{}}
	f.lacksTargets = !f.table.IsComplete(c.monitor.o.Clock.Now())

	for _, d := range c.Dependencies() {
		isAffected := func(s Subject) bool { return slices.ContainsFunc(inputs.Variants(s.Labels), d.Affects) }
		if alerts != nil && !slices.ContainsFunc(alerts, isAffected) {
			continue
		}

		narrowed, from, ok := c.affectedSeries(f, d)
		if !ok {
			continue
		}

		f.byKey[d] = map[uint64]*missing{}
		narrowed = slices.Concat(narrowed, sharedLabels(alerts, d.Binding))
		err := c.readTimelines(ctx, d, narrowed, from, d.At.Add(c.hindsight), func(series labels.Labels, timeline *targets.Timeline) {
			f.record(d, series, c.inspect(f, d, series, timeline))
		})
		if err != nil {
			c.logFailure(ctx, err)
			f.unreadable = c.assumeMissing(d)
			break
		}
	}
	return f
}

func (c *Check) logFailure(ctx context.Context, err error) {
	if ctx.Err() == nil {
		c.monitor.o.Logger.Warn("failed to check the input of an alerting rule for missing samples, so its alerts are held", "alert", c.Rule, "err", err)
	}
}

func (f *findings) record(d *inputs.Dependency, series labels.Labels, m missing) {
	if len(m.holds) == 0 && m.unobserved.End.IsZero() {
		return
	}

	key := d.Binding.Key(series)
	if f.byKey[d][key] == nil {
		f.byKey[d][key] = &missing{}
	}
	f.byKey[d][key].add(m)
}

// affectedSeries returns matchers and a time that cover the series of a dependency that can lack samples, if there are any.
func (c *Check) affectedSeries(f *findings, d *inputs.Dependency) (matchers []*labels.Matcher, from time.Time, ok bool) {
	addresses, from := f.table.Silent(c.queryOf(d))
	addresses = slices.AppendSeq(addresses, maps.Keys(c.skipped))
	if len(c.skipped) > 0 {
		from = earlier(from, d.At.Add(-c.monitor.o.Tolerance))
	}

	followsOutage := c.outage != nil && d.At.After(c.outage.Start)
	if followsOutage {
		from = earlier(from, c.outage.Start)
	}
	if f.lacksTargets {
		from = earlier(from, d.At.Add(-c.monitor.o.Grace))
	}

	if followsOutage || f.lacksTargets {
		return nil, from.Add(-seriesHistory), true
	}
	return addressMatchers(addresses), from.Add(-seriesHistory), len(addresses) > 0
}

func (c *Check) queryOf(d *inputs.Dependency) targets.Query {
	return targets.Query{At: d.At, Range: d.Range, Delay: c.delay + d.Offset}
}

// readTimelines calls f for each series of a dependency that also has some matchers, and that no stale marker has ended.
func (c *Check) readTimelines(ctx context.Context, d *inputs.Dependency, matchers []*labels.Matcher, from, to time.Time, f func(labels.Labels, *targets.Timeline)) error {
	var reader targets.TimelineReader
	return c.Select(d.Reads)(ctx, slices.Concat(d.Matchers, matchers), from, to, func(s storage.Series) error {
		if !d.Includes(s.Labels()) {
			return nil
		}

		timeline, err := reader.Read(s)
		if err == nil && !timeline.Ended {
			f(s.Labels(), &timeline)
		}
		return err
	})
}

// hasScrapedInput reports whether an alert may depend on a recent sample that is neither recorded nor of an unscraped target.
func (c *Check) hasScrapedInput(ctx context.Context, alert labels.Labels) bool {
	if c.found.scraped == nil {
		c.found.scraped = c.scanScraped(ctx)
	}

	for d, keys := range c.found.scraped {
		hasKey := func(variant labels.Labels) bool { return keys[d.Binding.Key(variant)] && d.Affects(variant) }
		if keys == nil || slices.ContainsFunc(inputs.Variants(alert), hasKey) {
			return true
		}
	}
	return false
}

// scanScraped returns the value of findings.scraped. The keys of a dependency are nil if it cannot be read.
func (c *Check) scanScraped(ctx context.Context) map[*inputs.Dependency]map[uint64]bool {
	scraped := map[*inputs.Dependency]map[uint64]bool{}
	for _, d := range c.Dependencies() {
		if d.Recorded {
			continue
		}

		keys := map[uint64]bool{}
		err := c.readTimelines(ctx, d, nil, d.At.Add(-seriesHistory), d.At, func(series labels.Labels, timeline *targets.Timeline) {
			key := d.Binding.Key(series)
			if c.found.byKey[d][key] != nil && c.isUnscraped(d, series, timeline) {
				return
			}
			keys[key] = true
		})
		if err != nil {
			keys = nil
		}
		scraped[d] = keys
	}
	return scraped
}

// sharedLabels returns matchers for the bound labels that all alerts have in common.
func sharedLabels(alerts []Subject, binding inputs.Binding) (matchers []*labels.Matcher) {
	if len(alerts) == 0 {
		return nil
	}

	var variants []labels.Labels
	for i := range alerts {
		variants = append(variants, inputs.Variants(alerts[i].Labels)...)
	}
	variants[0].Range(func(l labels.Label) {
		differs := func(other labels.Labels) bool { return other.Get(l.Name) != l.Value }
		if binding.Has(l.Name) && !slices.ContainsFunc(variants, differs) {
			matchers = append(matchers, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
		}
	})
	return matchers
}

// addressMatchers returns matchers that select at least the series of some targets.
func addressMatchers(addresses []targets.Address) (matchers []*labels.Matcher) {
	values := map[string]map[string]bool{commonmodel.JobLabel: {}, commonmodel.InstanceLabel: {}}
	for _, a := range addresses {
		values[commonmodel.JobLabel][a.Job] = true
		values[commonmodel.InstanceLabel][a.Instance] = true
	}

	for name, set := range values {
		if len(set) > maxMatchedValues {
			continue
		}
		var patterns []string
		for _, value := range slices.Sorted(maps.Keys(set)) {
			patterns = append(patterns, regexp.QuoteMeta(value))
		}
		// Without the matcher, the selection is only larger.
		if m, err := labels.NewMatcher(labels.MatchRegexp, name, strings.Join(patterns, "|")); err == nil {
			matchers = append(matchers, m)
		}
	}
	return matchers
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
