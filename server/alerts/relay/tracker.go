package relay

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	// writeTimeout is the maximum time by which an unavailable store delays a message.
	writeTimeout = 3 * time.Second
	// takeoverDelay is the age from which every node tries to deliver a message, because its own may have failed.
	takeoverDelay = time.Minute
)

// tracker keeps the notices of one receiver consistent with the alerts, the store and the queue of this node. It is not
// safe for concurrent use.
type tracker struct {
	o        *Options
	queue    *webhook.LocalQueue
	receiver string

	unsaved  map[string]notice // by key; the notices that this node could not store
	queued   map[uint64]bool   // the messages that it has added to the queue; those that are gone need no delivery
	created  map[uint64]bool   // the messages that the current update has created
	sequence uint64            // of the last one
}

func newTracker(o *Options, queue *webhook.LocalQueue, receiver string) *tracker {
	return &tracker{o: o, queue: queue, receiver: receiver, queued: map[uint64]bool{}}
}

// rows are the stored notices of all receivers, by key.
type rows map[string]recordtable.Row[notice]

func (t *tracker) read() rows {
	stored := rows{}
	for _, row := range table.List(t.o.Store) {
		stored[row.Key] = row
	}
	return stored
}

// update applies the alerts that the rules have sent, and queues the messages that this node must deliver.
func (t *tracker) update(ctx context.Context, alerts []alertmanager.Alert) {
	t.created = map[uint64]bool{}
	now := t.o.Clock.Now().UTC()
	writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()

	var stored rows
	var next map[string]notice
	err := recordtable.Retry(writeCtx, func() error {
		stored = t.read()
		next = t.advance(stored, alerts, now, true)
		return t.write(writeCtx, stored, next, now)
	})
	if err == nil {
		t.unsaved = nil
		t.enqueue(stored, next, now)
		return
	}

	// A notification that several nodes send is better than none.
	if t.unsaved == nil && ctx.Err() == nil {
		t.o.Logger.Info("cannot store the state of alert-webhook, so it can receive an alert from several nodes", "err", err)
	}
	stored = t.read()
	next = t.advance(stored, alerts, now, false)
	t.unsaved = next
	t.enqueue(stored, next, now)
}

// advance returns the next notices of the receiver, by key. isStored means that they are valid only if they can be stored.
func (t *tracker) advance(stored rows, alerts []alertmanager.Alert, now time.Time, isStored bool) map[string]notice {
	next := map[string]notice{}
	for key, row := range stored {
		if row.Value.Receiver == t.receiver {
			next[key] = row.Value
		}
	}
	for key, n := range t.unsaved {
		next[key] = merge(next[key], n)
	}

	for i := range alerts {
		key := tablePrefix + digest(t.receiver+alerts[i].Labels.String())
		n := next[key]
		n.Receiver = t.receiver
		if n.receive(&alerts[i], now) {
			t.announce(&n, now)
		}
		if n.Sequence != 0 { // Otherwise, the receiver does not know the alert.
			next[key] = n
		}
	}

	for key, n := range next {
		// A node that cannot write may not see the extensions by other nodes either, and would report a false recovery.
		isKnownToOthers := n.Sequence == stored[key].Value.Sequence
		if (isStored || !isKnownToOthers) && n.expire(now) {
			t.announce(&n, now)
		}
		n.Messages = slices.DeleteFunc(slices.Clone(n.Messages), t.isDone)

		next[key] = n
		if !n.isFiring() && len(n.Messages) == 0 && n.isObsolete(now) {
			delete(next, key)
		}
	}
	return next
}

// announce adds a message to a notice. Its sequence number is the current second with six random digits, so that the nodes need
// not agree on a counter, although they evaluate at the same times. It increases for each alert even if their clocks differ.
func (t *tracker) announce(n *notice, now time.Time) {
	const perSecond = 1_000_000
	t.sequence = max(t.sequence+1, n.Sequence+1, uint64(now.Unix())*perSecond+rand.Uint64N(perSecond))
	t.created[t.sequence] = true
	if err := n.announce(t.sequence, now); err != nil {
		t.o.Logger.Error("failed to send an alert to alert-webhook", "alert", n.Labels, "err", err)
	}
}

// isDone reports whether this node has delivered a message, or has discarded it because of its age.
func (t *tracker) isDone(m message) bool { return t.queued[m.Sequence] && !t.queue.Has(m.Sequence) }

// write stores the notices that have changed, provided that no other node has changed them. It deletes the obsolete ones.
func (t *tracker) write(ctx context.Context, stored rows, next map[string]notice, now time.Time) error {
	change := &model.RecordChange{}
	add := func(c model.Change) {
		change.Guards = append(change.Guards, model.Guard{Key: c.Key, Rev: stored[c.Key].Rev})
		change.Changes = append(change.Changes, c)
	}

	for key, n := range next {
		after, err := table.Put(key, n)
		if err != nil {
			return err
		}
		before, err := table.Put(key, stored[key].Value)
		if err != nil || !bytes.Equal(before.Value, after.Value) {
			add(after)
		}
	}
	for key, row := range stored {
		if _, isKept := next[key]; !isKept && row.Value.isObsolete(now) {
			add(model.Change{Key: key, Delete: true})
		}
	}

	if len(change.Changes) == 0 {
		return nil
	}
	return t.o.Store.ChangeRecords(ctx, change)
}

// enqueue adds the messages that this node must deliver to its queue, and removes those that another node has delivered.
func (t *tracker) enqueue(stored rows, next map[string]notice, now time.Time) {
	isDue := func(m message) bool { return t.created[m.Sequence] || now.Sub(m.Created).Abs() >= takeoverDelay }
	undelivered := map[uint64]bool{}
	var added []webhook.Message
	for _, n := range next {
		// The earlier messages of an alert are sent too, so that a resolution does not precede its firing.
		isOwn := slices.ContainsFunc(n.Messages, isDue)
		for _, m := range n.Messages {
			undelivered[m.Sequence] = true
			if isOwn && !t.queued[m.Sequence] {
				t.queued[m.Sequence] = true
				added = append(added, webhook.Message{Sequence: m.Sequence, Created: m.Created, Body: m.Body})
			}
		}
	}
	t.queue.Retain(undelivered)
	if err := t.queue.Add(added); err != nil {
		t.o.Logger.Error("failed to queue messages for alert-webhook", "err", err)
	}

	// A delivery must be remembered until the store no longer lists its message.
	listed := maps.Clone(undelivered)
	for _, row := range stored {
		for _, m := range row.Value.Messages {
			listed[m.Sequence] = true
		}
	}
	maps.DeleteFunc(t.queued, func(sequence uint64, _ bool) bool { return !listed[sequence] })
}
