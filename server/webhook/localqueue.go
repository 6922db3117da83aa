package webhook

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// LocalQueue delivers the messages of one subscription from memory, so it needs no disk and no quorum. It is safe for
// concurrent use.
type LocalQueue struct {
	subscription string
	store        *memoryStore
	dispatcher   *Dispatcher
}

// StartLocalQueue returns a queue with the options and the metrics of d, which delivers regardless of d.Start and d.Stop.
// removed is called after a message has been delivered or discarded, and must not block. Call it at most once.
func (d *Dispatcher) StartLocalQueue(subscription string, targets Targets, removed func()) *LocalQueue {
	store := &memoryStore{removed: removed}
	store.mu.values = map[string][]byte{}
	d.metrics.local.Store(store)

	o := d.o
	o.Store = store
	o.Targets = targets
	q := &LocalQueue{subscription: subscription, store: store, dispatcher: newDispatcher(o, d.metrics)}
	q.dispatcher.Start()
	return q
}

// Stop ends the delivery, and waits for it.
func (q *LocalQueue) Stop() { q.dispatcher.Stop() }

// Add queues messages, which are delivered in the order of their sequence numbers. It ignores their Subscription.
func (q *LocalQueue) Add(messages []Message) error {
	if len(messages) == 0 {
		return nil
	}

	change := &model.RecordChange{}
	for _, m := range messages {
		m.Subscription = q.subscription
		put, err := m.Put()
		if err != nil {
			return err
		}
		change.Changes = append(change.Changes, put)
	}
	defer q.dispatcher.Wake(q.subscription)
	return q.store.ChangeRecords(context.Background(), change)
}

// Has reports whether a message is still queued.
func (q *LocalQueue) Has(sequence uint64) bool {
	q.store.mu.Lock()
	defer q.store.mu.Unlock()
	return q.store.mu.values[q.keyOf(sequence)] != nil
}

// Retain removes all messages except those with the given sequence numbers.
func (q *LocalQueue) Retain(sequences map[uint64]bool) {
	kept := map[string]bool{}
	for sequence := range sequences {
		kept[q.keyOf(sequence)] = true
	}

	q.store.mu.Lock()
	defer q.store.mu.Unlock()
	maps.DeleteFunc(q.store.mu.values, func(key string, _ []byte) bool { return !kept[key] })
}

// Backlog describes the queued messages.
func (q *LocalQueue) Backlog() Backlog { return Backlogs(q.store)[q.subscription] }

func (q *LocalQueue) keyOf(sequence uint64) string {
	m := Message{Subscription: q.subscription, Sequence: sequence}
	return m.key()
}

// memoryStore is the Store of a LocalQueue. It has no revisions, so a guard requires only that its record exists.
type memoryStore struct {
	removed func()
	mu      struct {
		sync.Mutex
		values map[string][]byte // by key
	}
}

// Records implements Store.
func (s *memoryStore) Records(prefix string) (list []model.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, key := range slices.Sorted(maps.Keys(s.mu.values)) {
		if strings.HasPrefix(key, prefix) {
			list = append(list, model.Record{Key: key, Value: s.mu.values[key], Rev: 1})
		}
	}
	return list
}

// ChangeRecords implements Store.
func (s *memoryStore) ChangeRecords(_ context.Context, c *model.RecordChange) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, guard := range c.Guards {
		if s.mu.values[guard.Key] == nil {
			return model.ErrConflict
		}
	}
	for _, change := range c.Changes {
		if change.Delete {
			delete(s.mu.values, change.Key)
			s.removed()
		} else {
			s.mu.values[change.Key] = change.Value
		}
	}
	return nil
}
