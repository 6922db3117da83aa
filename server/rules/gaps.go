package rules

import (
	"context"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// This file reads the storage to find the input series of a rule that lack samples because of an outage.

const (
	// intervalHistory is how long before an outage the samples of a series are read to determine its interval.
	intervalHistory = 5 * time.Minute
	// assumedInterval is the interval of a series with only one sample.
	assumedInterval = time.Minute
)

// targetID identifies a scrape target and its series.
type targetID struct{ job, instance string }

func targetOf(ls labels.Labels) targetID {
	return targetID{ls.Get(commonmodel.JobLabel), ls.Get(commonmodel.InstanceLabel)}
}

// targetSet has the targets whose series lack samples. It also has each target without its job, its instance, or both,
// so that the labels of an aggregated alert can be looked up.
type targetSet map[targetID]bool

// anyValue stands for the label that an alert does not have. It is not valid UTF-8, and so cannot be a label value.
const anyValue = "\xff"

// allTargets returns a set that concerns every alert.
func allTargets() targetSet {
	s := targetSet{}
	s.add(targetID{})
	return s
}

func (s targetSet) add(id targetID) {
	for _, job := range []string{id.job, anyValue} {
		for _, instance := range []string{id.instance, anyValue} {
			s[targetID{job, instance}] = true
		}
	}
}

// concerns reports whether an alert can depend on one of the targets, because neither its job nor its instance contradicts it.
func (s targetSet) concerns(alert labels.Labels) bool {
	if len(s) == 0 {
		return false
	}
	compatible := func(value string) [2]string {
		if value == "" {
			return [2]string{anyValue, anyValue}
		}
		return [2]string{value, ""}
	}
	id := targetOf(alert)
	for _, job := range compatible(id.job) {
		for _, instance := range compatible(id.instance) {
			if s[targetID{job, instance}] {
				return true
			}
		}
	}
	return false
}

// eachSeries calls f for the series of a selector in a time range, until it returns false or an error.
func (g *group) eachSeries(ctx context.Context, ms []*labels.Matcher, from, to time.Time, f func(storage.Series) (bool, error)) error {
	ctx, read := g.spec.party().Hold(ctx, g.o.Budget, "rules: "+g.spec.Name, "input of alerts")
	defer read.Close()
	q, err := g.o.Queryable.Querier(from.UnixMilli(), to.UnixMilli())
	if err != nil {
		return err
	}
	defer q.Close()
	set := q.Select(ctx, false, nil, ms...)
	for set.Next() {
		if more, err := f(set.At()); !more || err != nil {
			return err
		}
	}
	return set.Err()
}

// outageGap returns the targets whose series an outage has interrupted, among the input of an evaluation.
func (g *group) outageGap(ctx context.Context, inputs []*dependency, o outage) gap {
	found := gap{since: o.latest, incomplete: targetSet{}, behind: targetSet{}}
	for _, d := range inputs {
		if !d.at.After(o.start) {
			continue
		}
		var it chunkenc.Iterator
		err := g.eachSeries(ctx, d.matchers, o.start.Add(-intervalHistory), d.at, func(s storage.Series) (bool, error) {
			it = s.Iterator(it)
			state := o.stateOf(it, d)
			if state != seriesCurrent {
				found.incomplete.add(targetOf(s.Labels()))
			}
			if state == seriesBehind {
				found.behind.add(targetOf(s.Labels()))
			}
			return true, it.Err()
		})
		if err != nil {
			return o.unknownGap()
		}
	}
	return found
}

// unknownGap returns the gap for an evaluation whose input cannot be inspected.
func (o outage) unknownGap() gap {
	return gap{since: o.latest, incomplete: allTargets(), behind: allTargets()}
}

// seriesState describes how an outage affects a series.
type seriesState int

const (
	seriesCurrent   seriesState = iota // or it has ended for another reason
	seriesRefilling                    // it is current, but a range begins in its gap
	seriesBehind                       // its next sample is overdue
)

// stateOf returns the state of a series, given its samples up to the time of the dependency.
func (o outage) stateOf(it chunkenc.Iterator, d *dependency) seriesState {
	var last time.Time
	var h *histogram.FloatHistogram
	interval := assumedInterval
	state := seriesCurrent
	ended := true
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		t := time.UnixMilli(it.AtT())
		if !ended {
			beginsInGap := func(window time.Duration) bool {
				start := d.at.Add(-window)
				return !start.Before(last) && start.Before(t)
			}
			if t.Sub(last) > interval*3/2 && t.After(o.start) && slices.ContainsFunc(d.windows, beginsInGap) {
				state = seriesRefilling
			}
			interval = t.Sub(last)
		}
		last = t
		if kind == chunkenc.ValFloat {
			_, v := it.At()
			ended = value.IsStaleNaN(v)
		} else {
			_, h = it.AtFloatHistogram(h)
			ended = value.IsStaleNaN(h.Sum)
		}
	}
	due := last.Add(interval * 11 / 10)
	if ended || due.Add(maxWait).Before(o.start) {
		return seriesCurrent
	}
	if !o.ongoing() && last.After(o.end) { // It has resumed, so only a backlog counts.
		due = due.Add(maxWait)
	}
	if d.at.After(due) {
		return seriesBehind
	}
	return state
}
