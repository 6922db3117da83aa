package evidence

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
)

// findings describe the input series of a rule that lack samples.
type findings struct {
	table *targets.Table
	// lacksTargets means that the table is incomplete, so any series can be from a silent target.
	lacksTargets bool
	// byKey has an element for each dependency, indexed by inputs.Binding.Key.
	byKey map[*inputs.Dependency]map[uint64]*missing
	// unreadable applies to all alerts. It is set if the input could not be read.
	unreadable missing
	// scraped has the keys of the series that are neither recorded nor unscraped. It is nil until it is needed.
	scraped map[*inputs.Dependency]map[uint64]bool
}

// missing describes the samples that some series lack.
type missing struct {
	holds []hold
	// behind means that a series has not caught up after an outage. New alerts wait for a limited time.
	behind bool
	// unstorable means that it cannot catch up, because the outage continues.
	unstorable bool
	// unscraped means that the scrapes of its target are skipped, or that discovery has not found it yet.
	unscraped bool
	// unobserved is the latest time without samples for one of the last two reasons.
	unobserved outage.Period
}

// hold is a reason to keep an alert in its state.
type hold struct {
	// startedBy is the latest start of an alert that it holds. A later one evidently does not need the missing samples,
	// or is even caused by their absence.
	startedBy time.Time
	// begunBy, unless it is zero, is the earliest start of a hold that it continues. Otherwise, the slow or missed scrapes of
	// many targets would take turns in holding an alert.
	begunBy time.Time
	limit   time.Duration // see alertstate.Observation.Limit
	resumed bool          // see targets.Silence
	// lastSample precedes the missing ones. expiry is the first evaluation that it does not hold. Each is zero if it is not known.
	lastSample, expiry time.Time

	target *targets.Target // nil if Strandline is the cause
	series labels.Labels   // one of that target
}

func (m *missing) add(other missing) {
	for _, h := range other.holds {
		m.addHold(h)
	}
	m.behind = m.behind || other.behind
	m.unstorable = m.unstorable || other.unstorable
	m.unscraped = m.unscraped || other.unscraped
	if other.unobserved.End.After(m.unobserved.End) {
		m.unobserved = other.unobserved
	}
}

// addHold omits a hold that repeats one of the latest, as those of the series of one target usually do.
func (m *missing) addHold(h hold) {
	for _, known := range m.holds[max(0, len(m.holds)-2):] {
		if known.target == h.target && known.limit == h.limit && known.begunBy.Equal(h.begunBy) && !known.startedBy.Before(h.startedBy) {
			return
		}
	}
	m.holds = append(m.holds, h)
}

// sender returns the labels that name the sender of the target, or else its address. It omits those that the series does not
// have, because its reader may not be allowed to see them.
func (h hold) sender(senderOf func(labels.Labels) labels.Labels) labels.Labels {
	name := labels.NewScratchBuilder(0)
	senderOf(h.target.Labels()).Range(func(l labels.Label) {
		if h.series.Get(l.Name) == l.Value {
			name.Add(l.Name, l.Value)
		}
	})

	if ls := name.Labels(); !ls.IsEmpty() {
		return ls
	}
	return h.series.MatchLabels(true, "instance", "job")
}

// appliesTo reports whether the hold can explain that the query has not returned an alert.
func (h hold) appliesTo(e *alertstate.Entry) bool {
	isTooRecent := !e.UnknownSince.IsZero() && h.begunBy.After(e.UnknownSince)
	return !isTooRecent && !e.StartedAt().After(h.startedBy)
}

// explainsReturn reports whether something that has held an alert has ended since.
func (m *missing) explainsReturn(e *alertstate.Entry) bool {
	return slices.ContainsFunc(m.holds, func(h hold) bool { return h.appliesTo(e) && (h.target == nil || h.resumed) })
}

// holdFor returns the longest hold for an alert. Of equal ones, it returns the oldest, so that the cause is stable.
func (m *missing) holdFor(e *alertstate.Entry) (found hold, ok bool) {
	for _, h := range m.holds {
		if !h.appliesTo(e) {
			continue
		}
		if !ok || h.outlasts(found) || h.limit == found.limit && h.startedBy.Before(found.startedBy) {
			found = h
			ok = true
		}
	}
	return found, ok
}

func (h hold) outlasts(other hold) bool {
	return other.limit != 0 && (h.limit == 0 || h.limit > other.limit)
}

// unobservedSince returns the part of the time since an evaluation in which Strandline has failed to obtain samples.
func (m *missing) unobservedSince(evaluatedAt, now time.Time) time.Duration {
	if evaluatedAt.IsZero() || m.unobserved.End.IsZero() {
		return 0
	}
	return m.unobserved.Overlap(evaluatedAt, now)
}

// of returns what the series on which an alert depends lack.
func (f *findings) of(alert labels.Labels) (all missing) {
	all.add(f.unreadable)
	for _, variant := range inputs.Variants(alert) {
		for d, byKey := range f.byKey {
			if m := byKey[d.Binding.Key(variant)]; m != nil && d.Affects(variant) {
				all.add(*m)
			}
		}
	}
	return all
}
