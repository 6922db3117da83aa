package standby

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// checkpointInterval is the minimum time between two checkpoints. A rollback by three of them is always detected.
const checkpointInterval = 5 * time.Second

// checkpoint is a counter that a side increases only when that of its peer has reached it. The two therefore differ by
// one at most, unless a store has returned to an earlier state.
type checkpoint struct {
	Number uint64 `json:"number"`
	At     int64  `json:"at"` // in Unix milliseconds

	rev uint64 // of the record; 0 if there is none
}

// isMutualPeer reports whether another side's checkpoint refers to this store, and the reverse.
func (v *view) isMutualPeer(other *report) bool {
	return v.isPairedWith(other.identity) && other.isPairedWith(v.identity)
}

// isBehind reports whether the peer has seen a later state of this side than the view.
func (v *view) isBehind(other *report) bool {
	return v.isMutualPeer(other) && other.Checkpoint > v.checkpoint.Number+1
}

// detectRollback sets RolledBack if a report proves that. It must precede a demotion, which releases the backlog.
func (s *Service) detectRollback(ctx context.Context, other *report) error {
	if v := s.view.Load(); v.RolledBack || !v.isBehind(other) {
		return nil
	}
	if err := s.syncRole(ctx); err != nil { // Only this node's replica may be behind.
		return err
	}
	return s.retry(ctx, func(v *view) error {
		if !v.isBehind(other) {
			return nil
		}
		return s.save(ctx, v, v.rolledBack(), model.RecordChange{})
	})
}

// advanceCheckpoint increases the checkpoint if that is due. Any node does so, after a request or a response, because
// samples also flow over a link that works in one direction.
func (s *Service) advanceCheckpoint(ctx context.Context, other *report) {
	v := s.view.Load()
	now := s.o.Node.Now()
	isDue := now.Sub(time.UnixMilli(v.checkpoint.At)).Abs() >= checkpointInterval
	isConfirmed := v.isMutualPeer(other) && other.Checkpoint >= v.checkpoint.Number
	if !isDue || !isConfirmed || v.isBehind(other) {
		return
	}
	key := checkpointPrefix + v.Peer
	next := checkpoint{Number: v.checkpoint.Number + 1, At: now.UnixMilli()}
	change := model.RecordChange{Guards: []model.Guard{{Key: key, Rev: v.checkpoint.rev}}, Changes: []model.Change{put(key, next)}}
	_ = s.o.DB.ChangeRecords(ctx, &change) // The next report repeats this.
	s.refresh()
}
