package serversim

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// This file translates the promises of the product into the allowances of a judge.

const (
	// maxExtraWait is the time by which other senders can delay an evaluation.
	maxExtraWait = 10 * time.Second
	// maxWait is the time until a group has been evaluated. It waits up to 12 seconds in the minutes after a backlog.
	maxWait = 13 * time.Second
	// maxDelay is the maximum time by which any alert can follow the reference without a fault.
	maxDelay = interval + maxWait

	// takeoverTime is the time until other nodes do the work of a node that has failed.
	takeoverTime = 30 * time.Second
	// recoveryTime is the time after an outage by which the timer of a new alert must have started.
	recoveryTime = time.Minute
	// trialWait is how long a group that has just started waits after a backlog, such as that of a sender that has timed out.
	trialWait = 30 * time.Second
	// resendTime is the time until every firing alert is sent again.
	resendTime = time.Minute + maxDelay
	// renewInterval is the time between the renewals of an isolated node.
	renewInterval = 30 * time.Second

	// silenceTail is the time for which a target remains silent after it has caught up.
	silenceTail = 30 * time.Second
	// maxResumeDelay is the time that the pause of a sender can delay an alert, in addition to its own duration.
	maxResumeDelay = 30 * time.Second
	// maxHold is the time from the start of a pause until the alerts that it holds must have resolved.
	maxHold = gracePeriod + time.Minute
	// lagLearningTime is the time after the start of a server in which a sender that is always late counts as silent.
	lagLearningTime = time.Minute
)

// disturbances returns the periods in which a scene may delay scrapes. Alerts can be late for longer.
func (s *scene) disturbances() []period {
	switch s.fault.impact {
	case takeover:
		return []period{{s.began, s.began.Add(takeoverTime)}, {s.healed, s.ended.Add(takeoverTime)}}
	case outage:
		return []period{{s.began, s.ended.Add(takeoverTime)}}
	case promotion:
		return []period{{s.began, s.injected.Add(takeoverTime)}, {s.healed, s.ended.Add(takeoverTime)}}
	}
	return nil
}

// newJudge returns the judge of an alert. Only the faults of the servers and of the alert's own source add allowances.
func newJudge(h *history, alert labels.Labels, in input) *judge {
	j := &judge{checked: period{h.start.Add(warmUp), h.end}}
	j.allowTiming(in)
	j.stalls = []stall{{period: period{h.start, h.start.Add(takeoverTime)}}}

	readsPausingAgent := in.source == oneAgent && alert.Get("cluster") == pausingCluster
	var graceEnd time.Time // of the latest outage
	for _, s := range h.scenes {
		if s.fault.impact == outage {
			graceEnd = s.ended.Add(gracePeriod)
		}

		switch impact := s.fault.impact; {
		case impact == lateSamples:
			if in.source == queueSender {
				j.allowPauseWithoutUp(&s, in, graceEnd)
			}
		case impact.pausesAgent():
			if readsPausingAgent {
				j.allowAgentPause(&s, in)
			}
			if readsPausingAgent || in.source == allAgents {
				j.allowSilence(&s, in)
			}
		default:
			j.allowServerFault(&s, in)
		}
	}

	if in.source == allAgents {
		for _, started := range h.starts {
			j.holds = append(j.holds, period{started, started.Add(lagLearningTime + silenceTail)})
		}
	}

	slices.SortFunc(j.holds, func(a, b period) int { return a.from.Compare(b.from) })
	return j
}

// allowTiming sets the allowances that apply without a fault.
func (j *judge) allowTiming(in input) {
	switch in.source {
	case scrapes: // The scrapes of the reference have another offset.
		j.lead = interval
		j.delay = maxDelay
	case queueSender: // Its lag varies, so an evaluation can miss a sample.
		j.delay = maxDelay
	case oneAgent, allAgents:
		j.delay = agentLag + time.Second + maxExtraWait
	case absentAgent: // The reference has no backlog, so it resolves the alert only after the next scrape.
		j.lead = 2 * interval
		j.delay = agentLag + time.Second + maxExtraWait
	}
}

// refillTime returns the time after the first sample that follows a gap until an expression has enough samples.
func (in input) refillTime() time.Duration {
	if in.ranged {
		return 2 * interval
	}
	return 0
}

// recordingDelay returns the time until a recording rule passes a change on.
func (in input) recordingDelay() time.Duration {
	if in.recorded {
		return interval
	}
	return 0
}

// holdTime returns the time after a target has caught up for which it can hold an alert. lost is set if its gap remains.
func (in input) holdTime(lost bool) time.Duration {
	if lost && in.ranged {
		return rateRange + in.recordingDelay()
	}
	return silenceTail + in.recordingDelay()
}

// allowServerFault adds the allowances for a fault of Strandline.
func (j *judge) allowServerFault(s *scene, in input) {
	// Senders retry, but a promoted standby lacks the last samples that the primary has acknowledged.
	lost := in.source == scrapes || s.fault.impact == promotion
	for _, p := range s.disturbances() {
		delayed := stall{period: p.extended(recoveryTime - takeoverTime - j.delay)}
		gap := shift{p, rateRange}
		if in.source == scrapes { // A timer stands still from the last scrape on.
			delayed.from = p.from.Add(-interval)
		} else if s.fault.impact == promotion {
			delayed.period = delayed.extended(trialWait)
		} else if in.source == allAgents {
			// The agent that is always late can count as a backlog for the whole minute. The alert fires in the next evaluation.
			delayed.period = delayed.extended(interval + j.delay)
		}
		if s.fault.impact == takeover {
			delayed = stall{period: p, limit: takeoverTime}
			gap.limit = takeoverTime
		}

		j.stalls = append(j.stalls, delayed)
		j.holds = append(j.holds, p.extended(in.holdTime(lost)))
		if lost && in.ranged {
			j.gaps = append(j.gaps, gap)
		}
	}

	// A target that moves can miss one scrape; see scrapeMissedInMove. A group that moves can miss one sample, because a node
	// that has just started does not know how long to wait for it.
	if s.fault.impact == 0 {
		j.moves = append(j.moves, shift{period{s.began, s.ended.Add(takeoverTime)}, interval})
	}
	if s.fault.blocksHandover {
		j.moves = append(j.moves, shift{period{s.began, s.healed.Add(maxDelay)}, takeoverTime})
	}

	// An isolated node cannot distinguish an alert that has resolved from one that Alertmanager has lost.
	if s.fault.losesAlerts {
		j.restarts = append(j.restarts, s.healed)
		j.outdated = append(j.outdated, period{s.healed, s.healed.Add(resendTime)})
	}

	// A promoted side can lack the latest resolutions. If the other side is still running, those are of the last moments.
	if s.fault.impact == promotion {
		j.outdated = append(j.outdated, period{s.injected, s.injected.Add(recoveryTime)})
	}
	if s.fault.promotes {
		j.outdated = append(j.outdated, period{s.began, s.injected.Add(interval)}, period{s.healed, s.ended})
	}
}

// allowPauseWithoutUp adds the allowances for a backlog of the sender without up. As in Prometheus, its last samples keep an
// instant selector true, but a range becomes empty. Until graceEnd, a server can attribute the backlog to its own outage, and
// hold the alerts of that time.
func (j *judge) allowPauseWithoutUp(s *scene, in input, graceEnd time.Time) {
	pause := period{s.began.Add(-maxSenderLag), s.healed.Add(interval)}
	j.stalls = append(j.stalls, stall{period: pause})
	j.holds = append(j.holds, pause)

	if in.ranged {
		j.unknown = j.unknown.with(period{pause.from.Add(rateRange - 2*interval), s.healed})
		j.expired = j.expired.with(period{later(s.began.Add(rateRange), graceEnd).Add(j.delay), s.healed})
	}
}

// allowAgentPause adds the allowances for the alerts that cannot start without the samples of the paused agent.
func (j *judge) allowAgentPause(s *scene, in input) {
	// The pause starts with the first scrape that is not sent. It ends with the first evaluation after the backlog.
	pause := period{s.began.Add(-agentLag), s.healed}
	delayed := stall{
		period: pause.extended(interval + in.recordingDelay()),
		limit:  pause.duration() + maxResumeDelay - j.delay,
	}
	delayed.timerRuns = period{pause.from, pause.from.Add(lookback - interval)}
	if in.ranged {
		delayed.timerRuns.to = pause.from.Add(rateRange / 2)
	}

	// Without new samples, a rate near its threshold can cross it in both directions.
	if in.extrapolated {
		delayed.timerRuns.from = pause.from.Add(-interval)
		j.unheld = j.unheld.with(period{s.began, s.healed})
	}

	// Without a backlog, Prometheus also needs new samples first.
	if s.fault.impact == agentDown {
		delayed.period = delayed.extended(interval + in.refillTime())
		delayed.limit += in.refillTime()
		if in.ranged {
			j.gaps = append(j.gaps, shift{pause.extended(in.refillTime()), rateRange})
		}
		if in.extrapolated { // Fewer samples can make the rate reach its threshold earlier.
			j.lead = interval
		}
	}
	j.stalls = append(j.stalls, delayed)

	j.silent = j.silent.with(period{s.began.Add(interval + j.delay + in.recordingDelay()), s.healed})
	j.unknown = j.unknown.with(period{pause.from.Add(gracePeriod), s.healed})
	j.expired = j.expired.with(period{s.began.Add(maxHold), s.healed})
}

// allowSilence adds the periods in which the paused agent can hold alerts.
func (j *judge) allowSilence(s *scene, in input) {
	lost := s.fault.impact == agentDown
	beforeExpiry := period{s.began.Add(-agentLag), earlier(s.healed, s.began.Add(maxHold-j.delay))}
	catchingUp := period{s.healed, s.healed.Add(interval + in.holdTime(lost))}
	j.holds = append(j.holds, beforeExpiry, catchingUp)
}
