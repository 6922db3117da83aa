package serversim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// judge compares an alert with the reference. It derives the periods in which the alert must fire, and those in which it may.
type judge struct {
	checked period
	// lead and delay are the times by which the alert can precede and follow the reference without a fault.
	lead, delay time.Duration

	stalls []stall // ascending
	// moves are the periods in which the target or the group of the alert can move once, which delays any change.
	moves []shift
	// holds are the periods in which the alert need not resolve, and a pending timer need not be reset. They are ascending.
	holds signal
	// silent are the periods in which no sample of the alert arrives, so that nothing can show the end of an earlier episode.
	silent signal
	// unheld are the pauses in which the alert can start on old samples. It is then not held, and can resolve in that pause.
	unheld signal
	// gaps are the periods whose samples the range of the alert lacks permanently, so that it can end early.
	gaps []shift
	// unknown are the periods in which the input has been missing for so long that the alert can end. Its timer then restarts.
	unknown signal
	// expired are the parts of unknown in which the alert must have ended.
	expired signal
	// restarts are the times at which Alertmanager has lost all alerts.
	restarts []time.Time
	// outdated are the periods in which a server can send an alert because it cannot know that another one has resolved it.
	outdated signal
}

// stall is a period in which an alert need not start, and its timer can stand still.
type stall struct {
	period
	// limit is the maximum delay that the stall can cause. Zero means its duration.
	limit time.Duration
	// timerRuns is the period in which the last samples keep a timer running that has started before it.
	timerRuns period
}

// shift is a period that can shift a change of an alert by a limited time.
type shift struct {
	period
	limit time.Duration
}

// moveDelay returns the time by which a move during a period can delay the alert.
func (j *judge) moveDelay(p period) (delay time.Duration) {
	for _, m := range j.moves {
		if m.overlaps(period{p.from.Add(-j.lead), p.to}) {
			delay = max(delay, m.limit)
		}
	}
	return delay
}

// fireDeadline returns the time by which the alert must fire if its expression is true from start on.
func (j *judge) fireDeadline(start time.Time, forDuration time.Duration) time.Time {
	due := start.Add(forDuration + j.delay)
	due = due.Add(j.moveDelay(period{start, due}))

	for _, s := range j.stalls {
		firesOnLastSamples := start.Before(s.timerRuns.from) && due.Before(s.timerRuns.to)
		if firesOnLastSamples || !s.overlaps(period{start, due}) {
			continue
		}

		delay := s.to.Sub(later(s.from, start))
		if s.limit > 0 {
			delay = min(delay, s.limit)
		}
		due = due.Add(delay)
	}
	return due
}

// resolveDeadline returns the time by which the alert must resolve if its expression is false from end on.
func (j *judge) resolveDeadline(end time.Time) time.Time {
	due := end.Add(j.delay)
	due = due.Add(j.moveDelay(period{end, due}))

	for _, hold := range j.holds {
		if !hold.from.After(due) {
			due = later(due, hold.to.Add(j.delay))
		}
	}
	return due
}

// earliestEnd returns the time from which the alert can resolve if its expression is false from end on.
func (j *judge) earliestEnd(end time.Time) time.Time {
	// If a gap has the last samples that make a range true, only the samples before the gap count.
	lastCause := end.Add(-rateRange)
	for _, gap := range j.gaps {
		if gap.contains(lastCause) {
			end = later(end.Add(-gap.limit), earlier(end, gap.from.Add(rateRange-interval)))
		}
	}
	return end.Add(-j.lead)
}

// allowed returns the periods in which the alert may fire.
func (j *judge) allowed(want referenceAlert) (s signal) {
	var elapsed time.Duration // the part of "for" that earlier episodes can have satisfied
	var heldUntil time.Time

	for _, episode := range want.condition {
		start := episode.from.Add(-j.lead)
		if start.After(heldUntil) {
			elapsed = 0
		}
		heldUntil = j.resolveDeadline(episode.to)

		earliest := start.Add(max(0, want.forDuration-elapsed))
		if earliest.Before(episode.to) {
			s = append(s, period{earliest, heldUntil})
			s = append(s, j.revivals(period{episode.to, heldUntil})...)
		}
		elapsed += episode.duration()
	}
	return s.without(j.expired)
}

// revivals returns the periods in which an isolated node can restore an alert that has resolved during a period. It learns of
// a resolution only from Alertmanager, and only when it renews the alert.
func (j *judge) revivals(resolution period) (s signal) {
	for _, restart := range j.restarts {
		if resolution.overlaps(period{restart.Add(-renewInterval), restart.Add(renewInterval)}) {
			s = append(s, period{restart, restart.Add(time.Minute + resendTime)})
		}
	}
	return s
}

// required returns the periods in which the alert must fire.
func (j *judge) required(want referenceAlert) (s signal) {
	for _, episode := range want.condition.without(j.unknown) {
		s = s.with(period{j.fireDeadline(episode.from, want.forDuration), j.earliestEnd(episode.to)})
	}
	return s
}

// unresolvable returns the periods in which the alert must not resolve, even if it need not have fired yet.
func (j *judge) unresolvable(want referenceAlert) (s signal) {
	var previousEnd time.Time
	for _, episode := range want.condition.without(j.unknown) {
		s = s.with(period{later(episode.from, previousEnd), j.earliestEnd(episode.to)})
		previousEnd = j.resolveDeadline(episode.to)

		for _, p := range j.silent {
			s = append(s, signal{episode}.within(p)...)
		}
	}
	return s
}

// endsInRestart reports whether a restart of Alertmanager has ended a period of the alert.
func (j *judge) endsInRestart(p period) bool { return slices.ContainsFunc(j.restarts, p.to.Equal) }

// episodes returns the periods in which Strandline has had the alert firing. An episode continues across a restart of
// Alertmanager if the alert is sent again in time.
func (j *judge) episodes(got signal) (s signal) {
	for i, p := range got {
		resent := i > 0 && j.endsInRestart(got[i-1]) && p.from.Sub(got[i-1].to) <= resendTime
		if resent {
			s[len(s)-1].to = p.to
		} else {
			s = append(s, p)
		}
	}
	return s
}

// firesAgain reports whether an alert that has resolved fires again without a cause.
func (j *judge) firesAgain(previous, next period, want referenceAlert) bool {
	pause := period{previous.to, next.from}.extended(j.lead)
	return !j.outdated.at(next.from) && !slices.ContainsFunc(want.condition, pause.overlaps)
}

// check returns the differences between an alert and its reference that neither timing nor a fault explains.
func (j *judge) check(got signal, want referenceAlert) error {
	var errs []error

	required := j.required(want).within(j.checked)
	unresolvable := j.unresolvable(want).within(j.checked)
	for _, p := range got {
		if j.endsInRestart(p) {
			required = required.without(signal{{p.to, p.to.Add(resendTime)}})
		} else if unresolvable.at(p.to) && !j.unheld.covers(period{p.from.Add(-want.forDuration), p.to}) {
			errs = append(errs, fmt.Errorf("it resolves at %s, but its condition still holds", clockTime(p.to)))
		}
	}

	for i := 1; i < len(got); i++ {
		if j.firesAgain(got[i-1], got[i], want) {
			errs = append(errs, fmt.Errorf("it fires again at %s, but its condition has not returned", clockTime(got[i].from)))
		}
	}

	if missing := required.without(got); len(missing) > 0 {
		errs = append(errs, fmt.Errorf("it is missing during %v", missing))
	}
	if excess := got.within(j.checked).without(j.allowed(want)); len(excess) > 0 {
		errs = append(errs, fmt.Errorf("it must not fire during %v", excess))
	}
	return errors.Join(errs...)
}

func isBuiltIn(a *alertHistory) bool {
	return strings.HasPrefix(a.labels.Get("alertname"), "Strandline")
}

// checkUserAlerts compares each alert of the rule file with Prometheus. It also tests the judge with mutations of the
// alerts that pass.
func checkUserAlerts(t *testing.T, h *history) (score mutationScore) {
	reference := referenceAlerts(t, h)
	require.NotEmpty(t, reference)
	for key, a := range h.alerts {
		if _, found := reference[key]; !found && !isBuiltIn(a) && !isSLOAlert(a) {
			reference[key] = referenceAlert{labels: a.labels}
		}
	}

	inputs := ruleInputs()
	for _, key := range slices.Sorted(maps.Keys(reference)) {
		want := reference[key]
		var got signal
		if a := h.alerts[key]; a != nil {
			got = a.active
		}

		name := want.labels.Get("alertname")
		require.Contains(t, inputs, name)
		j := newJudge(h, want.labels, inputs[name])
		if err := j.check(got, want); err != nil {
			t.Errorf("the alert %s differs:\n%v\nStrandline: %v\nPrometheus: %v", key, err, got, want.firing())
			continue
		}
		score.add(mutate(t, j, got, want))
	}
	return score
}
