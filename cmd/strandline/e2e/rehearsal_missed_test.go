package e2e

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	missedAlert = "StrandlineRuleEvaluationsMissed"
	// missedRange is how long one missed evaluation satisfies the alert's condition: its range, and the delay of a scrape.
	missedRange = 5*time.Minute + 30*time.Second
	// missedWarmUp is how long a restarted node can keep the state of the alert without a result, including its startup.
	missedWarmUp = 2 * time.Minute
	// missedClockError exceeds the clock steps that shorten a wait. Larger ones empty the range of the query.
	missedClockError = 20 * time.Second
	// missedReaction is how long a busy node can take to evaluate the alert after its metrics have changed.
	missedReaction = 40 * time.Second
)

// missHistory records when the condition of missedAlert can have held on a node, from its counters. The schedule does
// not determine that, because a busy machine can delay an evaluation at any time.
type missHistory struct {
	last    missReading
	started time.Time               // of the first reading of the process
	causes  map[missCause]time.Time // since when all readings have had each
	periods []missPeriod            // disjoint and ascending
}

type missReading struct {
	at      time.Time
	process string // differs after a restart
	missed  float64
	causes  []missCause
	// afterFailure means that the previous attempt has failed, so the causes may have ended in between.
	afterFailure bool
}

// missCause is a term of the alert's "unless": a cause that has its own alert.
type missCause struct {
	name  string
	lasts time.Duration // before the term is true
}

type missPeriod struct {
	from, to time.Time
	held     time.Duration // after restarts, which does not count
	faulty   bool          // an evaluation was missed during a fault
}

// watchMissedEvaluations polls the counters of all servers until the test ends.
func (d *deployment) watchMissedEvaluations() {
	bases := map[string]string{"": d.standby.base}
	for _, n := range d.nodes {
		bases[n.name] = n.base
	}
	for node, base := range bases {
		var next time.Time
		failed := false
		d.t.Cleanup(inBackground(d.t, time.Second, func(ctx context.Context) error {
			if time.Now().Before(next) {
				return nil
			}
			next = time.Now().Add(10 * time.Second)
			reading, ok := readMissed(ctx, base)
			reading.afterFailure = failed
			failed = !ok
			if ok && d.alerts.pages.recordMisses(node, reading) {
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
	r = parseMissReading(text)
	r.at = time.Now()
	return r, err == nil && r.process != ""
}

func parseMissReading(text string) (r missReading) {
	lostNodes := 0
	for line := range strings.Lines(text) {
		value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " ")+1:]), 64)
		if err != nil || value == 0 {
			continue
		}
		name, _, _ := strings.Cut(strings.Fields(line)[0], "{")
		switch name {
		case "process_start_time_seconds":
			r.process = line
		case "strandline_rule_group_iterations_missed_total":
			r.missed += value
		case "strandline_read_only":
			r.causes = append(r.causes, missCause{name: "read-only"})
		case "strandline_cluster_groups_without_leader":
			r.causes = append(r.causes, missCause{name: "no leader", lasts: time.Minute})
		case "strandline_cluster_node_unhealthy":
			if strings.Contains(line, `cause="down"`) || strings.Contains(line, `cause="disk"`) {
				lostNodes++
			}
		}
	}
	if lostNodes > 1 {
		r.causes = append(r.causes, missCause{name: "lost nodes"})
	}
	return r
}

// recordMisses reports whether the node has missed an evaluation since the previous reading.
func (l *pageLedger) recordMisses(node string, r missReading) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	faulty := slices.ContainsFunc(l.mu.faults, func(f faultPeriod) bool { return f.to.IsZero() || r.at.Sub(f.to) < pageGrace })
	if l.mu.misses == nil {
		l.mu.misses = map[string]*missHistory{}
	}
	if l.mu.misses[node] == nil {
		l.mu.misses[node] = &missHistory{last: missReading{at: r.at.Add(-missedWarmUp)}}
	}
	return l.mu.misses[node].record(r, faulty)
}

func (h *missHistory) record(r missReading, faulty bool) bool {
	previous := h.last
	h.last = r
	restarted := r.process != previous.process
	if restarted {
		previous.missed = 0
		h.started = r.at
	}
	suppressed := h.recordCauses(r)
	missed := r.missed > previous.missed
	if len(h.periods) == 0 || previous.at.After(h.periods[len(h.periods)-1].to) {
		if !missed {
			return false
		}
		h.periods = append(h.periods, missPeriod{from: previous.at})
	}
	p := &h.periods[len(h.periods)-1]
	if suppressed { // The wait starts again.
		p.from = r.at.Add(-missedReaction)
		p.held = 0
	}
	switch {
	case missed:
		p.to = r.at.Add(missedRange)
		p.faulty = p.faulty || faulty
	case restarted:
		p.to = r.at.Add(missedWarmUp)
	case r.missed == 0:
		p.held += r.at.Sub(previous.at)
	}
	return missed
}

// recordCauses reports whether the alert's "unless" has been true for missedReaction.
func (h *missHistory) recordCauses(r missReading) (suppressed bool) {
	previous := h.causes
	h.causes = map[missCause]time.Time{}
	if r.afterFailure || r.at.Sub(h.started) < missedWarmUp {
		return false
	}
	for _, cause := range r.causes {
		since := cmp.Or(previous[cause], r.at)
		h.causes[cause] = since
		suppressed = suppressed || r.at.Sub(since) >= cause.lasts+missedReaction
	}
	return suppressed
}

// explains reports whether the condition has recently held for the duration wait, and a fault has contributed to it.
func (h *missHistory) explains(wait time.Duration, now time.Time) bool {
	return h != nil && slices.ContainsFunc(h.periods, func(p missPeriod) bool {
		recent := now.Sub(p.to) < pageGrace
		if p.to.After(h.last.at) { // The node can have missed more since the last reading.
			p.to = now
		}
		return p.faulty && recent && p.to.Sub(p.from)-p.held >= wait-missedClockError
	})
}

func TestMissedEvaluationsNeedTheirConditionAndAFault(t *testing.T) {
	t.Parallel()
	start := time.Now()
	minute := func(m int) time.Time { return start.Add(time.Duration(m) * time.Minute) }
	// Each character is a minute: m is a missed evaluation, r is a restart, and f is a fault. Other letters select metrics.
	const down = `strandline_cluster_node_unhealthy{cause="down",member="n2"} 1` + "\n"
	metrics := map[rune]string{
		'.': "strandline_read_only 0\n",
		'o': "strandline_read_only 1\n",
		'l': "strandline_cluster_groups_without_leader 3\n",
		'd': down,
		'D': down + `strandline_cluster_node_unhealthy{cause="disk",member="n3"} 1`,
	}
	for timeline, allowed := range map[string]bool{
		".....m...m.f.m..":      true,
		".....m...frm....":      true,
		".....mo.om.f.m..":      true,
		".....m.llm.f.m..":      true,
		".....mdddm.f.m..":      true,
		".....m.oom.f.m..":      false,
		".....mlllm.f.m..":      false,
		".....m.DDm.f.m..":      false,
		".....m...m...m..":      false,
		".....m...m...m.f":      false,
		".....f..........":      false,
		".......fm...m...":      false,
		".....fm.......m.":      false,
		"....r..fm...m...":      false,
		".....fm..r..m...":      false,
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
			reading.causes = parseMissReading(metrics[event]).causes
			l.recordMisses("n1", reading)
		}
		err := l.check(managedAlert{Labels: map[string]string{"alertname": missedAlert, "node": "n1"}}, reading.at)
		require.Equal(t, allowed, err == nil, "%s: %v", timeline, err)
	}
}
