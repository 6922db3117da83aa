package relay

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"net/url"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// subscription is the field of that name in the messages.
	subscription = "builtin"
	// checkInterval is how often a Relay looks for expired alerts and overdue messages, and repeats a failed write.
	checkInterval = 5 * time.Second
)

// Options configure a Relay. Only Store is required.
type Options struct {
	Store  model.WatchableRecordStore
	Clock  clock.Clock  // nil: the machine's
	Logger *slog.Logger // nil: discard
}

// Relay sends the changes of alerts to a webhook.
type Relay struct {
	o    Options
	wake chan struct{}

	mu struct {
		sync.Mutex
		target   webhook.Target                // without a URL, alerts are discarded
		received map[string]alertmanager.Alert // the latest unprocessed state of each alert, by its labels
		queue    *webhook.LocalQueue           // nil before Run
	}
}

// New returns a Relay without a target.
func New(o Options) *Relay {
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	r := &Relay{o: o, wake: make(chan struct{}, 1)}
	r.mu.received = map[string]alertmanager.Alert{}
	return r
}

// SetTarget sets the webhook, or removes it if it has no URL. A new URL starts with the alerts that are firing.
func (r *Relay) SetTarget(t webhook.Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.target = t
	r.wakeUp()
}

// Target implements webhook.Targets.
func (r *Relay) Target(string) (webhook.Target, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.target, r.mu.target.URL != ""
}

// Status returns the scheme, host and port of the webhook, or "" if there is none, and the messages that this node has queued.
func (r *Relay) Status() (origin string, backlog webhook.Backlog) {
	r.mu.Lock()
	defer r.mu.Unlock()

	u, err := url.Parse(r.mu.target.URL)
	if err != nil || r.mu.target.URL == "" {
		return "", backlog
	}
	if r.mu.queue != nil {
		backlog = r.mu.queue.Backlog()
	}
	return webhook.Origin(u), backlog
}

// Send receives the current state of some alerts. It does not block.
func (r *Relay) Send(alerts []alertmanager.Alert) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.target.URL == "" {
		return
	}

	for _, a := range alerts {
		key := a.Labels.String()
		// A renewal cannot start an alert, so it must not replace the notification that does.
		if _, isPending := r.mu.received[key]; !isPending || !a.Renewal {
			r.mu.received[key] = a
		}
	}
	r.wakeUp()
}

func (r *Relay) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run delivers the messages with the options and the metrics of a dispatcher, until ctx ends. Call it only once.
func (r *Relay) Run(ctx context.Context, dispatcher *webhook.Dispatcher) {
	queue := dispatcher.StartLocalQueue(subscription, r, r.wakeUp)
	defer queue.Stop()
	r.mu.Lock()
	r.mu.queue = queue
	r.mu.Unlock()

	changed, stopWatch := table.Watch(r.o.Store)
	defer stopWatch()

	current := newTracker(&r.o, queue, "")
	for ctx.Err() == nil {
		address, alerts := r.take()
		if receiver := digest(address); receiver != current.receiver {
			queue.Retain(nil)
			current = newTracker(&r.o, queue, receiver)
		}
		if address != "" {
			current.update(ctx, alerts)
		}

		due, stopTimer := r.o.Clock.After(checkInterval)
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-changed:
		case <-due:
		}
		stopTimer()
	}
}

// take returns the URL of the webhook, and the alerts that have been sent since the last call and not withdrawn.
func (r *Relay) take() (address string, alerts []alertmanager.Alert) {
	r.mu.Lock()
	address = r.mu.target.URL
	received := r.mu.received
	r.mu.received = map[string]alertmanager.Alert{}
	r.mu.Unlock()

	for _, a := range received {
		if a.Source == nil || !a.Source.Withdrawn() {
			alerts = append(alerts, a)
		}
	}
	return address, alerts
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}
