package live

import (
	"context"
	"errors"
	"time"
)

const (
	// correctTime is approximately how long an evaluation corrects steps before it yields to new
	// steps and other evaluations.
	correctTime = 10 * time.Millisecond
	// minCorrectionWait is the minimum time for which a step that has left the horizon can wait for
	// a pending correction. The wait is one horizon if that is longer.
	minCorrectionWait = 5 * time.Second
	// pollingRatio is the ratio of the interval between correction rounds in polling mode to the
	// time that a round takes.
	pollingRatio = 4
)

// rounds limits the rate of correction rounds while the tracker is in polling mode.
type rounds struct {
	paced   bool
	started int64         // start of the latest round, Unix milliseconds
	cost    time.Duration // evaluation time of that round
}

// due reports whether another round may start. All times are in milliseconds.
func (r *rounds) due(now, horizon int64) bool {
	interval := max(lookInterval.Milliseconds(), min(pollingRatio*r.cost.Milliseconds(), horizon/2))
	return !r.paced || now < r.started || now-r.started >= interval
}

// markLate schedules a correction of the published steps in changed that are within the horizon, and
// a notice of the older ones.
func (e *evaluation) markLate(changed span, now int64) {
	oldest := now - e.hub.opts.horizon()
	e.markChanged(span{changed.from, min(changed.to, oldest-1)})
	from, to := max(changed.from, oldest), min(changed.to, e.next-e.key.step)
	if from <= to {
		e.late.add(from, to)
	}
}

// oldestNeeded returns the time of the oldest step that may still be evaluated again.
func (e *evaluation) oldestNeeded(now int64) int64 {
	oldest := now - e.hub.opts.horizon()
	for _, s := range []span{e.correcting, e.late} {
		if !s.empty() {
			oldest = min(oldest, s.from)
		}
	}
	return oldest
}

// expireCorrections replaces the corrections that have waited too long with a notice.
func (e *evaluation) expireCorrections(now int64) {
	horizon := e.hub.opts.horizon()
	oldest := now - horizon - max(horizon, minCorrectionWait.Milliseconds())
	for _, s := range []*span{&e.correcting, &e.late} {
		if !s.empty() && s.from < oldest {
			e.markChanged(span{s.from, min(s.to, oldest-1)})
			s.from = oldest
		}
	}
}

// correct re-evaluates the steps that may have changed, oldest first, and publishes those that
// differ. Changes that arrive during a round wait for the next round, so that a stream of late
// samples cannot starve any step. done is false if the next run must continue immediately. held is
// true after a transient failure.
func (e *evaluation) correct(ctx context.Context, now int64) (done, held bool) {
	if e.correcting.empty() {
		if e.late.empty() || !e.rounds.due(now, e.hub.opts.horizon()) {
			return true, false
		}
		e.correcting, e.late = e.late, none
		e.rounds.started, e.rounds.cost = now, 0
	}
	recent := e.mu.recent.at
	first, _ := e.mu.recent.find(e.correcting.from)
	if first == len(recent) {
		e.correcting = none
		return e.late.empty(), false
	}
	from, to := recent[first].step.T, floor(min(e.correcting.to, recent[len(recent)-1].step.T), e.key.step)
	began := e.hub.opts.Clock.Now()
	defer func() { e.rounds.cost += e.hub.opts.Clock.Now().Sub(began) }()
	for from <= to && ctx.Err() == nil {
		if e.hub.opts.Clock.Now().Sub(began) > correctTime {
			e.correcting = span{from, to}
			return false, false
		}
		end := min(to, from+(catchUp-1)*e.key.step)
		steps, err := e.src.steps(ctx, from, end)
		for _, s := range steps {
			e.replace(s, nil)
			from = s.T + e.key.step
		}
		switch {
		case err == nil:
			from = end + e.key.step
		case errors.Is(err, errHeavy):
			e.correcting = span{from, to}
			return false, false
		case ctx.Err() == nil && transient(err):
			e.correcting = span{from, to}
			return false, true
		case ctx.Err() == nil:
			e.replace(&Step{T: from, failed: true}, err)
			from += e.key.step
		}
	}
	e.correcting = none
	return e.late.empty() || ctx.Err() != nil, false
}
