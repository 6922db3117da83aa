package retention

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// SizeCutoffKey is the record of the latest cutoff that the size limit required on any node. It is a sharedCutoff in JSON.
//
// The limit applies per node, but only the leader of a shard can delete from it. All leaders follow the record, because
// an aggregation over a period that only some shards still have would be wrong.
const SizeCutoffKey = "retention/size-cutoff"

var sizeCutoffTable = recordtable.JSON[*sharedCutoff](SizeCutoffKey)

// minSharedCutoffAge gives every leader time to apply the record before it is removed.
const minSharedCutoffAge = time.Hour

type sharedCutoff struct {
	// PolicyRev is the revision of the policy that required the cutoff. Under any later policy, older samples may have
	// been accepted again, so the cutoff no longer applies.
	PolicyRev uint64 `json:"policyRev"`
	Cutoff    int64  `json:"cutoff"` // Unix milliseconds, like Since
	Since     int64  `json:"since"`
}

// sharedCutoff returns the record, or nil if there is none, and its revision.
func (m *Manager) sharedCutoff() (shared *sharedCutoff, rev uint64) {
	record := m.env.Records.Record(SizeCutoffKey)
	if len(record.Value) == 0 || json.Unmarshal(record.Value, &shared) != nil {
		return nil, record.Rev
	}
	return shared, record.Rev
}

// withdrawSizeCutoff removes the record while the size limit is suspended. Older samples can be accepted again then.
func (m *Manager) withdrawSizeCutoff(ctx context.Context) {
	if shared, rev := m.sharedCutoff(); shared != nil {
		m.replaceSizeCutoff(ctx, rev, nil)
	}
}

// agreeOnSizeCutoff returns the cutoff that all leaders apply for a size limit, given the one that this node requires.
// It records that one if it is later, and removes the record when no node is near the limit any more.
func (m *Manager) agreeOnSizeCutoff(ctx context.Context, limit, required int64) int64 {
	if limit <= 0 || !m.env.Replicated {
		return required
	}
	now := m.env.Ages.Latest()
	shared, rev := m.sharedCutoff()
	inEffect := shared != nil && shared.PolicyRev == m.established.policyRev
	agreed := int64(math.MinInt64)
	if inEffect && shared.Cutoff <= now.UnixMilli() { // A later cutoff would reject current writes.
		agreed = shared.Cutoff
	}

	keepsOlder := func(s *shard.Shard) bool { return m.env.Holds(s.ID()) && s.Stats().Cut < required }
	switch {
	case required > agreed && slices.ContainsFunc(m.env.Shards.All(), keepsOlder):
		next := &sharedCutoff{PolicyRev: m.established.policyRev, Cutoff: required, Since: now.UnixMilli()}
		if m.replaceSizeCutoff(ctx, rev, next) {
			return required
		}
	case inEffect && !m.nearLimit(limit) && now.Sub(time.UnixMilli(shared.Since)).Abs() >= minSharedCutoffAge:
		if m.replaceSizeCutoff(ctx, rev, nil) {
			return math.MinInt64
		}
	}
	return agreed
}

// replaceSizeCutoff changes a revision of the record, or removes it if next is nil. It reports whether that succeeded.
func (m *Manager) replaceSizeCutoff(ctx context.Context, rev uint64, next *sharedCutoff) bool {
	change := model.Change{Key: SizeCutoffKey, Delete: true}
	var err error
	if next != nil {
		change, err = sizeCutoffTable.Put(SizeCutoffKey, next)
	}
	if err == nil {
		guards := []model.Guard{{Key: SizeCutoffKey, Rev: rev}, {Key: PolicyKey, Rev: m.established.policyRev}}
		err = m.env.ChangeUrgently(ctx, &model.RecordChange{Guards: guards, Changes: []model.Change{change}})
	}
	if err != nil {
		m.warnUnlessConflict(ctx, "failed to record the cutoff for retention-bytes; it does not move until this succeeds", err)
	}
	return err == nil
}

// nearLimit reports whether this node or another reachable member uses more than 90% of a size limit.
func (m *Manager) nearLimit(limit int64) bool {
	return limit > 0 && max(m.RetainedBytes(), m.established.largestPeerBytes) > limit-limit/10
}
