package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// The policy is a storedPolicy in JSON. Long rules exceed the size of a record, so it is split over
// numbered records. They are not below noticeRecords, which older versions and a restore remove.
const (
	policyRecords = "retention-policy/"
	policyKey     = policyRecords + "00"
	graceKey      = noticeRecords + "grace" // a gracePeriod in JSON
)

type storedPolicy struct {
	Retention time.Duration `json:"retention"` // nanoseconds, like all durations; negative: forever
	Rules     []storedRule  `json:"rules,omitempty"`
	Bytes     int64         `json:"bytes"` // negative: no limit
}

type storedRule struct {
	Match           shard.Matchers `json:"match"`
	Keep            time.Duration  `json:"keep,omitempty"`
	DownsampleAfter time.Duration  `json:"downsampleAfter,omitempty"`
}

func encodePolicy(p *retentionPolicy) ([]byte, error) {
	stored := storedPolicy{Retention: p.fallback, Bytes: p.bytes}
	for _, r := range p.rules {
		stored.Rules = append(stored.Rules, storedRule{r.Matchers, r.Keep, r.DownsampleAfter})
	}
	return json.Marshal(&stored)
}

// decodePolicy returns nil unless data is a complete and valid policy.
func decodePolicy(data []byte) *retentionPolicy {
	var stored storedPolicy
	if json.Unmarshal(data, &stored) != nil || stored.Retention == 0 || stored.Bytes == 0 {
		return nil
	}
	var rules []model.RetentionRule
	for _, r := range stored.Rules {
		rules = append(rules, model.RetentionRule{Matchers: r.Match, Keep: r.Keep, DownsampleAfter: r.DownsampleAfter})
	}
	if model.ValidateRetentionRules(rules, "") != nil {
		return nil
	}
	return newPolicy(stored.Retention, rules, stored.Bytes)
}

// RetentionPeers is an optional interface of a Committer. Without it, the node is the only member.
type RetentionPeers interface {
	// RetentionReports waits until this node has applied all committed changes of records, and if shards
	// is true, of its replicas too. It then returns the current report of every other member by name, or
	// nil for a member that does not respond. It is safe for concurrent use.
	RetentionReports(ctx context.Context, shards bool) (map[string]*RetentionReport, error)
	// SizeCutoffs returns Replicas.SizeCutoff of every other member by name, or nil for a member that does
	// not report it. It is safe for concurrent use.
	SizeCutoffs(ctx context.Context, limit int64) map[string]*int64
}

// RetentionReport returns this node's report for RetentionPeers. The caller must not modify it.
func (r *Replicas) RetentionReport() *RetentionReport { return r.db.retention.report.Load() }

// retentionState is the engine's view of the policy. It is changed while DB.proposing is held, except
// for the cache.
type retentionState struct {
	settings atomic.Pointer[RetentionSettings]
	report   atomic.Pointer[RetentionReport]
	cache    atomic.Pointer[policyRecord]
	withheld atomic.Pointer[Withheld] // nil: the recorded policy is in effect
	warnings atomic.Pointer[[]string]
	matched  time.Time // when report.Unmatched was computed
	deleted  [reasonCount]struct{ deletions, samples atomic.Int64 }
}

func (r *retentionState) updateReport(change func(*RetentionReport)) {
	report := *r.report.Load()
	change(&report)
	r.report.Store(&report)
}

// policyRecord is the decoded policy. It is immutable.
type policyRecord struct {
	first  model.Record
	parts  int
	exists bool
	policy *retentionPolicy // keeps everything unless the record exists
}

// recordedPolicy returns the policy in this node's records. In a cluster, it may be outdated.
func (db *DB) recordedPolicy() *policyRecord {
	first := db.meta.Record(policyKey)
	if r := db.retention.cache.Load(); r != nil && r.first.Rev == first.Rev && bytes.Equal(r.first.Value, first.Value) {
		return r
	}
	r, data := &policyRecord{}, []byte(nil)
	for _, part := range db.Records(policyRecords) {
		if r.parts, data = r.parts+1, append(data, part.Value...); part.Key == policyKey {
			r.first = part
		}
	}
	if r.policy = decodePolicy(data); r.policy != nil {
		r.exists = true
	} else {
		r.policy = newPolicy(noLimit, nil, noLimit)
	}
	db.retention.cache.Store(r)
	return r
}

// policy returns the recorded policy.
func (db *DB) policy() *retentionPolicy { return db.recordedPolicy().policy }

// Retention returns the recorded policy, which decides what is deleted. All of its fields are set.
// The caller must not modify the rules.
func (db *DB) Retention() RetentionSettings {
	p := db.policy()
	return RetentionSettings{p.fallback, p.rules, p.bytes}
}

// initRetention publishes the settings. It must run before any write reaches the WAL.
func (db *DB) initRetention() {
	s := RetentionSettings{db.opts.Retention, slices.Clone(db.opts.RetentionRules), db.opts.RetentionBytes}
	empty := true
	for i, x := range db.shards() {
		empty = empty && x.Manifest().Applied == 0 && db.log.Last(wal.StreamID(i)) == 0
	}
	db.retention.settings.Store(&s)
	db.retention.report.Store(&RetentionReport{Settings: s.id(), New: empty})
}

// SetRetention replaces Options.Retention, RetentionRules and RetentionBytes together. If a rule is
// invalid, it returns an error and changes nothing. The caller must not modify the matchers afterwards.
//
// The change is applied before it returns, to the shards that this node leads, unless it must wait for
// the grace period (see Stats.Withheld) or for other nodes (see RetentionWarnings). Background maintenance
// applies it later in that case.
func (db *DB) SetRetention(ctx context.Context, s RetentionSettings) error {
	return db.changeSettings(ctx, s.Rules, func(old *RetentionSettings) { old.Retention, old.Bytes = s.Retention, s.Bytes })
}

// SetRetentionRules is like SetRetention, but replaces only the rules. Unlike in Options, nil
// explicitly removes all rules.
func (db *DB) SetRetentionRules(ctx context.Context, rules []model.RetentionRule) error {
	return db.changeSettings(ctx, append([]model.RetentionRule{}, rules...), func(*RetentionSettings) {})
}

func (db *DB) changeSettings(ctx context.Context, rules []model.RetentionRule, change func(*RetentionSettings)) error {
	if err := db.CheckRetentionRules(rules); err != nil {
		return err
	}
	if db.life.Err() != nil {
		return model.ErrClosed
	}
	db.proposing.Lock()
	s := *db.retention.settings.Load()
	s.Rules = slices.Clone(rules)
	change(&s)
	changed := s.id() != db.retention.report.Load().Settings
	if changed {
		db.retention.settings.Store(&s)
		db.retention.updateReport(func(r *RetentionReport) { *r = RetentionReport{Settings: s.id(), New: r.New} })
		db.retention.matched = time.Time{}
	}
	db.proposing.Unlock()
	if changed {
		db.tryUpkeep(ctx)
	}
	return nil
}

// peerReports synchronizes the records, so that an outdated policy deletes nothing, and returns the
// reports of the other members.
func (db *DB) peerReports(ctx context.Context, shards bool) (map[string]*RetentionReport, error) {
	if c := db.caps.peers; c != nil {
		return c.RetentionReports(ctx, shards)
	}
	return nil, nil
}

// firstPolicy returns the policy of a store without a record, or nil if another member must provide it.
func (db *DB) firstPolicy(peers map[string]*RetentionReport, now time.Time) *retentionPolicy {
	// Samples of any age are accepted until a policy is recorded, and the default must not delete them.
	own, defaultCutoff := *db.retention.settings.Load(), now.Add(-defaultRetention).UnixMilli()
	established := own.Retention == 0 && slices.ContainsFunc(db.shards(), func(s *shard.Shard) bool { return oldestSample(s) < defaultCutoff })
	for _, r := range peers {
		established = established || r != nil && !r.New
	}
	if established {
		db.retention.updateReport(func(r *RetentionReport) { r.New = false })
	}
	if db.retention.report.Load().New {
		switch a := compareSettings(defaultPolicy(), own, peers); {
		case len(a.unreachable) > 0:
			db.publishWarnings([]string{fmt.Sprintf("No retention policy is recorded yet, so no samples expire and retention-bytes does not apply. "+
				"Start or remove these nodes, whose settings are unknown: %s.", strings.Join(a.unreachable, ", "))})
			return nil
		case a.agreed():
			return a.wanted
		}
		return defaultPolicy()
	}
	var cutoffs []shard.Cutoffs
	downsampled := true
	for i, s := range db.shards() {
		if db.holds(i) {
			cutoffs = append(cutoffs, cutoffsOf(s))
			downsampled = downsampled && s.DownsamplingRules().Covers(db.overdueDownsampling(defaultPolicy().with(own), s, now))
		}
	}
	if len(cutoffs) == 0 {
		return nil
	}
	return inferPolicy(cutoffs, downsampled, own, now, db.ages.Latest())
}

// updatePolicy brings the records up to date with the settings of the members. It returns the policy by
// which samples may be deleted now, and whether only its size limit applies because of a pending change.
// The policy is nil if none is recorded. The caller must hold db.proposing.
func (db *DB) updatePolicy(ctx context.Context, now time.Time) (_ *retentionPolicy, withheld bool, _ error) {
	peers, err := db.peerReports(ctx, false)
	if err == nil && !db.recordedPolicy().exists {
		peers, err = db.peerReports(ctx, true)
	}
	if err != nil {
		return nil, false, err
	}
	record, graceRecord := db.recordedPolicy(), db.meta.Record(graceKey)
	// Nodes that distrust the clock differ in now, so the grace period uses the time of the cluster.
	in := &policyInput{recorded: record.policy, own: *db.retention.settings.Load(), peers: peers, now: db.ages.Latest(), full: db.disk.ReadOnly(),
		abrupt: func(from, to *retentionPolicy) bool { return db.needsGrace(ctx, from, to, now) }}
	if json.Unmarshal(graceRecord.Value, &in.grace) != nil {
		in.grace = gracePeriod{}
	}
	if !record.exists {
		if in.recorded = db.firstPolicy(peers, now); in.recorded == nil {
			return nil, false, nil
		}
	}
	d := decidePolicy(in)
	if err := db.recordDecision(ctx, &d, record, in.grace, graceRecord.Rev); err != nil {
		return nil, false, err
	}
	db.retention.updateReport(func(r *RetentionReport) { r.Harmless, r.New = d.harmless, false })
	db.reportGrace(ctx, &d, now)
	db.reportWarnings(&d, peers)
	return d.policy, d.pending != nil, nil
}

// recordDecision changes the records if they differ from a decision, in read-only mode too.
func (db *DB) recordDecision(ctx context.Context, d *policyDecision, old *policyRecord, oldGrace gracePeriod, graceRev uint64) error {
	c := &model.RecordChange{Guards: []model.Guard{{Key: policyKey, Rev: old.first.Rev}, {Key: graceKey, Rev: graceRev}}}
	changed := !old.exists || d.policy.id != old.policy.id
	if changed {
		data, err := encodePolicy(d.policy)
		if err != nil {
			return err
		}
		for i := 0; len(data) > 0 || i < old.parts; i++ {
			n := min(len(data), model.MaxRecordValue)
			c.Changes = append(c.Changes, model.Change{Key: fmt.Sprintf("%s%02d", policyRecords, i), Value: data[:n], Delete: n == 0})
			data = data[n:]
		}
	}
	if d.grace != oldGrace {
		data, err := json.Marshal(d.grace)
		if err != nil {
			return err
		}
		c.Changes = append(c.Changes, model.Change{Key: graceKey, Value: data, Delete: d.grace == gracePeriod{}})
	}
	if len(c.Changes) == 0 {
		return nil
	}
	if err := db.claimSpace(0); err != nil {
		return err
	}
	err := db.committer.ChangeRecords(ctx, c)
	if err == nil && changed {
		db.opts.Logger.Info("recorded the retention policy", "policy", d.policy.String())
	}
	return err
}

// startRetention examines the settings of an engine that is opening. Senders discard samples that are
// rejected as too old, so this does not wait for the first regular maintenance.
func (db *DB) startRetention(ctx context.Context) {
	if db.opts.Passive {
		return
	}
	record := db.recordedPolicy()
	wanted, now := record.policy.with(*db.retention.settings.Load()), db.ages.Now(db.opts.Clock.Now())
	slow := db.mayNeedGrace(record.policy, wanted, now)
	if slow || record.exists && wanted.id != record.policy.id {
		db.retention.withheld.Store(&Withheld{})
	}
	switch {
	case db.opts.Replicate != nil:
		db.wg.Go(func() {
			ctx, done := context.WithCancel(ctx)
			defer done()
			db.each(ctx, tick, func(ctx context.Context) error {
				if db.examinePolicy(ctx) == nil && !db.retention.report.Load().New {
					done()
				}
				return nil
			})
		})
	case slow && db.Stats().Objects.Blocks > 0: // counting the affected samples can read the object store
		db.wg.Go(func() { db.upkeepAtStart(ctx) })
	default:
		db.upkeepAtStart(ctx)
	}
}

// examinePolicy calls updatePolicy without deleting anything.
func (db *DB) examinePolicy(ctx context.Context) error {
	db.proposing.Lock()
	defer db.proposing.Unlock()
	now, err := db.upkeepTime(ctx)
	if err != nil {
		return db.fail(err)
	}
	_, _, err = db.updatePolicy(ctx, now)
	return err
}

// upkeepAtStart updates the policy of a standalone engine. It also runs upkeep if the retention rules have
// changed, or if the cutoff rejects samples that the policy keeps.
func (db *DB) upkeepAtStart(ctx context.Context) {
	err := db.examinePolicy(ctx)
	oldest := db.policy().exact(db.opts.Clock.Now().Add(cutMargin))
	if st := db.Stats(); err != nil || st.RulesPending || slices.ContainsFunc(oldest, func(c shard.Cutoff) bool { return st.Cut > c.T }) {
		db.tryUpkeep(ctx)
	}
}
