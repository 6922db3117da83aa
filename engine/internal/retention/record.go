package retention

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// The policy is a storedPolicy in JSON. Long rules exceed the size of a record, so it is split over
// numbered records. They are not below "retention/", which older versions and a restore remove.
const (
	PolicyPrefix = "retention-policy/"
	PolicyKey    = PolicyPrefix + "00"
)

var policyTable = recordtable.Raw[[]byte](PolicyPrefix)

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

func encodePolicy(p *Policy) ([]byte, error) {
	stored := storedPolicy{Retention: p.fallback, Bytes: p.bytes}
	for _, r := range p.rules {
		stored.Rules = append(stored.Rules, storedRule{r.Matchers, r.Keep, r.DownsampleAfter})
	}
	return json.Marshal(&stored)
}

// decodePolicy returns nil unless data is a complete and valid policy.
func decodePolicy(data []byte) *Policy {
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

// policyRecord is the decoded policy. It is immutable.
type policyRecord struct {
	first  model.Record
	parts  int
	exists bool
	policy *Policy // keeps everything unless the record exists
}

// recordedPolicy returns the policy in this node's records. In a cluster, it may be outdated.
func (m *Manager) recordedPolicy() *policyRecord {
	first := m.env.Records.Record(PolicyKey)
	if r := m.cache.Load(); r != nil && r.first.Rev == first.Rev && bytes.Equal(r.first.Value, first.Value) {
		return r
	}
	r, data := &policyRecord{}, []byte(nil)
	for _, part := range m.env.Records.Records(PolicyPrefix) {
		if r.parts, data = r.parts+1, append(data, part.Value...); part.Key == PolicyKey {
			r.first = part
		}
	}
	if r.policy = decodePolicy(data); r.policy != nil {
		r.exists = true
	} else {
		r.policy = newPolicy(noLimit, nil, noLimit)
	}
	m.cache.Store(r)
	return r
}

// Policy returns the recorded policy.
func (m *Manager) Policy() *Policy { return m.recordedPolicy().policy }

// firstPolicy returns the policy of a store without a record, or nil if another member must provide it.
func (m *Manager) firstPolicy(peers map[string]*Report, now time.Time) *Policy {
	// Samples of any age are accepted until a policy is recorded, and the default must not delete them.
	own, defaultCutoff := m.Settings(), now.Add(-Default).UnixMilli()
	established := own.Retention == 0 && slices.ContainsFunc(m.env.Shards.All(), func(s *shard.Shard) bool { return s.OldestSample() < defaultCutoff })
	for _, r := range peers {
		established = established || r != nil && !r.New
	}
	if established {
		m.updateReport(func(r *Report) { r.New = false })
	}
	if m.Report().New {
		switch a := compareSettings(defaultPolicy(), own, peers); {
		case len(a.unreachable) > 0:
			text := fmt.Sprintf("No retention policy is recorded yet, so no samples expire and retention-bytes does not apply. "+
				"Start or remove these nodes, whose settings are unknown: %s.", strings.Join(a.unreachable, ", "))
			m.publishWarnings(Warnings{Blocked: []string{text}})
			return nil
		case a.agreed() && m.setsMinutes(defaultPolicy(), a.wanted): // The default could delete imports that the rules keep.
			return defaultPolicy().with(Settings{Retention: -1, Bytes: a.wanted.bytes})
		case a.agreed():
			return a.wanted
		}
		return defaultPolicy()
	}
	var cutoffs []shard.Cutoffs
	downsampled := true
	for i, s := range m.env.Shards.All() {
		if m.env.Holds(i) {
			cutoffs = append(cutoffs, cutoffsOf(s))
			downsampled = downsampled && s.DownsamplingRules().Covers(m.overdueDownsampling(defaultPolicy().with(own), s, now))
		}
	}
	if len(cutoffs) == 0 {
		return nil
	}
	return inferPolicy(cutoffs, downsampled, own, now, m.env.Ages.Latest())
}

// updatePolicy brings the records up to date with the settings of the members. It returns the policy in effect, which
// is nil if none is recorded, and whether only its size limit applies because overdue samples await a confirmation.
func (m *Manager) updatePolicy(ctx context.Context, now time.Time) (_ *Policy, overdue bool, _ error) {
	peers, err := m.env.Peers().RetentionReports(ctx, false)
	if err == nil && !m.recordedPolicy().exists {
		peers, err = m.env.Peers().RetentionReports(ctx, true)
	}
	if err != nil {
		return nil, false, err
	}

	record := m.recordedPolicy()
	recorded := record.policy
	if !record.exists {
		recorded = m.firstPolicy(peers, now)
		if recorded == nil {
			return nil, false, nil
		}
	}
	recorded = m.followDisks(recorded, !record.exists, peers)

	in := &policyInput{agreement: compareSettings(recorded, m.Settings(), peers), peers: peers}
	in.change, in.behind = m.assessChange(ctx, &in.agreement, now)
	d := decidePolicy(in)
	if err := m.recordDecision(ctx, &d, record); err != nil {
		return nil, false, err
	}
	if err := m.updateSuspension(ctx, d.policy.bytes, peers); err != nil {
		return nil, false, err
	}
	m.establish(d.policy, peers)

	backlog := m.assessOverdue(ctx, d.policy, now)
	m.acceptsExpired.Store(backlog.large)
	m.updateReport(func(r *Report) {
		r.setSettings(m.Settings().id(), !d.reduces() || d.harmless == d.wanted.id)
		r.Harmless = d.harmless
		r.Share = in.change.share
		r.Overdue = backlog.large
		r.New = false
		r.Bytes = m.RetainedBytes()
		r.Starts = m.localStarts()
	})

	m.recordCutoffs(ctx, d.policy, peers)
	m.reportWithheld(&d, in.change, backlog)
	m.reportWarnings(&d)
	return d.policy, backlog.large, nil
}

// establish notes the revision of a policy that has been recorded, and the sizes that the other members have reported.
func (m *Manager) establish(p *Policy, peers map[string]*Report) {
	m.established = establishedPolicy{}
	// If another node has changed the policy meanwhile, revision 0 makes every change of the shared cutoff fail.
	if record := m.recordedPolicy(); record.policy.id == p.id {
		m.established.policyRev = record.first.Rev
	}
	for _, r := range peers {
		if r != nil {
			m.established.largestPeerBytes = max(m.established.largestPeerBytes, r.Bytes)
		}
	}
}

// policyChanges returns the changes that store a policy in place of one with oldParts records.
func policyChanges(p *Policy, oldParts int) (changes []model.Change, _ error) {
	data, err := encodePolicy(p)
	if err != nil {
		return nil, err
	}
	nextKey := func() string { return fmt.Sprintf("%s%02d", PolicyPrefix, len(changes)) }
	for part := range slices.Chunk(data, model.MaxRecordValue) {
		put, err := policyTable.Put(nextKey(), part)
		if err != nil {
			return nil, err
		}
		changes = append(changes, put)
	}
	for len(changes) < oldParts {
		changes = append(changes, model.Change{Key: nextKey(), Delete: true})
	}
	return changes, nil
}

// recordDecision changes the recorded policy if it differs from a decision.
func (m *Manager) recordDecision(ctx context.Context, d *policyDecision, old *policyRecord) error {
	if old.exists && d.policy.id == old.policy.id {
		return nil
	}
	if d.share == 0 {
		return m.recordPolicy(ctx, d.policy, old)
	}

	unconfirmed, err := unconfirmedTable.Put(unconfirmedKey, m.unconfirmedShare()+d.share)
	if err != nil {
		return err
	}
	return m.recordPolicy(ctx, d.policy, old, unconfirmed)
}

// recordPolicy replaces the policy and makes further changes atomically, in read-only mode too. It fails with
// model.ErrConflict if old is outdated.
func (m *Manager) recordPolicy(ctx context.Context, p *Policy, old *policyRecord, more ...model.Change) error {
	parts, err := policyChanges(p, old.parts)
	if err != nil {
		return err
	}

	change := &model.RecordChange{Guards: []model.Guard{{Key: PolicyKey, Rev: old.first.Rev}}, Changes: append(parts, more...)}
	if err := m.env.ChangeUrgently(ctx, change); err != nil {
		return err
	}
	m.env.Logger.Info("recorded the retention policy", "policy", p.String())
	return nil
}
