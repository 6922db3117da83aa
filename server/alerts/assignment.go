package alerts

import (
	"context"
	"path"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// orphanInterval is how often the state of deleted webhooks is removed. Their IDs are never used again, so it has no effect until then.
const orphanInterval = 10 * time.Minute

// assigned is a subscription that the rule manager of this node evaluates.
type assigned struct {
	rule rules.Subscription
	rev  uint64 // of its record
	last atomic.Pointer[evaluation]
}

type evaluation struct {
	at  time.Time
	err error
}

// follow passes the subscriptions to the rule manager, and delivers all webhook messages, while this node has the Assignment.
// Every node tracks their input.
func (s *Service) follow(ctx context.Context) {
	changed, stop := s.o.Store.WatchRecords(prefixAll)
	defer stop()
	queued, stopQueued := s.o.Store.WatchRecords(webhook.Prefix) // any node can queue messages
	defer stopQueued()
	withdraw := func() {
		s.assign(nil)
		s.hooks.Stop()
	}
	defer withdraw()

	roleChanged := s.o.Node.WatchActive()
	granted := s.o.Node.Subscriptions().Changed()
	var grant uint64
	var tracked map[string]*assigned
	for outdated := true; ; {
		if outdated {
			var list []*rules.Subscription
			tracked, list = s.loadAll(s.o.Store.Records(prefixAll), tracked)
			s.o.Manager.TrackSubscriptions(list)
		}
		previous := grant
		grant = s.grant()
		if previous != 0 && grant != previous { // Another node may have changed the stored state meanwhile.
			withdraw()
		}
		if grant != 0 {
			s.hooks.Start()
		}
		if grant != 0 && (outdated || grant != previous) {
			s.assign(s.o.Store.Records(prefixAll))
		}
		outdated = false
		select {
		case <-ctx.Done():
			return
		case <-changed:
			outdated = true
		case <-queued:
		case <-roleChanged:
		case <-granted:
		}
	}
}

// assign replaces the subscriptions of the rule manager with those in the records.
func (s *Service) assign(records []model.Record) {
	s.mu.Lock()
	previous := s.mu.assigned
	s.mu.Unlock()
	byID, list := s.loadAll(records, previous)
	s.mu.Lock()
	s.mu.assigned = byID
	s.mu.Unlock()
	s.o.Manager.SetSubscriptions(list)
	s.metrics.subscriptions.Set(float64(len(list)))
}

// loadAll returns the subscriptions in the records, by ID and as a list. It reuses the previous ones that have not changed.
func (s *Service) loadAll(records []model.Record, previous map[string]*assigned) (map[string]*assigned, []*rules.Subscription) {
	byID := make(map[string]*assigned, len(records))
	list := make([]*rules.Subscription, 0, len(records))
	for _, rec := range records {
		id := path.Base(rec.Key)
		a := previous[id]
		if a == nil || a.rev != rec.Rev {
			var err error
			if a, err = s.load(&rec); err != nil {
				s.o.Logger.Error("failed to load alert subscription", "key", rec.Key, "err", err)
				continue
			}
		}
		byID[id] = a
		list = append(list, &a.rule)
	}
	return byID, list
}

// load converts a stored subscription to a rule.
func (s *Service) load(rec *model.Record) (*assigned, error) {
	sub, err := decode(rec)
	if err != nil {
		return nil, err
	}
	condition, err := sub.condition(s.o.Parser)
	if err != nil {
		return nil, err
	}
	a := &assigned{rev: rec.Rev}
	a.rule = rules.Subscription{
		Outbox: outbox.Options{
			Store:         s.o.Store,
			Header:        outbox.Header{ID: sub.ID, Name: sub.title(), Condition: condition, Threshold: &sub.Threshold, Comparison: sub.Comparison},
			Guards:        []model.Guard{{Key: rec.Key, Rev: rec.Rev}},
			StoresPending: true,
			Dropped:       s.metrics.dropped,
		},
		For:      time.Duration(sub.For),
		Interval: time.Duration(sub.Interval),
		Party:    s.partyOf(sub),
		Query:    s.o.Query,
		Access:   func() (*auth.Access, error) { return s.accessOf(sub) },
		Evaluated: func(ts time.Time, err error) {
			a.last.Store(&evaluation{ts, err})
			s.metrics.evaluations.Inc()
			if err != nil {
				s.metrics.failures.Inc()
			}
		},
	}
	return a, nil
}

// lastEvaluation returns nil unless this node has evaluated a subscription since it was assigned.
func (s *Service) lastEvaluation(id string) *evaluation {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.mu.assigned[id]; a != nil {
		return a.last.Load()
	}
	return nil
}

// deleteOrphans periodically deletes the state that removed webhooks of rules, and deletions by earlier releases, leave behind.
func (s *Service) deleteOrphans(ctx context.Context) {
	for clock.Sleep(ctx, s.o.Clock, orphanInterval) {
		if !s.leads() {
			continue
		}
		if err := outbox.DeleteOrphans(ctx, s.o.Store, s); err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("failed to delete the state of deleted webhooks", "err", err)
		}
	}
}
