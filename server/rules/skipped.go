package rules

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
)

// skippedTargets records since when the scrapes of targets have been skipped.
type skippedTargets map[targetID]time.Time

// noteSkipped records the targets whose scrapes are skipped at t, and returns those for which that has not lasted for
// Tolerance. It returns none if o is nil.
func (o *Outages) noteSkipped(t time.Time, targets []labels.Labels) skippedTargets {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	var previous skippedTargets
	if o.mu.skipped != nil {
		previous = *o.mu.skipped
	}
	o.mu.skipped = nil
	if len(targets) == 0 {
		return nil
	}
	all := skippedTargets{}
	tolerated := skippedTargets{}
	for _, target := range targets {
		id := targetOf(target)
		since, known := previous[id]
		if !known {
			since = t
		}
		all[id] = since
		if t.Sub(since) <= o.Tolerance {
			tolerated[id] = since
		}
	}
	o.mu.skipped = &all
	return tolerated
}

// skippedGap returns the skipped targets among the input of an evaluation. They count as behind only if there is no other
// input, because scrapes can be skipped for a long time, during which the other targets must be able to raise an alert.
func (g *group) skippedGap(ctx context.Context, inputs []*dependency, skipped skippedTargets) gap {
	found := gap{incomplete: targetSet{}, ongoing: true}
	read, err := g.targetsRead(ctx, inputs, skipped)
	if err != nil {
		read = skipped
	}
	for id, since := range read {
		found.incomplete.add(id)
		if since.After(found.since) {
			found.since = since
		}
	}
	if err == nil && len(read) > 0 && !g.readsOtherTargets(ctx, inputs, skipped) {
		found.behind = found.incomplete
	}
	return found
}

// targetsRead returns the skipped targets that have recently had a series among the inputs.
func (g *group) targetsRead(ctx context.Context, inputs []*dependency, skipped skippedTargets) (skippedTargets, error) {
	ofTargets, err := skipped.matchers()
	if err != nil {
		return nil, err
	}
	read := skippedTargets{}
	for _, d := range inputs {
		err := g.eachSeries(ctx, slices.Concat(d.matchers, ofTargets), d.at.Add(-g.o.OutageTolerance), d.at, func(s storage.Series) (bool, error) {
			id := targetOf(s.Labels())
			if since, ok := skipped[id]; ok {
				read[id] = since
			}
			return true, nil
		})
		if err != nil {
			return nil, err
		}
	}
	return read, nil
}

// readsOtherTargets reports whether the inputs may have a recent sample that is neither recorded nor from a skipped target.
func (g *group) readsOtherTargets(ctx context.Context, inputs []*dependency, skipped skippedTargets) bool {
	return slices.ContainsFunc(inputs, func(d *dependency) bool {
		if d.recorded {
			return false
		}
		allSkipped := true
		err := g.eachSeries(ctx, d.matchers, d.at.Add(-intervalHistory), d.at, func(s storage.Series) (bool, error) {
			_, allSkipped = skipped[targetOf(s.Labels())]
			return allSkipped, nil
		})
		return err != nil || !allSkipped
	})
}

// matchers select at least the series of the targets.
func (s skippedTargets) matchers() (matchers []*labels.Matcher, _ error) {
	var jobs, instances []string
	for id := range s {
		jobs = append(jobs, regexp.QuoteMeta(id.job))
		instances = append(instances, regexp.QuoteMeta(id.instance))
	}
	for name, values := range map[string][]string{commonmodel.JobLabel: jobs, commonmodel.InstanceLabel: instances} {
		slices.Sort(values)
		m, err := labels.NewMatcher(labels.MatchRegexp, name, strings.Join(slices.Compact(values), "|"))
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, m)
	}
	return matchers, nil
}
