package evidence

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
)

// The first evaluations after an outage can precede the first scrapes or the backlog of a sender. A recording rule would
// record the outage as one of the monitored system. It therefore omits a result in two cases:
//
//   - A series that can affect the result has dropped out of its range or lookback.
//   - Some of those series are overdue, and none has resumed.
//
// It does not wait for the other series that its selectors still return, because that would delay true alerts on the result.

// resumeSlack is how much longer than its interval a series gets to resume. It covers a quick discovery and a slow scrape.
const resumeSlack = 30 * time.Second

// Resumption is the progress of a recording rule's input after the latest outage. The zero value is ready for use.
type Resumption struct {
	completedFor time.Time // the end of the last outage after which no series is awaited any longer
	// recordedBy is the time by which the rules that it reads must have recorded the results that they have omitted.
	recordedBy time.Time
}

// Awaited describes the input series for which a recording rule waits.
type Awaited struct {
	// byKey has an element for each dependency, indexed by inputs.Binding.Key.
	byKey      map[*inputs.Dependency]map[uint64]progress
	unreadable bool
}

// progress is a set of the states of some series.
type progress uint8

const (
	resumed progress = 1 << iota // it is current, or is known to have ended
	overdue                      // its selector still returns it
	hidden                       // its selector no longer returns it
)

// Affects reports whether a result must be omitted.
func (a *Awaited) Affects(result labels.Labels) bool {
	var all progress
	for _, variant := range inputs.Variants(result) {
		for d, byKey := range a.byKey {
			if d.Affects(variant) {
				all |= byKey[d.Binding.Key(variant)]
			}
		}
	}
	return a.unreadable || all&hidden != 0 || all == overdue
}

// Await returns the input for which a recording rule must wait, or nil if there is none. It must be called before the query,
// because a backlog that arrives in between would hide that the query has lacked it.
func (m *Monitor) Await(ctx context.Context, e Evaluation, lookback time.Duration, r *Resumption) *Awaited {
	gap, ok := m.o.Outages.Interruption(m.o.Clock.Now())
	queryAt := e.At.Add(-e.Offset)
	if !ok || gap.End.Equal(r.completedFor) || queryAt.Sub(gap.End) >= outage.MaxResumeTime {
		return nil
	}

	s := resumptionScan{gap: gap, scrapesFrom: m.scrapesFrom(gap.End), recordedBy: r.recordedBy, lookback: lookback, table: m.o.Targets()}
	a := &Awaited{byKey: map[*inputs.Dependency]map[uint64]progress{}}
	waits := false
	for _, d := range e.Dependencies() {
		byKey, all, err := s.read(ctx, e.Select(d.Reads), d)
		if err != nil && queryAt.Sub(gap.End) < outage.CatchUpTime {
			m.o.Logger.Warn("failed to check the input of a recording rule after an outage, so it records nothing yet", "name", e.Rule, "err", err)
			return &Awaited{unreadable: true}
		}

		a.byKey[d] = byKey
		isAwaited := all&(overdue|hidden) != 0
		waits = waits || isAwaited
		if isAwaited && !d.Recorded {
			r.recordedBy = e.Next.Add(resumeSlack - e.Offset)
		}
	}

	if waits {
		return a
	}
	if !s.mayWaitLater {
		r.completedFor = gap.End
	}
	return nil
}

// scrapesFrom returns since when the targets are scraped after an outage that has ended at a time.
func (m *Monitor) scrapesFrom(end time.Time) time.Time {
	discovered, _ := m.discoveryEnd(end)
	return later(end, discovered)
}

// resumptionScan inspects the input of one evaluation.
type resumptionScan struct {
	gap         outage.Period
	scrapesFrom time.Time
	recordedBy  time.Time // see Resumption
	lookback    time.Duration
	table       *targets.Table

	// mayWaitLater means that a later evaluation can lack samples, even if this one does not.
	mayWaitLater bool
}

// read returns the progress of the series of a dependency by inputs.Binding.Key, and that of all of them.
func (s *resumptionScan) read(ctx context.Context, selectSeries targets.SelectFunc, d *inputs.Dependency) (byKey map[uint64]progress, all progress, _ error) {
	if !d.At.After(s.gap.End) {
		s.mayWaitLater = true
	}
	if !d.At.After(s.gap.Start) {
		return nil, 0, nil
	}

	byKey = map[uint64]progress{}
	var reader targets.TimelineReader
	err := selectSeries(ctx, d.Matchers, s.gap.Start.Add(-seriesHistory), d.At, func(series storage.Series) error {
		if !d.Includes(series.Labels()) {
			return nil
		}
		timeline, err := reader.Read(series)
		if err != nil {
			return err
		}

		p := s.progressOf(d, series.Labels(), &timeline)
		byKey[d.Binding.Key(series.Labels())] |= p
		all |= p
		return nil
	})
	return byKey, all, err
}

// progressOf returns the state of a series, or 0 if it is neither awaited nor a sign that the input is back.
func (s *resumptionScan) progressOf(d *inputs.Dependency, series labels.Labels, t *targets.Timeline) progress {
	hadStopped := s.gap.Start.Sub(t.Deadline()) > outage.CatchUpTime || t.Ended && !t.Last.After(s.gap.Start)
	if hadStopped {
		return 0
	}

	// The scraper writes no stale markers for the series that its previous process has scraped.
	missingSince := later(t.Deadline(), s.gap.End.Add(-outage.Brief))
	isOmittedByTarget := !d.Recorded && s.table.ResumedWithin(series, missingSince, d.At)
	isNew := t.First.After(s.gap.End)
	if t.Ended || isOmittedByTarget || isNew {
		return resumed
	}

	hasNewSample := t.Last.After(s.gap.End)
	isCatchingUp := !d.Recorded && s.table.IsCatchingUp(series)
	isAwaited := isCatchingUp || d.At.Before(s.limitOf(d, t))
	if isAwaited && (!hasNewSample || isCatchingUp || d.Recorded) { // A rule pauses again when a backlog makes its group wait.
		s.mayWaitLater = true
	}

	// While its selector returns a series, the outage must clearly be the reason for its silence. Many pushed series are sporadic.
	wasRegular := !t.Previous.IsZero() && s.gap.Start.Sub(t.Deadline()) <= outage.Brief

	switch {
	case isAwaited && !s.isVisible(d, t):
		return hidden
	case hasNewSample || !d.At.After(t.Deadline()):
		return resumed
	case isAwaited && wasRegular:
		return overdue
	}
	return 0
}

// limitOf returns the query time from which a series that lacks samples counts as absent.
func (s *resumptionScan) limitOf(d *inputs.Dependency, t *targets.Timeline) time.Time {
	from := s.scrapesFrom
	if d.NeedsTwoSamples && t.FollowsGap() {
		from = later(from, t.Last)
	}

	limit := later(from.Add(t.Interval+resumeSlack), s.gap.End.Add(outage.CatchUpTime))
	if d.Recorded {
		return later(limit, s.recordedBy)
	}
	return limit
}

// isVisible reports whether the selector of a dependency has enough samples of a series for a result.
func (s *resumptionScan) isVisible(d *inputs.Dependency, t *targets.Timeline) bool {
	switch {
	case d.Window == 0:
		return d.At.Sub(t.Last) < s.lookback
	case d.NeedsTwoSamples:
		return d.At.Sub(t.Previous) < d.Window
	}
	return d.At.Sub(t.Last) < d.Window
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
