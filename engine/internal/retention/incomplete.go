package retention

import (
	"context"
	"encoding/json"
	"math"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// IncompleteKey is the record of a period that only some shards have kept. It is a history in JSON.
//
// Earlier versions apply the size limit only to the shards that the full node leads. The record is needed because the
// cutoffs are lowered again when there is more space.
const IncompleteKey = "retention-incomplete"

// cutoffSettleTime is how long the cutoffs must differ before that is recorded. Leaders raise and lower them one
// after another.
const cutoffSettleTime = 10 * time.Minute

// history describes the start of the data in a set of shards, in Unix milliseconds.
type history struct {
	Oldest int64 `json:"oldest"` // the oldest sample of any shard, or math.MaxInt64
	Cutoff int64 `json:"cutoff"` // the latest cutoff of any shard, or math.MinInt64
}

func emptyHistory() history { return history{Oldest: math.MaxInt64, Cutoff: math.MinInt64} }

func (h history) join(other history) history {
	return history{Oldest: min(h.Oldest, other.Oldest), Cutoff: max(h.Cutoff, other.Cutoff)}
}

// uneven reports whether a shard has samples before the cutoff of another one.
func (h history) uneven() bool { return h.Oldest < h.Cutoff }

type incompleteState struct {
	period      atomic.Pointer[history] // nil before the first maintenance run
	unevenSince time.Time               // zero while the cutoffs agree
}

// IncompletePeriod implements engine.DB.IncompletePeriod.
func (m *Manager) IncompletePeriod() (minT, maxT int64, ok bool) {
	period := m.incomplete.period.Load()
	if period == nil || !period.uneven() {
		return 0, 0, false
	}
	return period.Oldest, period.Cutoff - 1, true
}

// localHistory returns the history of this node's complete replicas.
func (m *Manager) localHistory() *history {
	h := emptyHistory()
	for i, s := range m.env.Shards.All() {
		if m.env.Holds(i) {
			h = h.join(history{Oldest: oldestSample(s), Cutoff: s.Stats().Cut})
		}
	}
	return &h
}

// clusterHistory joins the histories of all members. complete is false if one is unknown.
func (m *Manager) clusterHistory(peers map[string]*Report) (h history, complete bool) {
	h = *m.Report().History
	complete = true
	for _, r := range peers {
		if r == nil || r.History == nil {
			complete = false
			continue
		}
		h = h.join(*r.History)
	}
	return h, complete
}

// updateIncompletePeriod compares the cutoffs of all shards, and records a lasting difference until no shard has
// samples of that period.
func (m *Manager) updateIncompletePeriod(ctx context.Context, p *Policy, peers map[string]*Report) {
	now := m.env.Ages.Latest()
	current, complete := m.clusterHistory(peers)
	if longest := p.Longest(); longest > 0 { // The regular advance of the cutoff leaves only expired samples behind.
		current.Oldest = max(current.Oldest, now.Add(-longest).UnixMilli())
	}
	record := m.env.Records.Record(IncompleteKey)
	var recorded history
	if json.Unmarshal(record.Value, &recorded) != nil {
		recorded = emptyHistory()
	}

	period := recorded
	if complete && current.Oldest >= recorded.Cutoff {
		period = emptyHistory()
	}
	lasting := period
	state := &m.incomplete
	switch {
	case !current.uneven() || current.Cutoff > now.UnixMilli(): // A wrong clock has set it, and it will be lowered.
		state.unevenSince = time.Time{}
	case state.unevenSince.IsZero():
		state.unevenSince = now
		period = period.join(current)
	case now.Sub(state.unevenSince) < cutoffSettleTime:
		period = period.join(current)
	default:
		period = period.join(current)
		lasting = period
	}
	state.period.Store(&period)
	if lasting != recorded {
		m.recordIncompletePeriod(ctx, record.Rev, lasting)
	}
}

// recordIncompletePeriod replaces a revision of the record, or removes it if the period is empty.
func (m *Manager) recordIncompletePeriod(ctx context.Context, rev uint64, period history) {
	change := model.Change{Key: IncompleteKey, Delete: !period.uneven()}
	if period.uneven() {
		change.Value, _ = json.Marshal(period) // cannot fail for integers
	}
	err := m.env.ChangeUrgently(ctx, &model.RecordChange{Guards: []model.Guard{{Key: IncompleteKey, Rev: rev}}, Changes: []model.Change{change}})
	if err != nil {
		m.warnUnlessConflict(ctx, "failed to record the period that only some shards have kept", err)
	}
}
