package standby

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// pollTimeout limits an exchange that has no data, and the change of the state that follows it.
const pollTimeout = 3 * time.Second

// unreachableAfter is the number of consecutive failed polls from which the peer counts as unreachable. Fewer are
// normal on a long link, or while a node behind a load balancer restarts.
const unreachableAfter = 5

// report is the state of one side, as the other receives it.
type report struct {
	identity
	Revision   uint64          `json:"revision"` // of the state record
	Checkpoint uint64          `json:"checkpoint,omitempty"`
	Sent       received        `json:"sent"`
	Settings   sharedSettings  `json:"sharedSettings,omitzero"`
	Retention  []retentionRule `json:"retention,omitempty"`
	// AcceptsLost is always set. Without it, release 0.8.0 does not send message.Lost.
	AcceptsLost bool `json:"acceptsLost,omitempty"`
	// CompleteUntil is received.Until of a standby. It is nil for other roles.
	CompleteUntil *int64 `json:"completeUntil,omitempty"`
	// ReachesPeer means that the store at this side's URL is its peer, and responds.
	ReachesPeer bool `json:"reachesPeer,omitempty"`
}

// check returns an error if this side cannot exchange data with the sender of a report.
func (r *report) check() error {
	if r.Version != formatVersion {
		return fmt.Errorf("version %d of the standby protocol is not supported; run the same release on both sides", r.Version)
	}
	if r.isOutdated() {
		return errOutdatedPeer
	}
	return nil
}

// isOutdated reports whether a report is known to come from a release before 0.8.0. Release 0.6.0 omits AcceptsLost, and
// a standby of release 0.7.0 omits CompleteUntil. In its other roles, release 0.7.0 sends the same reports as 0.8.0.
func (r *report) isOutdated() bool {
	return !r.AcceptsLost || r.Role == Standby && r.CompleteUntil == nil
}

// message is the body of a request to exchangePath.
type message struct {
	From report `json:"from"`
	// WantsSettings requests the values of report.Settings.
	WantsSettings bool `json:"wantsSettings,omitempty"`
	// Documents apply only if the receiver's state still has the Revision, so that a delayed message has no effect.
	Documents []model.Change `json:"documents,omitempty"`
	Revision  uint64         `json:"revision,omitempty"`
	Deletion  *deletion      `json:"deletion,omitempty"`
	// Lost has the periods in which a recovery has discarded samples of the sender.
	Lost []model.TimeRange `json:"lost,omitempty"`
}

func decodeMessage(body []byte) (*message, error) {
	var m message
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, err
	}
	for _, c := range m.Documents {
		if !recordtable.IsMirrored(c.Key) {
			return nil, fmt.Errorf("the record %.100q is not supported; run the same release on both sides", c.Key)
		}
	}
	if slices.ContainsFunc(m.Lost, func(r model.TimeRange) bool { return r.MinT > r.MaxT }) {
		return nil, errors.New("a period of lost samples ends before its start")
	}
	return &m, m.From.check()
}

// contact is the outcome of this node's requests to the peer. It is immutable.
type contact struct {
	peer report    // from the last response
	at   time.Time // of that response; zero if there was none
	err  error     // of the last request, or of recording its result

	settings sharedSettings // of the peer; without a digest if the values are outdated
	received received       // before that response, which can come from a store that has replaced the primary

	failures     int  // consecutive requests that have failed
	othersActive bool // another node of this side has already waited for the peer
}

func (c *contact) isUnreachable() bool { return c.failures >= unreachableAfter }

// isPeerOutdated reports whether the last response was rejected because of the peer's release. No samples are exchanged
// then, because deletions and documents are not. They stay pending in the sender's cursors.
func (c *contact) isPeerOutdated() bool { return errors.Is(c.err, errOutdatedPeer) }

// mayBeDown is isUnreachable, unless the settings of the pair are the cause.
func (c *contact) mayBeDown() bool {
	_, isSetup := errors.AsType[setupError](c.err)
	return c.isUnreachable() && !isSetup
}

func (s *Service) report() report {
	v := s.view.Load()
	progress := s.progress(v)
	sent := received{
		At:        s.o.Node.Now().UnixMilli(),
		Until:     progress.Until,
		Behind:    &progress.Behind,
		HasGaps:   len(progress.Gaps) > 0,
		Gaps:      progress.Gaps,
		Delivered: forward.ReadDelivered(s.o.DB),
	}

	last := s.contact.Load()
	var completeUntil *int64
	if v.role == Standby {
		completeUntil = new(latestReceived(v, last).Until)
	}

	return report{
		identity:      v.identity,
		Revision:      v.rev,
		Checkpoint:    v.checkpoint.Number,
		Sent:          sent,
		Settings:      sharedSettings{Digest: s.settings.Load().Digest},
		Retention:     retentionRulesOf(s.o.DB.Retention()),
		AcceptsLost:   true,
		CompleteUntil: completeUntil,
		ReachesPeer:   last.failures == 0 && v.isPairedWith(last.peer.identity),
	}
}

// poll exchanges the state with the peer.
func (s *Service) poll(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	previous := *s.contact.Load()
	next := previous
	peer, err := s.peer.send(limited, &message{From: s.report(), WantsSettings: previous.settings.Digest == ""})
	if err != nil {
		next.failures++
	} else {
		next = contact{peer: peer, at: time.Now(), settings: previous.settings.updatedBy(peer.Settings)}
		if v := s.view.Load(); v.role == Standby {
			next.received = latestReceived(v, &previous)
		}
		err = s.checkPairing(limited, &peer)
	}
	if err == nil {
		err = s.detectRollback(limited, &peer)
	}
	if err == nil {
		err = s.update(limited, func(own state) state { return own.afterResponse(peer.identity) })
	}
	if err != nil && previous.err == nil && ctx.Err() == nil {
		s.o.Logger.Warn("failed to exchange the state with the other side of the standby pair; retrying", "url", s.peer.url.String(), "err", err)
	}
	if next.at.IsZero() && s.Waiting() {
		next.othersActive = s.othersActive(ctx)
	}
	next.err = err
	s.contact.Store(&next)
	s.refresh()
	if err == nil {
		s.advanceCheckpoint(limited, &peer)
	}
}

// checkPairing returns an error if the data of this store prevents its first pairing.
func (s *Service) checkPairing(ctx context.Context, other *report) error {
	v := s.refresh()
	switch {
	case v.wouldReplacePeerOf(other.identity):
		return s.checkReplacement(ctx, v, other)
	case v.Role == Standby && v.Dialed == "": // Its cursors would skip its samples, so the peer would lack them even after a promotion.
		return s.checkEmpty(ctx)
	}
	return nil
}

// checkReplacement rejects a store with data in place of the peer of another side, which may have deleted that data.
func (s *Service) checkReplacement(ctx context.Context, v *view, other *report) error {
	if v.restoredTo == nil && !hasDocuments(s.o.DB.AllRecords()) {
		if err := s.checkEmpty(ctx); !errors.Is(err, errNotEmpty) {
			return err
		}
	}

	err := s.update(ctx, func(own state) state { return own.afterRejectedPairing(other, v.restoredTo) })
	return errors.Join(errReplacesPeer, err)
}

// checkEmpty returns errNotEmpty if this side has samples.
func (s *Service) checkEmpty(ctx context.Context) error {
	ctx, read := s.o.Budget.Hold(ctx, budget.Request{Client: "standby", What: "the samples of a new standby"})
	defer read.Close()
	all := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	return s.o.Reader.Scan(ctx, all, func(model.Series) error { return errNotEmpty })
}

// receive applies a message of another side.
func (s *Service) receive(ctx context.Context, m *message) error {
	limited, cancel := context.WithTimeout(ctx, pollTimeout/2)
	defer cancel()
	// The sender must learn the role of this side even if that cannot change its records. The next message repeats this.
	if s.detectRollback(limited, &m.From) == nil {
		_ = s.update(limited, func(own state) state { return own.afterMessage(m.From.identity) })
		s.advanceCheckpoint(limited, &m.From)
	}
	if m.Deletion == nil && len(m.Documents) == 0 && len(m.Lost) == 0 {
		return nil
	}
	if err := s.syncRole(ctx); err != nil {
		return err
	}
	v := s.view.Load()
	if err := v.accepts(m.From.identity); err != nil {
		return err
	}
	if len(m.Lost) > 0 {
		return forward.AddPeerGaps(ctx, s.cursors(), m.Lost)
	}
	if m.Deletion != nil {
		return s.applyDeletion(ctx, v, m.Deletion)
	}
	if m.Revision != v.rev {
		return model.ErrConflict
	}
	return s.applyDocuments(ctx, v, m.Documents)
}
