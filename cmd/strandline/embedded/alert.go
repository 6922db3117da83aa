package embedded

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/alertmanager"
)

// Alert reports that an alert has started firing or has resolved. See [Options.OnAlert].
type Alert struct {
	Name string // of the rule
	// Labels distinguish the alerts of a rule. They are those of its series and of the rule, such as severity.
	Labels Labels
	// Annotations are those of the rule, such as summary, with their templates expanded.
	Annotations map[string]string
	Firing      bool      // false if the alert has resolved
	StartsAt    time.Time // when it started firing
	EndsAt      time.Time // when it resolved; zero while it is firing
	// URL is the alert's page in the web UI. Without Options.ExternalURL, it is relative to the prefix of DB.Handler.
	URL string
}

const (
	callTimeout = time.Minute
	// A failed call is repeated after minRetryDelay, which doubles up to maxRetryDelay.
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
	// closeGrace is how long Close lets the pending calls run, and then how long it waits for a canceled one.
	closeGrace = 2 * time.Second
	// rememberResolved is how long a resolved alert is kept after it was last sent, in order to ignore repetitions.
	rememberResolved = 20 * time.Minute
	// retryResolved is how long the calls for a resolved alert are repeated. It limits the memory while all calls fail.
	retryResolved = 24 * time.Hour
)

// notifier takes the place of an Alertmanager. Rules repeat their alerts periodically, and it calls Options.OnAlert
// only for the changes.
type notifier struct {
	call    func(context.Context, Alert) error
	log     *slog.Logger
	wake    chan struct{} // has a value after a change
	closing chan struct{}
	cancel  context.CancelFunc // cancels the calls
	done    chan struct{}

	mu struct {
		sync.Mutex
		alerts map[string]*trackedAlert // by labels
	}
}

// trackedAlert is guarded by notifier.mu.
type trackedAlert struct {
	latest alertmanager.Alert
	firing bool
	// validUntil is when a firing alert expires unless it is sent again, or when a resolved one was last sent. It uses
	// the monotonic clock, so that setting the clock of a device resolves nothing.
	validUntil time.Time
	// pending has the changes that OnAlert has not accepted yet. There are at most two, and only deliver removes the first.
	pending    []Alert
	due        time.Time // of the first pending call
	retryDelay time.Duration
}

func startNotifier(call func(context.Context, Alert) error, log *slog.Logger) *notifier {
	ctx, cancel := context.WithCancel(context.Background())
	n := &notifier{call: call, log: log, cancel: cancel, wake: make(chan struct{}, 1), closing: make(chan struct{}), done: make(chan struct{})}
	n.mu.alerts = map[string]*trackedAlert{}
	go n.run(ctx)
	return n
}

// Send implements rules.Notifier.
func (n *notifier) Send(alerts []alertmanager.Alert) {
	n.mu.Lock()
	defer n.mu.Unlock()

	now := time.Now()
	for _, a := range alerts {
		key := a.Labels.String()
		t, known := n.mu.alerts[key]
		if !known {
			t = &trackedAlert{}
			n.mu.alerts[key] = t
		}

		firing := a.EndsAt.After(now)
		t.latest = a
		t.validUntil = now.Add(max(0, a.EndsAt.Round(0).Sub(now)))
		if !known || firing != t.firing {
			t.change(firing, now)
		}
	}

	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// change queues the call for a new state.
func (t *trackedAlert) change(firing bool, now time.Time) {
	t.firing = firing
	if len(t.pending) == 2 { // The first call already has the new state.
		t.pending = t.pending[:1]
		return
	}
	if len(t.pending) == 0 {
		t.due = now
	}

	a := Alert{Firing: firing, StartsAt: t.latest.StartsAt, URL: t.latest.GeneratorURL}
	a.Name, a.Labels = copyLabels(t.latest.Labels, labels.AlertName)
	_, a.Annotations = copyLabels(t.latest.Annotations, "")
	if !firing {
		a.EndsAt = t.latest.EndsAt
	}
	t.pending = append(t.pending, a)
}

func (n *notifier) run(ctx context.Context) {
	defer close(n.done)
	for closing := false; ; {
		due, sleep := n.collect(time.Now())
		for _, t := range due {
			n.deliver(ctx, t)
		}
		if ctx.Err() != nil || closing && len(due) == 0 {
			return
		}
		if len(due) > 0 {
			continue
		}

		select {
		case <-n.wake:
		case <-time.After(sleep):
		case <-n.closing:
			closing = true
		}
	}
}

// collect expires alerts. It returns those with a call that is due, oldest first, and the time until its next work.
func (n *notifier) collect(now time.Time) (due []*trackedAlert, sleep time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()

	sleep = rememberResolved
	for key, t := range n.mu.alerts {
		overdue := now.Sub(t.validUntil)
		if t.firing && overdue >= 0 { // As in Alertmanager, this ends the alerts of a rule that was deleted.
			t.change(false, now)
		}
		if t.firing {
			sleep = min(sleep, -overdue)
		}

		switch {
		case len(t.pending) == 0:
			if overdue >= rememberResolved {
				delete(n.mu.alerts, key)
			}
		case overdue >= retryResolved:
			n.log.Error("discarding a resolved alert because OnAlert has failed for too long", "alert", key)
			delete(n.mu.alerts, key)
		case t.due.After(now):
			sleep = min(sleep, t.due.Sub(now))
		default:
			due = append(due, t)
		}
	}
	slices.SortFunc(due, func(a, b *trackedAlert) int { return a.due.Compare(b.due) })
	return due, sleep
}

// deliver makes the first pending call of an alert.
func (n *notifier) deliver(ctx context.Context, t *trackedAlert) {
	if ctx.Err() != nil {
		return
	}
	n.mu.Lock()
	a := t.pending[0]
	n.mu.Unlock()
	a.Labels = maps.Clone(a.Labels) // A call that fails must not affect its repetition.
	a.Annotations = maps.Clone(a.Annotations)

	err := n.callWithTimeout(ctx, a)
	if err != nil {
		n.log.Warn("OnAlert has failed, and will be called again", "alert", a.Name, "firing", a.Firing, "err", err)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		t.retryDelay = min(cmp.Or(2*t.retryDelay, minRetryDelay), maxRetryDelay)
		t.due = time.Now().Add(t.retryDelay)
		return
	}
	t.pending = slices.Delete(t.pending, 0, 1)
	t.retryDelay = 0
}

// callWithTimeout makes one call. It turns a panic into an error, because the host cannot recover on this goroutine.
func (n *notifier) callWithTimeout(ctx context.Context, a Alert) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	stuck := time.AfterFunc(callTimeout+closeGrace, func() {
		n.log.Error("OnAlert has not returned although its context has expired; all further alerts wait for it", "alert", a.Name)
	})
	defer stuck.Stop()
	return n.call(ctx, a)
}

// reportFailure queues the last alert of a DB whose storage has failed. n may be nil.
func (n *notifier) reportFailure(cause error) {
	if n == nil {
		return
	}
	now := time.Now()
	n.Send([]alertmanager.Alert{{
		Labels: labels.FromStrings(labels.AlertName, "StrandlineStorageFailed", "severity", "critical"),
		Annotations: labels.FromStrings(
			"summary", "The database has failed, and stores no samples and sends no alerts: "+cause.Error(),
			"description", "Check the disk, and restart the program."),
		StartsAt: now,
		EndsAt:   now.Add(retryResolved), // It must not expire while the DB is closing.
	}})
}

// close makes the calls that are due, for up to closeGrace. It does not wait indefinitely for the last one, which may
// ignore its context or be waiting for DB.Close. n may be nil.
func (n *notifier) close() {
	if n == nil {
		return
	}
	defer n.cancel()
	timer := time.AfterFunc(closeGrace, n.cancel)
	defer timer.Stop()

	close(n.closing)
	select {
	case <-n.done:
	case <-time.After(2 * closeGrace):
		n.log.Warn("closing the database although OnAlert has not returned")
	}
}
