package standby

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// noteOmittedResults extends state.OmittedUntil to the end of the minute of a timestamp, unless that is 0.
func (s *Service) noteOmittedResults(ctx context.Context, t int64) error {
	if t == 0 {
		return nil
	}
	until := time.UnixMilli(t).Truncate(time.Minute).Add(time.Minute).UnixMilli() - 1
	return s.update(ctx, func(own state) state {
		own.OmittedUntil = max(own.OmittedUntil, until)
		return own
	})
}

// replaceOmittedResults gives the former primary, once it is the standby, the results of this side instead of those that
// were omitted from its backlog. A failback would otherwise return them. All steps can be repeated.
func (l *leader) replaceOmittedResults(ctx context.Context, peer report) error {
	v := l.refresh()
	if v.OmittedUntil == 0 || peer.Role != Standby || len(l.loadLosses().periods) > 0 || peer.Sent.HasGaps {
		return nil // With a gap, the peer can have the only copy of a sender's samples.
	}
	period := model.TimeRange{MinT: min(v.PromotedAt, v.OmittedUntil), MaxT: v.OmittedUntil}
	selectors, err := l.resultSelectors(ctx, period)
	if err != nil {
		return fmt.Errorf("select the results since the promotion: %w", err)
	}
	next := v.state
	var queued model.RecordChange
	for len(selectors) > 0 {
		n := 1
		for n < len(selectors) && engine.CheckDelete(selectors[:n+1], period.MinT, period.MaxT) == nil {
			n++
		}
		next.Deletions++
		d := newDeletion(&api.Deletion{Selectors: selectors[:n], MinT: period.MinT, MaxT: period.MaxT})
		d.Number = next.Deletions
		d.Finished = l.o.Node.Now().UnixMilli()
		d.PeerOnly = true
		queued.Changes = append(queued.Changes, put(d.key(), d))
		selectors = selectors[n:]
	}
	if err := l.save(ctx, v, next, queued); err != nil {
		return err
	}
	if err := forward.ResendToPeer(ctx, l.cursors(), []model.TimeRange{period}); err != nil {
		return fmt.Errorf("send the results since the promotion again: %w", err)
	}
	return l.update(ctx, func(own state) state {
		if own.OmittedUntil == period.MaxT {
			own.OmittedUntil = 0
		}
		return own
	})
}
