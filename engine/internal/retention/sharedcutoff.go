package retention

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// SizeCutoffKey is the record of the latest cutoff that the size limit required on any node. It is a sharedCutoff in JSON.
//
// The limit applies per node, but a node deletes only from the shards that it leads. The other leaders follow the
// record, because an aggregation over a period that only some shards still have would be wrong.
const SizeCutoffKey = GracePrefix + "size-cutoff"

// sharedCutoffLifetime gives every leader time to apply the record. Afterwards, cutoffs can be lowered again.
const sharedCutoffLifetime = time.Hour

type sharedCutoff struct {
	Limit  int64 `json:"limit"`  // the value of retention-bytes that required the cutoff
	Cutoff int64 `json:"cutoff"` // Unix milliseconds, like Since
	Since  int64 `json:"since"`
}

// appliesTo reports whether the cutoff is in effect for a limit at the cluster's time now.
func (c sharedCutoff) appliesTo(limit int64, now time.Time) bool {
	age := now.Sub(time.UnixMilli(c.Since))
	return limit > 0 && c.Limit == limit && age.Abs() < sharedCutoffLifetime && c.Cutoff <= now.UnixMilli()
}

// agreeOnSizeCutoff returns the cutoff that all leaders apply for a size limit, given the one that this node requires.
// It first records that one if it would delete more from a shard that this node leads.
func (m *Manager) agreeOnSizeCutoff(ctx context.Context, limit, required int64) int64 {
	if m.env.Peers() == nil {
		return required
	}
	now := m.env.Ages.Latest()
	record := m.env.Records.Record(SizeCutoffKey)
	agreed := int64(math.MinInt64)
	var shared sharedCutoff
	if json.Unmarshal(record.Value, &shared) == nil && shared.appliesTo(limit, now) {
		agreed = shared.Cutoff
	}
	keepsOlder := func(s *shard.Shard) bool { return m.env.Leads(s.ID()) && s.Stats().Cut < required }
	if required <= agreed || !slices.ContainsFunc(m.env.Shards.All(), keepsOlder) {
		return agreed
	}
	err := m.recordSizeCutoff(ctx, sharedCutoff{Limit: limit, Cutoff: required, Since: now.UnixMilli()}, record.Rev)
	if err != nil {
		m.warnUnlessConflict(ctx, "failed to record the cutoff for retention-bytes; it deletes no more samples until this succeeds", err)
		return agreed
	}
	return required
}

func (m *Manager) recordSizeCutoff(ctx context.Context, c sharedCutoff, rev uint64) error {
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return m.env.ChangeUrgently(ctx, &model.RecordChange{
		Guards:  []model.Guard{{Key: SizeCutoffKey, Rev: rev}},
		Changes: []model.Change{{Key: SizeCutoffKey, Value: data}},
	})
}
