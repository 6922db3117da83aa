package health

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// The interval between probes is at least minInterval, and grows with the cluster, so that a node sends
	// at most one probe per intervalPerNode.
	minInterval     = 500 * time.Millisecond
	intervalPerNode = 50 * time.Millisecond
	// reportIntervals is the number of intervals for which a report counts.
	reportIntervals = 5
	// maxClockRoundTrip limits the error of the measurement of a clock.
	maxClockRoundTrip = time.Second
)

// Options configure a Monitor. All are required. The functions are called concurrently.
type Options struct {
	Self string
	// Members returns the names of all nodes.
	Members func() []string
	// Local returns this node's report without its links and its fsync time. It must not block.
	Local func() Report
	// Fsyncs returns the number and the total duration of the WAL's fsyncs so far. It must not block.
	Fsyncs func() (count int64, total time.Duration)
	// Probe sends this node's report to another node, and returns that node's report and time of day. It must time out.
	Probe func(ctx context.Context, node string, r Report) (Report, time.Time, error)
	// Heartbeat is how long a node can fail to respond before it loses its leaderships.
	Heartbeat time.Duration
	// Now returns the local time of day.
	Now func() time.Time
	// Elapsed returns the time since a fixed moment, and is not affected when the clock is set.
	Elapsed func() time.Duration
	Logger  *slog.Logger
}

// Monitor probes the other nodes, and maintains the record of each node.
type Monitor struct {
	o          Options
	created    time.Time
	wrongClock atomic.Bool   // at the last call of Time
	probed     chan struct{} // see Probed
	mu         struct {
		sync.Mutex
		interval time.Duration
		peers    map[string]*peer
		records  map[string]Record
		fsync    FsyncTime
	}
}

// NewMonitor returns a Monitor for which all nodes are healthy until it runs.
func NewMonitor(o Options) *Monitor {
	m := &Monitor{o: o, created: time.Now(), probed: make(chan struct{})}
	m.mu.interval = minInterval
	m.mu.peers = map[string]*peer{}
	return m
}

// Run probes the other nodes and updates the records until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var findings history
	var fsyncs fsyncWindow
	for first := true; ; first = false {
		m.measureFsyncs(&fsyncs)
		interval := m.setMembers(m.o.Members())
		report := m.Report()
		for _, node := range m.claimProbes() {
			probes.Go(func() { m.probe(ctx, node, report) })
		}
		if first {
			probes.Wait()
			close(m.probed)
		}
		var records map[string]Record
		findings, records = confirm(findings, diagnose(m.snapshot(report)), time.Now())
		m.publish(records)
		select {
		case <-time.After(clock.UntilMultiple(time.Now(), interval)):
		case <-ctx.Done():
			return
		}
	}
}

// measureFsyncs adds the fsyncs since the previous call to a window, and updates the time that this node reports.
func (m *Monitor) measureFsyncs(w *fsyncWindow) {
	count, total := m.o.Fsyncs()
	fsync := w.observe(count, total, time.Now())

	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.fsync = fsync
}

// Probed returns a channel that is closed when Run has probed each node once. Until then, Time cannot detect a wrong clock.
func (m *Monitor) Probed() <-chan struct{} { return m.probed }

// setMembers adds and removes peers, and returns the interval between probes.
func (m *Monitor) setMembers(members []string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.mu.peers, func(node string, _ *peer) bool { return !slices.Contains(members, node) })
	for _, node := range members {
		if node != m.o.Self && m.mu.peers[node] == nil {
			m.mu.peers[node] = &peer{}
		}
	}
	m.mu.interval = max(minInterval, time.Duration(len(members))*intervalPerNode)
	return m.mu.interval
}

// claimProbes returns the peers that have no probe in flight. The caller must probe them.
func (m *Monitor) claimProbes() (nodes []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for node, p := range m.mu.peers {
		if p.probeSent.IsZero() {
			p.probeSent = time.Now()
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (m *Monitor) probe(ctx context.Context, node string, own Report) {
	sent := m.o.Elapsed()
	report, clock, err := m.o.Probe(ctx, node, own)
	roundTrip := m.o.Elapsed() - sent
	now := time.Now()

	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.mu.peers[node]
	if p == nil {
		return
	}
	p.probeSent = time.Time{}
	if err != nil {
		p.recordFailure(now)
		return
	}
	p.setReport(report, now)
	p.recordResponse(roundTrip, m.promptTime(), now)
	if roundTrip <= maxClockRoundTrip {
		p.clock = clock
		p.measured = sent + roundTrip/2
	}
}

// promptTime returns the round-trip time above which a probe counts as an interruption.
func (m *Monitor) promptTime() time.Duration { return max(m.o.Heartbeat, minInterval) }

// Receive stores the report in another node's probe.
func (m *Monitor) Receive(node string, r Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.mu.peers[node]; p != nil {
		p.setReport(r, time.Now())
	}
}

// Report returns this node's current report.
func (m *Monitor) Report() Report {
	r := m.o.Local()
	_, local := m.Time()
	r.WrongClock = !local
	now := time.Now()
	r.Recent = now.Sub(m.created) < outageWindow
	m.mu.Lock()
	defer m.mu.Unlock()
	r.Fsync = m.mu.fsync
	r.Links = make(map[string]Link, len(m.mu.peers))
	for node, p := range m.mu.peers {
		if link, known := p.link(now); known {
			r.Links[node] = link
		}
	}
	return r
}

func (m *Monitor) snapshot(own Report) snapshot {
	s := snapshot{self: m.o.Self, members: []string{m.o.Self}, reports: map[string]Report{m.o.Self: own}}
	s.clocks = map[string]time.Duration{}
	m.clockOffsets(m.o.Now(), func(node string, offset time.Duration) { s.clocks[node] = offset })
	m.mu.Lock()
	defer m.mu.Unlock()
	for node, p := range m.mu.peers {
		s.members = append(s.members, node)
		if time.Since(p.reported) < reportIntervals*m.mu.interval {
			s.reports[node] = p.report
		}
	}
	slices.Sort(s.members)
	return s
}

// clockOffsets yields snapshot.clocks, with m.mu held. The other clocks are extrapolated from their last measurement without
// using the local time of day, so the result is correct immediately after the local clock is set. Nodes that are down
// still count, because a wrong clock would otherwise become the median during an outage.
func (m *Monitor) clockOffsets(now time.Time, yield func(node string, offset time.Duration)) {
	const maxOffset = 100 * 365 * 24 * time.Hour // so that differences between offsets cannot overflow
	elapsed := m.o.Elapsed()
	m.mu.Lock()
	defer m.mu.Unlock()
	yield(m.o.Self, 0)
	for node, p := range m.mu.peers {
		if !p.clock.IsZero() {
			offset := p.clock.Add(elapsed - p.measured).Sub(now)
			yield(node, min(max(offset, -maxOffset), maxOffset))
		}
	}
}

// Time returns the local time of day and true, unless the local clock is wrong. It then returns the median
// of the clocks of all nodes, and false. Unlike the record, it changes without a delay.
func (m *Monitor) Time() (now time.Time, local bool) {
	now = m.o.Now()
	offsets := make([]time.Duration, 0, 16) // on the stack, because every write and every check of a grant calls Time
	m.clockOffsets(now, func(_ string, offset time.Duration) { offsets = append(offsets, offset) })
	deviation := medianOf(offsets).deviation(0)
	limit := ClockTolerance
	if m.wrongClock.Load() {
		limit = clockRecovery
	}
	wrong := deviation.Abs() > limit
	m.wrongClock.Store(wrong)
	if !wrong {
		return now, true
	}
	return now.Round(0).Add(-deviation), false
}

// publish replaces the records, and logs the problems that have begun or ended.
func (m *Monitor) publish(records map[string]Record) {
	m.mu.Lock()
	previous := m.mu.records
	m.mu.records = records
	m.mu.Unlock()
	for node, r := range records {
		for _, p := range r.Problems {
			if !previous[node].Has(p.Cause) {
				m.o.Logger.Warn("cluster: a node is unhealthy", "member", node, "cause", p.Cause, "detail", p.Detail)
			}
		}
		for _, p := range previous[node].Problems {
			if !r.Has(p.Cause) {
				m.o.Logger.Info("cluster: a node's problem has ended", "member", node, "cause", p.Cause)
			}
		}
	}
}

// Records returns the record of each member. The caller must not modify the map.
func (m *Monitor) Records() map[string]Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.records
}

// Peers returns the latest report of each other node that is running and in contact with this one.
func (m *Monitor) Peers() map[string]Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	reports := map[string]Report{}
	for node, p := range m.mu.peers {
		if time.Since(p.reported) < reportIntervals*m.mu.interval && !p.report.Starting {
			reports[node] = p.report
		}
	}
	return reports
}

// Steady reports whether another node has responded without interruption for long enough to receive a
// responsibility that is moved only for balance. Each recent interruption lengthens that time.
func (m *Monitor) Steady(node string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.mu.peers[node]
	return p != nil && p.steady(time.Now(), m.promptTime())
}
