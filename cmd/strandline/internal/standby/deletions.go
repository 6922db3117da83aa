package standby

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// deletionTimeout limits a deletion on a primary. After twice that time, its node is assumed to have crashed.
const deletionTimeout = 30 * time.Second

// maxMatchedDeletions is the length of the queue above which all samples wait, instead of being matched against it.
const maxMatchedDeletions = 128

// deletion is an entry of the queue for the standby. Times are in Unix milliseconds.
type deletion struct {
	Number    uint64      `json:"number"`
	Selectors [][]matcher `json:"selectors"`
	MinT      int64       `json:"minT"`
	MaxT      int64       `json:"maxT"`
	Finished  int64       `json:"finished,omitempty"` // 0 until the primary has applied it
	// PeerOnly means that the primary keeps the samples, and sends them again; see replaceOmittedResults.
	PeerOnly bool `json:"peerOnly,omitempty"`
}

type matcher struct {
	Type  labels.MatchType `json:"type"`
	Name  string           `json:"name"`
	Value string           `json:"value"`
}

func newDeletion(request *api.Deletion) *deletion {
	d := &deletion{MinT: request.MinT, MaxT: request.MaxT, Selectors: make([][]matcher, len(request.Selectors))}
	for i, selector := range request.Selectors {
		for _, m := range selector {
			d.Selectors[i] = append(d.Selectors[i], matcher{m.Type, m.Name, m.Value})
		}
	}
	return d
}

func decodeDeletion(r model.Record) (d deletion, _ error) {
	if err := json.Unmarshal(r.Value, &d); err != nil {
		return d, fmt.Errorf("record %q: %w", r.Key, err)
	}
	return d, nil
}

func (d *deletion) key() string { return fmt.Sprintf("%s%020d", deletionPrefix, d.Number) }

func (d *deletion) matchers() ([][]*labels.Matcher, error) {
	selectors := make([][]*labels.Matcher, len(d.Selectors))
	for i, selector := range d.Selectors {
		for _, m := range selector {
			if m.Type < labels.MatchEqual || m.Type > labels.MatchNotRegexp {
				return nil, fmt.Errorf("%w: unknown matcher type %d", engine.ErrBadDelete, m.Type)
			}
			compiled, err := labels.NewMatcher(m.Type, m.Name, m.Value)
			if err != nil {
				return nil, err
			}
			selectors[i] = append(selectors[i], compiled)
		}
	}
	return selectors, nil
}

// queuePosition summarizes the queue of deletions.
type queuePosition struct {
	ended, sent uint64 // see forward.Role.Deletions
	since       int64  // the time up to which the queue leaves the data of the peer complete, or 0
}

// positionOf returns the position of a queue, given the last number that was assigned. It examines only the start of a long queue.
func positionOf(queue []model.Record, last uint64) queuePosition {
	p := queuePosition{ended: last, sent: last}
	for i, r := range queue {
		d, err := decodeDeletion(r)
		if err != nil {
			return queuePosition{} // QueuedDeletions reports the error.
		}
		if i == 0 {
			p.sent = d.Number - 1
			p.since = d.Finished
		}
		if d.PeerOnly { // The peer lacks these samples until they are sent again.
			p.since = min(p.since, d.MinT)
		}
		if d.Finished == 0 || i == maxMatchedDeletions {
			p.ended = d.Number - 1
			break
		}
	}
	return p
}

// QueuedDeletions is forward.Options.QueuedDeletions.
func (s *Service) QueuedDeletions() ([]api.Deletion, error) {
	all, _, err := decodeQueue(s.view.Load().deletions)
	return all, err
}

// decodeQueue returns all queued deletions, and the finished ones without the times after each of them.
func decodeQueue(queue []model.Record) (all, finished []api.Deletion, _ error) {
	for _, r := range queue {
		d, err := decodeDeletion(r)
		if err != nil {
			return nil, nil, err
		}
		selectors, err := d.matchers()
		if err != nil {
			return nil, nil, err
		}
		all = append(all, api.Deletion{Selectors: selectors, MinT: d.MinT, MaxT: d.MaxT})
		if d.Finished != 0 {
			finished = append(finished, api.Deletion{Selectors: selectors, MinT: d.MinT, MaxT: min(d.MaxT, d.Finished)})
		}
	}
	return all, finished, nil
}

// Delete calls apply, which deletes samples on this side, and queues the same deletion for the standby. It does not wait
// for the standby.
func (s *Service) Delete(ctx context.Context, request *api.Deletion, apply func(context.Context, *api.Deletion) error) error {
	if err := s.CheckWrite(); err != nil {
		return err
	}
	isInvalid := engine.CheckDelete(request.Selectors, request.MinT, request.MaxT) != nil
	if s.view.Load().Peer == "" || isInvalid {
		return apply(ctx, request)
	}
	// The setting can be missing on one node or for a while. The standby counts as removed when its cursors have expired.
	if s.peer == nil && !forward.HasPeerCursors(s.o.DB) {
		if err := s.noteUnqueuedDeletion(ctx); err != nil && !errors.Is(err, model.ErrReadOnly) {
			return err
		}
		return apply(ctx, request)
	}
	// Matching samples wait until the outcome is recorded, so the client must not be able to interrupt this.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deletionTimeout)
	defer cancel()
	d := newDeletion(request)
	guard, err := s.beginDeletion(ctx, d)
	if err != nil && !errors.Is(err, model.ErrReadOnly) { // A deletion can be the remedy for a full disk.
		return err
	}
	if err := apply(ctx, request); err != nil {
		_ = s.removeDeletion(ctx, guard) // Otherwise, the leader removes it.
		return fmt.Errorf("%w; the standby keeps the samples, so repeat the deletion even if queries no longer return them", err)
	}
	if err == nil {
		d.Finished = s.o.Node.Now().UnixMilli()
		err = s.o.DB.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{guard}, Changes: []model.Change{put(guard.Key, d)}})
	}
	if err != nil {
		return unavailableError(fmt.Sprintf("the samples were deleted, but possibly not on the standby; repeat the deletion later: %v", err))
	}
	return nil
}

// noteUnqueuedDeletion makes both sides report a problem if a removed standby returns. A queue for it would grow forever.
func (s *Service) noteUnqueuedDeletion(ctx context.Context) error {
	return s.update(ctx, func(own state) state {
		own.PeerLacksDeletions = true
		return own
	})
}

// beginDeletion numbers a deletion, adds it to the queue, and returns the guard for its record.
func (s *Service) beginDeletion(ctx context.Context, d *deletion) (model.Guard, error) {
	err := s.retry(ctx, func(v *view) error {
		if v.role != Primary {
			return ErrStandby
		}
		next := v.state
		next.Deletions++
		d.Number = next.Deletions
		return s.save(ctx, v, next, model.RecordChange{Changes: []model.Change{put(d.key(), d)}})
	})
	if err != nil {
		return model.Guard{}, err
	}
	records := s.o.DB.Records(d.key())
	if len(records) == 0 { // A demotion has discarded it.
		return model.Guard{}, ErrStandby
	}
	return model.Guard{Key: d.key(), Rev: records[0].Rev}, nil
}

func (s *Service) removeDeletion(ctx context.Context, guard model.Guard) error {
	return s.o.DB.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{guard}, Changes: []model.Change{{Key: guard.Key, Delete: true}}})
}

// sendDeletions sends the queue in order. Each deletion waits for the samples that were written before it and are in flight.
func (l *leader) sendDeletions(ctx context.Context, v *view) error {
	for _, r := range v.deletions {
		d, err := decodeDeletion(r)
		switch {
		case err != nil:
			return err
		case d.Finished == 0 && l.lastDeletion.elapsed(d.Number) < 2*deletionTimeout:
			return nil
		case d.Finished == 0: // Its client has received no confirmation.
			l.o.Logger.Warn("a deletion was interrupted, and is not sent to the standby; repeat it", "deletion", string(r.Value))
		case l.progress(v).Deletions < d.Number:
			return nil
		default:
			if _, err := l.peer.send(ctx, &message{From: l.report(), Deletion: &d}); err != nil {
				return fmt.Errorf("send a deletion: %w", err)
			}
		}
		if err := l.removeDeletion(ctx, model.Guard{Key: r.Key, Rev: r.Rev}); err != nil {
			return err
		}
	}
	return nil
}

// applyDeletion applies a deletion of the primary, unless that has been done before.
func (s *Service) applyDeletion(ctx context.Context, v *view, d *deletion) error {
	if v.Role != Standby {
		return errWrongRole
	}
	selectors, err := d.matchers()
	if err != nil || d.Number <= v.PeerDeletions {
		return err
	}
	err = s.o.DB.Delete(ctx, selectors, d.MinT, d.MaxT)
	if errors.Is(err, engine.ErrDeletes) { // The primary retries the message.
		return errors.Join(err, s.o.DB.Purge(ctx, nil))
	}
	if err != nil {
		return err
	}
	return s.update(ctx, func(own state) state {
		own.PeerDeletions = max(own.PeerDeletions, d.Number)
		return own
	})
}

// discardDeletions empties the queue of a demoted side. The new primary may have stored matching samples since then.
func (l *leader) discardDeletions(ctx context.Context, v *view) error {
	var removal model.RecordChange
	discarded := 0
	for _, r := range v.deletions {
		removal.Changes = append(removal.Changes, model.Change{Key: r.Key, Delete: true})
		if d, err := decodeDeletion(r); err == nil && d.PeerOnly {
			continue
		}
		discarded++
		l.o.Logger.Warn("a deletion did not reach the standby before its promotion; repeat it there", "deletion", string(r.Value))
	}
	next := v.state
	if discarded > 0 {
		next.Discarded = fmt.Sprintf("%d deletions that had not reached the other side, which the server log lists; repeat them on the primary", discarded)
		next.DiscardedAt = l.o.Node.Now().UnixMilli()
	}
	return l.save(ctx, v, next, removal)
}
