package rules

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
)

const (
	// skippedRefresh is how long all rules share one list of skipped targets, which can have all targets of a cluster.
	skippedRefresh = time.Second
	// maxMatchedTargets limits the size of a matcher for skipped targets, because each query and node must compile it.
	maxMatchedTargets = 100
)

// skippedTargets records since when the scrapes of targets have been skipped.
type skippedTargets map[targetID]time.Time

// skippedList describes the skipped targets at one time. It is immutable.
type skippedList struct {
	at        time.Time
	all       skippedTargets
	tolerated skippedTargets // those that have not been skipped for longer than Outages.Tolerance
}

// noteSkipped records the targets that list returns, unless it has just done so. It returns the tolerated ones, which
// the caller must not modify. It returns none if o is nil.
func (o *Outages) noteSkipped(now time.Time, list func() []labels.Labels) skippedTargets {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	previous := cmp.Or(o.mu.skipped, &skippedList{})
	if now.Sub(previous.at).Abs() < skippedRefresh {
		return previous.tolerated
	}
	o.mu.skipped = nil
	targets := list()
	if len(targets) == 0 {
		return nil
	}
	current := &skippedList{at: now, all: skippedTargets{}, tolerated: skippedTargets{}}
	for _, target := range targets {
		id := targetOf(target)
		since := cmp.Or(previous.all[id], now)
		current.all[id] = since
		if now.Sub(since) <= o.Tolerance {
			current.tolerated[id] = since
		}
	}
	o.mu.skipped = current
	return current.tolerated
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

// matchers select at least the series of the targets. There are none for more than maxMatchedTargets.
func (s skippedTargets) matchers() (matchers []*labels.Matcher, _ error) {
	if len(s) > maxMatchedTargets {
		return nil, nil
	}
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
