package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// MaxQueued is the maximum number of queued messages per webhook. New messages replace the oldest.
	MaxQueued = 200
	// maxBatchBytes limits the events of one evaluation, so that they fit in one change and in the queue. The next
	// evaluation continues with the remaining transitions.
	maxBatchBytes = 4 << 20
	// refreshInterval is how often an Outbox looks for a change by another node. A Commit without transitions has no
	// guard that would detect one.
	refreshInterval = time.Minute
)

// Options configure an Outbox. All fields except Guards and StoresPending are required.
type Options struct {
	Store  model.RecordStore
	Header Header
	// Guards are further conditions of each change.
	Guards []model.Guard
	// StoresPending also stores the pending alerts, for a caller that has no other place to restore them from.
	StoresPending bool
	// Dropped counts the messages that were dropped because the queue was full.
	Dropped prometheus.Counter
}

// Observed is an alert after an evaluation.
type Observed struct {
	Alert
	Annotations labels.Labels
	ResolvedAt  time.Time
}

// Evaluation is the result of a successful evaluation.
type Evaluation struct {
	At     time.Time
	Alerts []Observed // a pending alert does not resolve a firing one with the same labels
	// Complete means that Alerts has all active alerts. Otherwise, a firing alert resolves only if it is listed as resolved.
	Complete       bool
	ExternalLabels labels.Labels
}

// Outbox stores the state and queues the messages of one webhook.
type Outbox struct {
	o         Options
	state     *State // nil if it must be read
	refreshed time.Time
}

// New returns an Outbox, which continues from the stored state.
func New(o Options) *Outbox { return &Outbox{o: o} }

// Refresh returns the stored state, which is valid until Commit. It must succeed before each evaluation, so that the
// result is never older than the state with which it is compared.
func (o *Outbox) Refresh(now time.Time) (*State, error) {
	if o.state != nil && now.Sub(o.refreshed).Abs() < refreshInterval {
		return o.state, nil
	}
	o.refreshed = now
	pages := readPages(o.o.Store, o.o.Header.ID)
	if o.state != nil && o.state.rev == pages[0].Rev {
		return o.state, nil
	}
	var err error
	o.state, err = decodeState(pages)
	return o.state, err
}

// Commit stores the transitions of an evaluation, and queues their messages. If some alerts exceed a limit, it stores the
// others and returns an error.
func (o *Outbox) Commit(ctx context.Context, e *Evaluation) error {
	b, err := newBatch(o.o.Header, e)
	if err != nil {
		return err
	}
	state := o.state
	omitted := 0
	for _, a := range o.transitions(e) {
		if b.bytes >= maxBatchBytes {
			break
		}
		if !apply(&a, state, b) {
			omitted++
		}
	}
	if state.isChanged() {
		o.state = nil
		if err := o.store(ctx, state, b); err != nil {
			return fmt.Errorf("failed to queue webhook notifications: %w", err)
		}
	}
	if omitted > 0 {
		return fmt.Errorf("%d alerts were not sent to the webhook, because the labels of one alert exceed %d KiB or those of all alerts exceed %d MiB; aggregate or filter the result",
			omitted, webhook.MaxBody>>10, maxPages*model.MaxRecordValue>>20)
	}
	return nil
}

// transitions returns the alerts whose stored state must change. The resolved ones come first, because they free space.
func (o *Outbox) transitions(e *Evaluation) []Observed {
	var ended, started []Observed
	listed := make(map[string]bool, len(e.Alerts))
	for _, a := range e.Alerts {
		key := a.key()
		stored, isStored := o.state.alerts[key]
		if a.State == Resolved && a.ResolvedAt.Before(stored.FiredAt) { // It has fired again on another node.
			continue
		}
		listed[key] = true
		switch {
		case a.State == Resolved && isStored:
			ended = append(ended, resolution(stored.Alert, a))
		case a.State == Resolved || stored.State == Firing:
		case a.State == Firing || o.o.StoresPending && !a.ActiveAt.Equal(stored.ActiveAt):
			started = append(started, a)
		}
	}
	for key, stored := range o.state.alerts {
		if !listed[key] && (e.Complete || stored.State == Pending) {
			ended = append(ended, resolution(stored.Alert, Observed{Alert: stored.Alert, ResolvedAt: e.At}))
		}
	}
	slices.SortFunc(ended, func(a, b Observed) int { return labels.Compare(a.Labels, b.Labels) })
	return append(ended, started...)
}

// resolution returns the end of a stored alert, with the start times that the receiver knows.
func resolution(stored Alert, last Observed) Observed {
	last.State = Resolved
	last.ActiveAt = stored.ActiveAt
	last.FiredAt = stored.FiredAt
	return last
}

// apply adds a transition to the state, and its event to the batch. It returns false if the alert exceeds a limit.
func apply(a *Observed, state *State, b *batch) bool {
	if a.State == Pending {
		return state.put(a.Alert)
	}
	if a.State == Resolved {
		wasFiring := state.alerts[a.key()].State == Firing
		state.remove(a.key())
		if !wasFiring {
			return true
		}
	}
	event := b.encode(a)
	if event == nil || a.State == Firing && !state.put(a.Alert) {
		return false
	}
	b.add(event)
	return true
}

// store writes the state and the messages in one change.
func (o *Outbox) store(ctx context.Context, state *State, b *batch) error {
	id := o.o.Header.ID
	messages, err := b.messages(state.sequence + 1)
	if err != nil {
		return err
	}
	change := &model.RecordChange{Guards: append(slices.Clip(o.o.Guards), model.Guard{Key: pageKey(id, 0), Rev: state.rev})}
	for _, m := range messages {
		put, err := m.Put()
		if err != nil {
			return err
		}
		change.Changes = append(change.Changes, put)
	}
	queue := webhook.Queued(o.o.Store, id)
	dropped := queue[:min(max(len(queue)+len(messages)-MaxQueued, 0), len(queue))]
	for _, r := range dropped {
		change.Changes = append(change.Changes, model.Change{Key: r.Key, Delete: true})
	}
	state.sequence += uint64(len(messages))
	state.Dropped += uint64(len(dropped))
	state.compact()
	pages, err := state.changes(id)
	if err != nil {
		return err
	}
	change.Changes = append(change.Changes, pages...)
	err = o.o.Store.ChangeRecords(ctx, change)
	if errors.Is(err, model.ErrConflict) { // with a deletion, another node or an earlier attempt; Refresh reads their state
		return nil
	}
	if err == nil {
		o.o.Dropped.Add(float64(len(dropped)))
	}
	return err
}
