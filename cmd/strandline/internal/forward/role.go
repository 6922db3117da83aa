package forward

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// errRoleUnconfirmed means that a step must be repeated, because the Role has changed or may be outdated.
var errRoleUnconfirmed = errors.New("the role of this server could not be confirmed")

// Role is the state of this side of a standby pair. The zero value is that of a server without one.
type Role struct {
	// Passive means that new samples come from the peer, which also forwards them. Only earlier samples are sent.
	Passive bool
	// Demotions is the number of times that Passive has become true.
	Demotions uint64
	// AwaitsBacklog means that the former primary is reachable, and has not delivered all of its samples yet.
	AwaitsBacklog bool

	// Peer identifies the store of the other side. When it changes, the peer gets all stored samples.
	Peer string
	// HoldsPeer suspends the sending to the peer.
	HoldsPeer bool
	// Deletions is the number up to which all deletions have ended on this side, and SentDeletions the number up to
	// which they have left Options.QueuedDeletions.
	Deletions, SentDeletions uint64
}

// skips reports whether the entries above the index of a cursor need not be sent.
func (r Role) skips(c cursor) bool { return r.Passive && r.Demotions == c.Demotions }

// passiveStep moves the cursor to the end of the log, and sends a part of the backlog from before the demotion.
func (w *worker) passiveStep(ctx context.Context, role Role) (pause time.Duration, _ error) {
	w.isOutdated = true
	c, _ := w.progress()
	hasBacklog := !role.skips(c) || len(c.Pending) > 0
	if hasBacklog && w.d.o.syncShards(ctx) != nil { // The entries that this replica lacks would be skipped later.
		return 0, errRoleUnconfirmed
	}
	now := w.d.o.Node.Now().UnixMilli()
	index, written, err := w.tail.Written(c.Index)
	if err != nil {
		return 0, err
	}
	// A promotion precedes the first write of a client, so the role must be confirmed after the index has been read.
	if w.d.o.syncRecords(ctx) != nil || w.d.o.Role() != role {
		return 0, errRoleUnconfirmed
	}
	if role.skips(c) {
		written = nil
	}
	w.indexTime = now
	c = c.extend(index, written).updateSince(now)
	c.Demotions = role.Demotions
	c.Skipped = !w.d.isPeer()
	if len(c.Pending) > 0 {
		w.advance(c, false)
		return 0, w.sendPending(ctx, c)
	}
	c.Cutoffs = w.tail.Cutoffs()
	c.RepeatsUntil = now + w.d.o.ticks(takeoverTicks).Milliseconds() // as after the crash of another owner
	w.advance(c, true)
	return w.d.sendInterval, nil
}

// Delivered has the time up to which each destination has the samples of one side, in Unix milliseconds. Its keys are
// the same on both sides.
type Delivered map[string]int64

// ReadDelivered returns the times according to the saved cursors.
func ReadDelivered(store model.RecordStore) Delivered {
	delivered := Delivered{}
	for _, stored := range store.Records(destinationPrefix) {
		prefix, _, isCursor := strings.Cut(stored.Key, cursorInfix)
		if !isCursor {
			continue
		}
		r := decodeRecord(stored)
		if since, found := delivered[prefix]; r.err == nil && (!found || r.Since < since) {
			delivered[prefix] = r.Since
		}
	}
	return delivered
}

// takeOver returns the cursor after a promotion, with the samples that the former primary had not forwarded yet. That
// side may never return, and many receivers reject its samples once they have newer ones.
func (w *worker) takeOver(c cursor) cursor {
	c.Skipped = false
	now := w.d.o.Node.Now().UnixMilli()
	since, found := w.d.o.PeerDelivered()[w.d.prefix]
	if !found || since > now {
		return c
	}
	c = c.extend(c.Index, []model.TimeRange{{MinT: since - resultAge, MaxT: now}}) // since is a time of writes, not of samples.
	c.After = 0
	c.Since = min(c.Since, since)
	c.RepeatsUntil = max(c.RepeatsUntil, now)
	c.TookOver = now
	w.isOutdated = true
	return c
}

// awaitsHandover reports whether the former primary may still be forwarding its last samples. Many receivers would
// reject those after newer ones from this side.
func (w *worker) awaitsHandover(role Role, c cursor) bool {
	return role.AwaitsBacklog && w.d.o.Node.Now().Sub(time.UnixMilli(c.TookOver)) < w.d.o.ticks(handoverTicks)
}
