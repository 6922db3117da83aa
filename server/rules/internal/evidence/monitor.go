package evidence

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// discoveryCheckInterval is the precision of the end of discovery.
	discoveryCheckInterval = time.Second
	// skippedRefresh is how long all rules share one list of skipped targets, which can have all targets of a cluster.
	skippedRefresh = time.Second
)

// Options configure a Monitor. All fields are required.
type Options struct {
	Outages *outage.Log
	// Tolerance limits how long Strandline's own failures hold an alert, and Grace how long their gaps do afterwards.
	Tolerance, Grace time.Duration
	// Targets returns the current state of all targets.
	Targets func() *targets.Table
	// SenderOf returns the labels of the sender of a target, which can be empty.
	SenderOf func(target labels.Labels) labels.Labels
	// Skipped returns the job and instance labels of the targets that some node cannot scrape or store.
	Skipped func() []labels.Labels
	// Discovering reports whether the process has just started, and is still discovering its scrape targets.
	Discovering func() bool
	Clock       clock.Clock
	Logger      *slog.Logger
}

// Monitor knows which samples are missing, and why.
type Monitor struct {
	o  Options
	mu struct {
		sync.Mutex
		slowDiscoveryEnd time.Time // zero unless discovery has taken longer than a brief outage
		skipped          map[targets.Address]bool
		skippedAt        time.Time
	}
}

// NewMonitor returns a Monitor. The caller must run WatchDiscovery.
func NewMonitor(o Options) *Monitor { return &Monitor{o: o} }

// WatchDiscovery returns when discovery or ctx has ended.
func (m *Monitor) WatchDiscovery(ctx context.Context) {
	start := m.o.Clock.Now()
	for m.o.Discovering() {
		if now := m.o.Clock.Now(); now.Sub(start) > outage.Brief {
			m.mu.Lock()
			m.mu.slowDiscoveryEnd = now.Add(discoveryCheckInterval)
			m.mu.Unlock()
		}
		if !clock.Sleep(ctx, m.o.Clock, discoveryCheckInterval) {
			return
		}
	}
}

// discoveryEnd returns when discovery has ended, as long as that affects a query at t. That is now if it has not ended.
func (m *Monitor) discoveryEnd(t time.Time) (_ time.Time, ok bool) {
	if m.o.Discovering() {
		return m.o.Clock.Now(), true
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.slowDiscoveryEnd, t.Sub(m.mu.slowDiscoveryEnd) < outage.CatchUpTime
}

// skippedTargets returns a set that the caller must not modify.
func (m *Monitor) skippedTargets() map[targets.Address]bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	now := m.o.Clock.Now()
	if len(m.mu.skipped) > 0 && now.Sub(m.mu.skippedAt).Abs() < skippedRefresh {
		return m.mu.skipped
	}

	m.mu.skipped = map[targets.Address]bool{}
	m.mu.skippedAt = now
	for _, target := range m.o.Skipped() {
		m.mu.skipped[targets.AddressOf(target)] = true
	}
	return m.mu.skipped
}
