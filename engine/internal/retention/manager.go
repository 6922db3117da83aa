package retention

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// maxTime bounds timestamps, as in package engine.
const maxTime = math.MaxInt64 / 4

// Env has the dependencies of a Manager. All of them must be safe for concurrent use.
type Env struct {
	Clock   clock.Clock
	Ages    *timing.AgeClock
	Logger  *slog.Logger
	Jobs    *budget.Jobs
	Shards  Shards
	Records Records

	// Replicated reports that the node is a member of a cluster, whose leaders must agree on a cutoff.
	Replicated bool
	// Attended reports that an operator can confirm the deletion of samples that have become overdue during a long downtime, or
	// of future ones under a retention of minutes.
	Attended bool

	Holds             func(shard int) bool                             // whether the replica is complete
	LocalReader       func(shard int) model.Reader                     // of the local replica
	ChangeUrgently    func(context.Context, *model.RecordChange) error // also in read-only mode
	ReadOnly          func() bool
	Failed            func() bool
	BackupKeepUnknown func() bool // whether that kept the last garbage collection from expiring backups

	Leads func(shard int) bool
	Time  func(ctx context.Context, now time.Time) time.Time // the cluster's time at a local clock reading
	Peers func() Peers                                       // never returns nil
}

// Shards are the local replicas.
type Shards interface {
	All() []*shard.Shard // the list only grows
	DedupLabel() string  // "" unless HA pairs are deduplicated on disk
}

// Records are the replicated records, and the local state of the age clock.
type Records interface {
	Record(key string) model.Record
	Records(prefix string) []model.Record
	SetAge(*timing.Age) error
}

// Peers is the part of engine.Peers that retention uses.
type Peers interface {
	// RetentionReports also synchronizes the records, so that an outdated policy deletes nothing.
	RetentionReports(ctx context.Context, shards bool) (map[string]*Report, error)
	SizeCutoffs(ctx context.Context, limit int64) map[string]*int64
}

// Manager is one node's view of the policy. The caller must serialize SetSettings, Now, Examine and Ops. All other
// methods are safe for concurrent use.
type Manager struct {
	env      *Env
	settings atomic.Pointer[Settings]
	report   atomic.Pointer[Report]
	awaited  atomic.Pointer[[]sizedBlock] // see SizeLimitUnblocked
	cache    atomic.Pointer[policyRecord]
	withheld atomic.Pointer[Withheld] // nil: nothing waits for a confirmation
	warnings atomic.Pointer[Warnings]
	deleted  [reasonCount]struct{ deletions, samples atomic.Int64 }

	// acceptsExpired is set while the recorded policy may keep, or be changed to keep, samples that it would reject.
	acceptsExpired atomic.Bool

	established             establishedPolicy
	lastChange, lastOverdue assessment
}

// establishedPolicy is what the last successful updatePolicy has established.
type establishedPolicy struct {
	policyRev        uint64 // of PolicyKey
	largestPeerBytes int64  // see Report.Bytes
}

// New returns the Manager of a node with these settings. empty reports that the node has never stored a write.
func New(env *Env, s Settings, empty bool) *Manager {
	m := &Manager{env: env}
	m.settings.Store(&s)

	report := &Report{New: empty}
	report.setSettings(s.id(), empty)
	m.report.Store(report)
	return m
}

// Start stops LimitWrites from rejecting samples if the settings may change the policy. It reports whether the
// first Examine may have to count samples, which can be slow.
func (m *Manager) Start() (slow bool) {
	record := m.recordedPolicy()
	wanted := record.policy.with(m.Settings())
	now := m.env.Ages.Now(m.env.Clock.Now())

	overdue := m.mayBeOverdue(record.policy, now)
	m.acceptsExpired.Store(overdue || record.exists && wanted.id != record.policy.id)
	return overdue || m.mayRemoveSamples(record.policy, wanted, now)
}

// Settings returns this node's settings. The caller must not modify the rules.
func (m *Manager) Settings() Settings { return *m.settings.Load() }

// SetSettings replaces this node's settings, and reports whether they have changed.
func (m *Manager) SetSettings(s Settings) (changed bool) {
	if s.id() == m.Settings().id() {
		return false
	}
	m.settings.Store(&s)
	m.updateReport(func(r *Report) {
		*r = Report{New: r.New, Overdue: r.Overdue, Bytes: r.Bytes, DiskLimit: r.DiskLimit, Starts: r.Starts}
		r.setSettings(s.id(), r.New)
	})
	return true
}

// Report returns this node's report to the other members. The caller must not modify it.
func (m *Manager) Report() *Report { return m.report.Load() }

func (m *Manager) updateReport(change func(*Report)) {
	report := *m.Report()
	change(&report)
	m.report.Store(&report)
}

// Withheld returns the deletion that waits for a confirmation, or nil.
func (m *Manager) Withheld() *Withheld { return m.withheld.Load() }

// Examine updates the recorded policy, but deletes nothing. now is the result of Now.
func (m *Manager) Examine(ctx context.Context, now time.Time) error {
	_, _, err := m.updatePolicy(ctx, now)
	return err
}

// LimitWrites makes lim reject the samples that have expired when this node's clock reads now.
func (m *Manager) LimitWrites(lim *shard.Limits, now time.Time) {
	switch p := m.Policy(); {
	case m.acceptsExpired.Load():
	case len(p.rules) > 0:
		lim.SetRules(p.exact(m.env.Ages.Now(now)))
	case p.fallback > 0:
		lim.MinT = max(lim.MinT, m.env.Ages.Now(now).Add(-p.fallback).UnixMilli())
	}
}

// KeepsBefore reports whether the policy keeps samples that a shard with this cutoff rejects.
func (m *Manager) KeepsBefore(cutoff int64) bool {
	return slices.ContainsFunc(m.Policy().exact(m.env.Clock.Now().Add(cutoffMargin)), func(c shard.Cutoff) bool { return cutoff > c.T })
}

// SizeCutoff implements engine.Replicas.SizeCutoff.
func (m *Manager) SizeCutoff(limit int64) int64 {
	now := m.env.Ages.Now(m.env.Clock.Now())
	return planSize(m.retainedBlocks(), now.UnixMilli(), limit).eventual.minT
}

func (m *Manager) writable() bool { return !m.env.ReadOnly() && !m.env.Failed() }

// heldShards reports for each shard whether this node has a complete replica.
func (m *Manager) heldShards() []bool {
	held := make([]bool, len(m.env.Shards.All()))
	for i := range held {
		held[i] = m.env.Holds(i)
	}
	return held
}

// readShard runs a job that reads the local replica of shard i. It skips corrupt blocks.
func (m *Manager) readShard(ctx context.Context, i int, read func(context.Context, model.Reader) error) error {
	return m.env.Jobs.Run(ctx, budget.JobRetentionPreview, i, func(ctx context.Context) error {
		return read(model.AllowOmissions(ctx), m.env.LocalReader(i))
	})
}
