package alerts

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// heartbeatKey is the record with the last time at which a node was evaluating subscriptions. Stored rules
	// derive their downtime from ALERTS_FOR_STATE, but subscriptions write no series.
	heartbeatKey      = "alerts/heartbeat"
	heartbeatInterval = 30 * time.Second
)

// writeHeartbeats updates the heartbeat while this node evaluates subscriptions.
func (s *Service) writeHeartbeats(ctx context.Context) {
	for clock.Sleep(ctx, s.o.Clock, heartbeatInterval) {
		s.writeHeartbeat(ctx)
	}
}

func (s *Service) writeHeartbeat(ctx context.Context) {
	s.mu.Lock()
	evaluating := len(s.mu.assigned) > 0
	s.mu.Unlock()
	if !evaluating {
		return
	}
	now := []byte(s.o.Clock.Now().UTC().Format(`"` + time.RFC3339 + `"`))
	err := s.o.Store.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{{Key: heartbeatKey, Value: now}}})
	if err != nil && ctx.Err() == nil {
		s.o.Logger.Debug("failed to store the heartbeat of alert subscriptions", "err", err)
	}
}

// stoppedAt returns when the evaluation of subscriptions stopped. It is zero if that is unknown, or was as recent as in a failover.
func (s *Service) stoppedAt() time.Time {
	rec, _ := one(s.o.Store, heartbeatKey)
	var last time.Time
	if err := last.UnmarshalJSON(rec.Value); err != nil || s.o.Clock.Now().Sub(last) < 2*heartbeatInterval {
		return time.Time{}
	}
	return last
}
