package forward

import (
	"context"
	"errors"
	"time"
)

// errRoleUnconfirmed means that a step must be repeated, because the Role has changed or may be outdated.
var errRoleUnconfirmed = errors.New("the role of this server could not be confirmed")

// Role is the state of this side of a standby pair. The zero value is that of a server without one.
type Role struct {
	// Passive means that new samples come from the peer, which also forwards them. Only earlier samples are sent.
	Passive bool
	// Demotions is the number of times that Passive has become true.
	Demotions uint64

	// Peer identifies the store of the other side. When it changes, the peer gets all stored samples.
	Peer string
	// HoldsPeer suspends the sending to the peer.
	HoldsPeer bool
	// Deletions must increase before each deletion, and HoldsPeer must then be true until the peer has applied it.
	Deletions uint64
}

// skips reports whether the entries above the index of a cursor need not be sent.
func (r Role) skips(c cursor) bool { return r.Passive && r.Demotions == c.Demotions }

// passiveStep moves the cursor to the end of the log, and sends a part of the backlog from before the demotion.
func (w *worker) passiveStep(ctx context.Context, role Role) (pause time.Duration, _ error) {
	w.isOutdated = true
	c, _ := w.progress()
	if !role.skips(c) && w.d.o.SyncShards(ctx) != nil {
		return 0, errRoleUnconfirmed
	}
	now := w.d.o.Now().UnixMilli()
	index, written, err := w.tail.Written(c.Index)
	if err != nil {
		return 0, err
	}
	// A promotion precedes the first write of a client, so the role must be confirmed after the index has been read.
	if w.d.o.Sync(ctx) != nil || w.d.o.Role() != role {
		return 0, errRoleUnconfirmed
	}
	if role.skips(c) {
		written = nil
	}
	w.indexTime = now
	c = c.extend(index, written).updateSince(now)
	c.Demotions = role.Demotions
	if len(c.Pending) > 0 {
		w.advance(c, false)
		return 0, w.sendPending(ctx, c)
	}
	c.Cutoffs = w.tail.Cutoffs()
	c.RepeatsUntil = now + w.d.o.ticks(takeoverTicks).Milliseconds() // as after the crash of another owner
	w.advance(c, true)
	return w.d.sendInterval, nil
}
