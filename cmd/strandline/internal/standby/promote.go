package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// maxPromotedLag is the lag from which a promotion must be forced.
const maxPromotedLag = time.Minute

// Promote makes this side the primary. It does not need the other side. Unless force is set, it fails if this side was
// far behind when the primary last responded, or has diverged from it. With force, it also makes a restored primary the
// side to keep, so that the other side does not stop it later.
func (s *Service) Promote(ctx context.Context, force bool) (*Status, error) {
	if err := s.syncRole(ctx); err != nil {
		return nil, err
	}
	if s.peer != nil {
		s.poll(ctx)
	}
	var completeUntil *time.Time
	err := s.retry(ctx, func(v *view) error {
		last := s.contact.Load()
		other := last.peer.identity
		sharesRoles := v.isPairedWith(other) || areDiverged(v.identity, other)
		hasRival := sharesRoles && other.Role == Primary && other.Term >= v.Term
		decides := force && v.isUndecided()
		switch {
		case s.peer == nil && v.rev == 0:
			return &query.Error{Kind: query.BadData, Err: errNotConfigured}
		case v.role == Primary && !hasRival && !decides:
			return nil
		case v.hasDiverged() && !force:
			text := "this side" + v.divergenceCause() + "; run `strandline standby` for the remedy, or use --force to keep this side instead of the other"
			return &query.Error{Kind: query.Conflict, Err: errors.New(text)}
		}

		if err := checkPromotion(v.role, latestReceived(v, last)); err != nil && !force {
			return &query.Error{Kind: query.Conflict, Err: fmt.Errorf("%w; wait until `strandline standby` shows a small lag, or use --force if the primary is lost", err)}
		}
		if until := latestReceived(v, last).Until; until != 0 && v.role == Standby && !v.RolledBack {
			completeUntil = new(time.UnixMilli(until).UTC())
		}

		next := v.afterMessage(other)
		if sharesRoles {
			next.Term = max(next.Term, other.Term)
		}
		next = next.promoted()
		next.PromotedAt = s.o.Node.Now().UnixMilli()
		next.OmittedUntil = 0
		return s.save(ctx, v, next, model.RecordChange{})
	})
	if err != nil {
		return nil, err
	}
	if s.peer != nil && s.contact.Load().err == nil {
		s.poll(ctx) // demotes the other side
	}
	status := s.Status()
	status.CompleteUntil = completeUntil
	return status, nil
}

func checkPromotion(role Role, r received) error {
	switch {
	case role == Primary:
		return nil
	case role == Demoted:
		return errors.New("this side has not received the samples since the last promotion yet")
	case r.Until == 0:
		return errors.New("this side has not received the history of its primary yet")
	case r.lag() > maxPromotedLag:
		return fmt.Errorf("the data of this side is complete only until %s, and its primary has accepted writes for %v after that",
			time.UnixMilli(r.Until).UTC().Format(time.RFC3339), r.lag().Round(time.Second))
	}
	return nil
}

// latestReceived returns the last progress that the primary has reported to this node or to the leader.
func latestReceived(v *view, last *contact) received {
	latest := v.received
	if last.received.At > latest.At {
		latest = last.received
	}
	if v.isPairedWith(last.peer.identity) && last.peer.Role == Primary && last.peer.Sent.At > latest.At {
		return last.peer.Sent
	}
	return latest
}
