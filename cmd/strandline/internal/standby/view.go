package standby

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// DESIGN.md describes the records. Backups omit them, so a restored store has no role and no peer.
const (
	viewPrefix       = engine.TailRecordPrefix + "standby/"
	stateKey         = viewPrefix + "state"
	receivedKey      = viewPrefix + "received"
	deletionPrefix   = viewPrefix + "deletions/"
	checkpointPrefix = viewPrefix + "checkpoints/"
)

// viewTable has values of several types; see loadView.
var viewTable = recordtable.JSON[any](viewPrefix)

const (
	// startPatience is how long a primary that has started postpones its work for a peer that does not respond.
	startPatience = 10 * time.Second
	// pairingPatience replaces it if a promoted side responds, but is not paired with this store yet.
	pairingPatience = time.Minute
)

// view is what this node knows about its side. It is immutable.
type view struct {
	state
	rev        uint64         // of the state record; 0 if there is none
	err        error          // why that record cannot be decoded
	deletions  []model.Record // that the peer has not applied, oldest first
	queue      queuePosition
	received   received
	checkpoint checkpoint // for the current peer
	restoredTo *int64     // see loadRestorePoint

	role      Role // also reflects a change that could not be recorded yet
	isWaiting bool // for the first response of the peer
}

// received is the progress that the primary has last reported, in its Unix milliseconds.
type received struct {
	At      int64  `json:"at"`
	Until   int64  `json:"until"`            // see forward.PeerProgress
	Behind  *int64 `json:"behind,omitempty"` // likewise; nil in a record that release 0.6.0 has stored
	HasGaps bool   `json:"hasGaps,omitempty"`
	// Gaps are the periods of HasGaps. A record that release 0.6.0 has stored lacks them.
	Gaps []model.TimeRange `json:"gaps,omitempty"`

	Delivered forward.Delivered `json:"delivered,omitempty"`
}

// lag returns the duration of the writes that the primary is known to have accepted, and the standby lacks.
func (r received) lag() time.Duration {
	if r.Behind == nil {
		return time.Duration(r.At-r.Until) * time.Millisecond
	}
	return time.Duration(*r.Behind) * time.Millisecond
}

func (v *view) isActive() bool { return v.role == Primary && !v.isWaiting }

// forwarding returns what the cursors must do.
func (v *view) forwarding() forward.Role {
	return forward.Role{
		Passive:       v.Role == Standby || v.Sealed,
		Demotions:     v.Demotions,
		Peer:          v.Peer,
		HoldsPeer:     v.Peer == "" || v.RolledBack || len(v.deletions) > maxMatchedDeletions,
		Deletions:     v.queue.ended,
		SentDeletions: v.queue.sent,
	}
}

// loadView decodes the records with viewPrefix. initial is the role of a store that has not recorded one.
func loadView(records []model.Record, initial Role) *view {
	v := &view{state: state{identity: identity{Version: formatVersion, Role: initial}}}
	for _, r := range records {
		switch {
		case r.Key == stateKey:
			v.rev = r.Rev
			if json.Unmarshal(r.Value, &v.state) != nil || v.Version != formatVersion {
				v.state = state{identity: identity{Version: formatVersion, Role: Standby}}
				v.err = errBadState
			}
		case r.Key == receivedKey:
			_ = json.Unmarshal(r.Value, &v.received) // The zero value means that it is unknown.
		case strings.HasPrefix(r.Key, deletionPrefix):
			v.deletions = append(v.deletions, r)
		}
	}
	for _, r := range records {
		if r.Key == checkpointPrefix+v.Peer {
			_ = json.Unmarshal(r.Value, &v.checkpoint) // A corrupt record counts as a rollback.
			v.checkpoint.rev = r.Rev
		}
	}
	v.queue = positionOf(v.deletions, v.Deletions)
	return v
}

// refresh replaces the view, and announces a change of the role.
func (s *Service) refresh() *view {
	s.mu.Lock()
	defer s.mu.Unlock()
	initial := Primary
	if s.o.Settings.Of != "" {
		initial = Standby
	}
	v := loadView(s.o.DB.Records(viewPrefix), initial)
	v.restoredTo = loadRestorePoint(s.o.DB)

	previous := s.view.Load()
	last := s.contact.Load()
	v.role = v.afterMessage(last.peer.identity).Role
	if v.restoredTo != nil { // A restored cluster can accept writes before it has recorded its role.
		v.role = v.afterMessage(last.peer.identity).afterRejectedPairing(&last.peer, v.restoredTo).Role
	}
	mayWait := s.peer != nil && v.role == Primary && (previous == nil || previous.isWaiting)
	v.isWaiting = mayWait && time.Since(s.started) < patience(v, last)
	if previous != nil {
		s.reportChange(previous, v)
	} else if v.role != Primary {
		s.o.Logger.Info("this server is a standby, so it does not scrape, evaluate rules or accept writes", "role", v.role)
	}
	s.view.Store(v)
	if previous != nil && (previous.isActive() != v.isActive() || previous.role != v.role) {
		for _, changed := range s.mu.watchers {
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	}
	return v
}

// patience returns how long after its start a primary postpones its work.
func patience(v *view, last *contact) time.Duration {
	switch {
	case last.othersActive: // In a rolling restart, waiting would delay the work that they hand over.
		return 0
	case last.at.IsZero():
		return startPatience
	case last.peer.outranks(v.identity):
		return pairingPatience
	}
	return 0
}

func (s *Service) reportChange(previous, v *view) {
	if v.Peer != previous.Peer {
		s.o.Logger.Info("paired with the other side of the standby pair", "role", v.role, "peer", v.Peer)
	}
	if v.RolledBack && !previous.RolledBack {
		s.o.Logger.Error("this side of the standby pair" + rollbackProblem + "; run `strandline standby`")
	}
	if v.role != previous.role {
		s.o.Logger.Warn("the standby role has changed", "from", previous.role, "to", v.role)
	}
	if v.role == Primary && previous.role != Primary && v.received.Until != 0 {
		s.o.Promoted(time.UnixMilli(v.received.Until))
	}
}

// save stores the next state together with other changes, unless the state has changed since a view.
func (s *Service) save(ctx context.Context, v *view, next state, others model.RecordChange) error {
	if v.err != nil {
		return v.err
	}
	if next.ID == "" {
		next.ID = rand.Text()
	}
	if next.Peer != v.Peer { // Only the previous peer could have had the lost samples.
		others.Changes = append(others.Changes, s.loadLosses().removal.Changes...)
	}
	others.Guards = append(others.Guards, model.Guard{Key: stateKey, Rev: v.rev})
	others.Changes = append(others.Changes, put(stateKey, next))
	defer s.refresh()
	return s.o.DB.ChangeRecords(ctx, &others)
}

// retry calls attempt with the latest view until it ends without a conflict.
func (s *Service) retry(ctx context.Context, attempt func(*view) error) error {
	return recordtable.Retry(ctx, func() error { return attempt(s.refresh()) })
}

// update applies a function to the state, and saves the result if it differs or is the first.
func (s *Service) update(ctx context.Context, change func(state) state) error {
	return s.retry(ctx, func(v *view) error {
		next := change(v.state)
		if next == v.state && v.rev != 0 {
			return nil
		}
		return s.save(ctx, v, next, model.RecordChange{})
	})
}

// put returns the change that stores a value in viewTable. The value must have only numbers and strings.
func put(key string, value any) model.Change {
	change, _ := viewTable.Put(key, value)
	return change
}
