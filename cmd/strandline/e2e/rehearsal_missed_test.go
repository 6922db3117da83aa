package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	missedAlert = "StrandlineRuleEvaluationsMissed"
	// missedRange is how long one missed evaluation satisfies the alert's condition: its range, and the delay of a scrape.
	missedRange = 5*time.Minute + 30*time.Second
	// missedWarmUp is how long a restarted node keeps the state of the alert without a result.
	missedWarmUp = 90 * time.Second
)

// missLedger records when the condition of missedAlert can have held, from the counters of the nodes. The schedule does
// not determine that, because a busy machine can delay an evaluation at any time. It is safe for concurrent use.
type missLedger struct {
	mu    sync.Mutex
	nodes map[string]*missHistory // by the alert's node label
}

type missHistory struct {
	last    missReading
	periods []missPeriod // disjoint and ascending
}

type missReading struct {
	at      time.Time
	process string // differs after a restart
	missed  float64
}

type missPeriod struct{ from, to time.Time }

// watchMissedEvaluations polls the counters of all servers until the test ends.
func (d *deployment) watchMissedEvaluations() {
	bases := map[string]string{"": d.standby.base}
	for _, n := range d.nodes {
		bases[n.name] = n.base
	}
	for node, base := range bases {
		var next time.Time
		d.t.Cleanup(inBackground(d.t, time.Second, func(ctx context.Context) error {
			if time.Now().Before(next) {
				return nil
			}
			next = time.Now().Add(10 * time.Second)
			if reading, ok := readMissed(ctx, base); ok && d.alerts.pages.misses.record(node, reading) {
				d.logf("%q has missed %v evaluations since its start", node, reading.missed)
			}
			return nil
		}))
	}
}

// readMissed returns false if the server does not respond.
func readMissed(ctx context.Context, base string) (r missReading, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	text, err := get(ctx, base+"/metrics")
	r.at = time.Now()
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "process_start_time_seconds ") {
			r.process = line
		}
		if strings.HasPrefix(line, "strandline_rule_group_iterations_missed_total{") {
			fields := strings.Fields(line)
			missed, _ := strconv.ParseFloat(fields[len(fields)-1], 64) // without the value, the alert is unexplained
			r.missed += missed
		}
	}
	return r, err == nil && r.process != ""
}

// record reports whether the node has missed an evaluation since the previous reading.
func (l *missLedger) record(node string, r missReading) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.nodes == nil {
		l.nodes = map[string]*missHistory{}
	}
	h := l.nodes[node]
	if h == nil {
		h = &missHistory{last: missReading{at: r.at.Add(-missedWarmUp)}}
		l.nodes[node] = h
	}
	previous := h.last
	h.last = r
	if r.process != previous.process {
		previous.missed = 0
		h.add(missPeriod{previous.at, r.at.Add(missedWarmUp)})
	}
	if r.missed <= previous.missed {
		return false
	}
	h.add(missPeriod{previous.at, r.at.Add(missedRange)})
	return true
}

func (h *missHistory) add(p missPeriod) {
	last := len(h.periods) - 1
	if last < 0 || p.from.After(h.periods[last].to) {
		h.periods = append(h.periods, p)
	} else if p.to.After(h.periods[last].to) {
		h.periods[last].to = p.to
	}
}

// check returns an error unless the condition has recently held on a node for the duration wait.
func (l *missLedger) check(node string, wait time.Duration, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.nodes[node]
	if h == nil {
		return fmt.Errorf("%s fires for the unknown node %q", missedAlert, node)
	}
	for _, p := range h.periods {
		if p.to.After(h.last.at) { // The node can have missed more since the last reading.
			p.to = now
		}
		if p.to.Sub(p.from) >= wait && now.Sub(p.to) < pageGrace {
			return nil
		}
	}
	return fmt.Errorf("%s fires for %q, which has not missed evaluations for %v", missedAlert, node, wait)
}

func TestMissedEvaluationsNeedTheirConditionAndAFault(t *testing.T) {
	t.Parallel()
	start := time.Now()
	minute := func(m int) time.Time { return start.Add(time.Duration(m) * time.Minute) }
	// Each character is a minute: m is a missed evaluation, r is a restart, and f is a fault.
	for timeline, allowed := range map[string]bool{
		".....m...m.f.m..":      true,
		".....m....rm.f..":      true,
		".....m...m...m..":      false,
		".....f..........":      false,
		".....f..m...m...":      false,
		".....fm.......m.":      false,
		"....m...m.f.m........": false,
	} {
		l := &pageLedger{waits: map[string]time.Duration{missedAlert: 10 * time.Minute}}
		reading := missReading{process: "first"}
		for i, event := range timeline {
			switch event {
			case 'm':
				reading.missed++
			case 'r':
				reading = missReading{process: "second"}
			case 'f':
				l.mu.faults = append(l.mu.faults, faultPeriod{from: minute(i), to: minute(i + 1)})
			}
			reading.at = minute(i)
			l.misses.record("n1", reading)
		}
		err := l.check(managedAlert{Labels: map[string]string{"alertname": missedAlert, "node": "n1"}}, reading.at)
		require.Equal(t, allowed, err == nil, "%s: %v", timeline, err)
	}
}
