package serversim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// maxLead is the time by which an alert can precede the reference, whose scrapes have another offset.
	maxLead = interval
	// maxDelay is the time by which an alert can follow the reference without a fault: the offsets of the scrape and of
	// the evaluation, and the wait for the sender.
	maxDelay = 2*interval + maxSenderLag

	// takeoverTime is the time until other nodes do the work of a node that has failed.
	takeoverTime = 30 * time.Second
	// catchUpTime is the time after an outage until the alerts are current. A new alert can wait a minute for its
	// samples, and then for its "for".
	catchUpTime = time.Minute + longestFor
	// resendTime is the time until every firing alert is sent again.
	resendTime = time.Minute + 2*interval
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

// judge compares an alert with the reference.
type judge struct {
	checked period
	// delays are the periods in which the alert can have any state that the reference has had since their start.
	delays []period
	// takeovers are those of the delays that do not include the "for" of an alert.
	takeovers []period
	// restores are the periods in which any move of a group can take as long as a takeover.
	restores signal
	// lost are the periods in which Alertmanager can lack the alert because it has restarted.
	lost signal
	// readsRate is set if the alert can end early while its range has a gap, as it would in Prometheus.
	readsRate bool
}

func newJudge(h *history, alertName string) *judge {
	j := &judge{checked: period{h.start.Add(warmUp), h.end}, readsRate: alertName == "Errors"}
	for _, s := range h.scenes {
		for _, p := range s.disturbances() {
			p.to = p.to.Add(s.fault.impact.alertDelay() - takeoverTime)
			j.delays = append(j.delays, p)
		}
		if s.fault.impact == takeover {
			j.takeovers = append(j.takeovers, s.disturbances()...)
		}
		if s.fault.impact == lateSamples && alertName == "QueueFull" {
			j.delays = append(j.delays, period{s.began, s.ended.Add(lateSamples.alertDelay())})
		}
		if s.fault.blocksHandover {
			j.restores = append(j.restores, period{s.began, s.healed.Add(maxDelay)})
		}
		if s.fault.losesAlerts {
			j.lost = append(j.lost, period{s.healed, s.healed.Add(resendTime)})
		}
	}
	return j
}

// window returns the period of the reference that can explain the state of an alert at a time.
func (j *judge) window(t time.Time) period {
	w := period{t.Add(-maxDelay), t.Add(maxLead)}
	for _, p := range slices.Backward(j.delays) {
		if p.overlaps(period{w.from, t}) && p.from.Add(-maxDelay).Before(w.from) {
			w.from = p.from.Add(-maxDelay)
			if p.to.Sub(p.from) > minPause { // If the fault hides the pause after a spike, the spike counts toward "for".
				w.to = t.Add(maxLead + spike)
			}
		}
	}
	if delayed := t.Add(-maxDelay - takeoverTime); j.restores.at(t) && delayed.Before(w.from) {
		w.from = delayed
	}
	return w
}

// gapInRange returns the time for which the range of the alert's rate can lack samples.
func (j *judge) gapInRange(t time.Time) (gap time.Duration) {
	for _, p := range j.delays {
		if j.readsRate && p.overlaps(period{t.Add(-rateRange), t}) {
			gap += p.to.Sub(p.from)
		}
	}
	return min(gap, rateRange)
}

// required returns the period in which the reference must fire for an alert to be required at a time.
func (j *judge) required(t time.Time) period {
	w := j.window(t)
	w.to = w.to.Add(j.gapInRange(t))
	// A takeover also delays an alert that was pending, even if that is due only after the takeover has ended.
	pending := period{t.Add(-maxDelay - longestFor), t}
	delayed := t.Add(-maxDelay - takeoverTime)
	if slices.ContainsFunc(j.takeovers, pending.overlaps) && delayed.Before(w.from) {
		w.from = delayed
	}
	return w
}

// check returns the first difference between an alert and its reference that neither timing nor a fault explains.
func (j *judge) check(got, want signal) error {
	for t := j.checked.from; t.Before(j.checked.to); t = t.Add(time.Second) {
		w := j.window(t)
		switch active := got.at(t); {
		case active && !slices.ContainsFunc(want, w.overlaps):
			return fmt.Errorf("fires at %s, but not in Prometheus during %v", clockTime(t), w)
		case !active && want.covers(j.required(t)) && !j.lost.at(t):
			return fmt.Errorf("is missing at %s, but fires in Prometheus during %v", clockTime(t), w)
		}
	}
	for i := 1; i < len(got); i++ {
		gap := period{got[i-1].to, got[i].from}
		// Even during a delay, an alert that has fired must not be resolved unless the reference is.
		since := period{got[i-1].from.Add(maxLead + spike), gap.to.Add(maxLead)}
		if want.covers(since) && !j.lost.at(gap.from) {
			return fmt.Errorf("is resolved during %v, but keeps firing in Prometheus", gap)
		}
	}
	return nil
}

// covers reports whether a condition holds during a whole period.
func (s signal) covers(p period) bool {
	return slices.ContainsFunc(s, func(on period) bool { return !on.from.After(p.from) && !on.to.Before(p.to) })
}

func isBuiltIn(a *alertHistory) bool {
	return strings.HasPrefix(a.labels.Get("alertname"), "Strandline")
}

// checkUserAlerts compares each alert of the rule file with Prometheus.
func checkUserAlerts(t *testing.T, h *history, file string) {
	reference := referenceAlerts(t, h.truth, file, h.end.Add(maxLead))
	require.NotEmpty(t, reference)
	all := maps.Clone(reference)
	maps.Copy(all, h.alerts)
	periodsOf := func(a *alertHistory) signal {
		if a == nil {
			return nil
		}
		return a.active
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if isBuiltIn(all[key]) {
			continue
		}
		got := periodsOf(h.alerts[key])
		want := periodsOf(reference[key])
		if err := newJudge(h, all[key].labels.Get("alertname")).check(got, want); err != nil {
			t.Errorf("the alert %s %v\nStrandline: %v\nPrometheus: %v", key, err, got, want)
		}
	}
}

func TestJudge(t *testing.T) {
	// Each character is a minute, in which # is an active alert.
	parse := func(timeline string) signal {
		var a alertHistory
		for i, c := range timeline {
			minute := time.Unix(int64(60*i), 0)
			if c == '#' {
				a.setEnd(minute, minute.Add(time.Hour))
			} else {
				a.setEnd(minute, minute)
			}
		}
		return a.active
	}
	const reference = "..######...."
	for _, c := range []struct{ got, delay, err string }{
		{got: "..######...."},
		{got: "....####....", err: "is missing"},
		{got: "..#######...", err: "fires at"},
		{got: ".#######....", err: "fires at"},
		{got: "....####....", delay: ".###........"},
		{got: "...#####....", delay: ".#.........."},
		{got: "....####....", delay: ".#..........", err: "is missing"},
		{got: "..########..", delay: ".......###.."},
		{got: ".#######....", delay: "####........", err: "fires at"},
		{got: "..###.##....", delay: "....###.....", err: "is missing"},
		{got: "..##.###....", delay: ".#####......", err: "is resolved"},
	} {
		j := &judge{checked: period{time.Unix(0, 0), time.Unix(60*int64(len(reference)), 0)}, delays: parse(c.delay)}
		j.takeovers = j.delays
		err := j.check(parse(c.got), parse(reference))
		if c.err == "" {
			require.NoError(t, err, "%+v", c)
		} else {
			require.ErrorContains(t, err, c.err, "%+v", c)
		}
	}
}

func TestJudgeOfAlertThatIsRestored(t *testing.T) {
	seconds := func(from, to int64) period { return period{time.Unix(from, 0), time.Unix(to, 0)} }
	j := &judge{checked: seconds(0, 900)}
	reference := signal{seconds(200, 400)}
	require.ErrorContains(t, j.check(signal{seconds(200, 460)}, reference), "fires at")
	j.restores = signal{seconds(100, 800)}
	require.NoError(t, j.check(signal{seconds(200, 460)}, reference))
	require.ErrorContains(t, j.check(signal{seconds(200, 480)}, reference), "fires at")
	require.ErrorContains(t, j.check(signal{seconds(280, 400)}, reference), "is missing")
}

func TestJudgeOfAlertThatIncludesASpike(t *testing.T) {
	seconds := func(from, to int64) period { return period{time.Unix(from, 0), time.Unix(to, 0)} }
	j := &judge{checked: seconds(0, 900), delays: []period{seconds(100, 400)}}
	reference := signal{seconds(200, 600)}
	require.NoError(t, j.check(signal{seconds(171, 600)}, reference))
	require.ErrorContains(t, j.check(signal{seconds(169, 600)}, reference), "fires at")
	require.ErrorContains(t, j.check(signal{seconds(171, 250), seconds(300, 600)}, reference), "is resolved")
}
