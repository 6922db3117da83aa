package alertmanager

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/internal/nolinger"
	"github.com/strandline-db/strandline/server/internal/socket"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/wal/clock"
)

// Errors of this package.
var (
	// ErrBadOptions: an option can't be used.
	ErrBadOptions = errors.New("invalid alertmanager options")
	// ErrRefused: an Alertmanager answered with other than 2xx.
	ErrRefused = errors.New("alertmanager rejected the alerts")
)

// maxRedirects is how often a request may be sent elsewhere.
const maxRedirects = 10

// path is where an Alertmanager takes alerts, below its URL.
const path = "/api/v2/alerts"

// Options of a Sender. Nil and zero values mean the defaults named here.
type Options struct {
	// URLs of Alertmanagers, without the path of its API; each gets every alert.
	URLs []string
	// User and PasswordFile are for basic authentication; the file is read for each request.
	User, PasswordFile string
	QueueLength        int           // queue length above which outdated alerts are dropped; default 10,000
	QueueBytes         int64         // memory of the alerts with an Owner in one queue; default: no limit
	BatchSize          int           // most alerts of one request; default 256
	Timeout            time.Duration // of one request; default 10s
	// Attempts is how often a batch is tried; default 3. Alerts that fire are told again anyway.
	Attempts   int
	Backoff    time.Duration         // before the second attempt, then doubled; default 1s
	DrainTime  time.Duration         // how long a queue is still sent after Close or the removal of its Alertmanager; default 5s
	Clock      clock.Clock           // nil: the machine's
	Logger     *slog.Logger          // nil: discard
	Registerer prometheus.Registerer // nil: no metrics
}

// EnsureDefaults fills in what is zero.
func (o *Options) EnsureDefaults() {
	for _, d := range []struct {
		v   *int
		def int
	}{{&o.QueueLength, 10_000}, {&o.BatchSize, 256}, {&o.Attempts, 3}} {
		if *d.v == 0 {
			*d.v = d.def
		}
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	if o.DrainTime == 0 {
		o.DrainTime = 5 * time.Second
	}
	if o.Backoff == 0 {
		o.Backoff = time.Second
	}
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate reports every fault at once, each wrapping ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	for _, u := range o.URLs {
		if err := CheckURL(u); err != nil {
			errs = append(errs, fmt.Errorf("%w: %w", ErrBadOptions, err))
		}
	}
	if o.QueueLength < 0 || o.QueueBytes < 0 || o.BatchSize < 0 || o.Attempts < 0 || o.Timeout < 0 || o.Backoff < 0 || o.DrainTime < 0 {
		errs = append(errs, fmt.Errorf("%w: numeric options must not be negative", ErrBadOptions))
	}
	return errors.Join(errs...)
}

// CheckURL validates the URL of an Alertmanager. The error omits the URL, which may contain credentials.
func CheckURL(s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return errors.New("expected an http or https URL such as http://127.0.0.1:9093")
	case u.User != nil:
		return errors.New("an Alertmanager URL must not contain credentials: configure a user and a password file instead")
	case u.RawQuery != "" || u.Fragment != "":
		return errors.New("an Alertmanager URL must not contain a query or fragment")
	}
	return nil
}

// Sender sends alerts to Alertmanagers. It is safe for concurrent use. Close waits for its goroutines.
type Sender struct {
	o       Options
	client  *http.Client // of groups that have none
	metrics *metrics
	done    sync.WaitGroup

	creating singleflight.Group // silences, by Alertmanager and contents

	mu struct {
		sync.RWMutex
		groups  []*activeGroup
		running map[string]int // number of targets per URL, including removed ones that still drain
		closed  bool
	}
}

// New starts a Sender.
func New(opts *Options) (*Sender, error) {
	s := &Sender{}
	if opts != nil {
		s.o = *opts
	}
	s.o.EnsureDefaults()
	if err := s.o.Validate(); err != nil {
		return nil, err
	}
	var err error
	if s.metrics, err = newMetrics(s.o.Registerer); err != nil {
		return nil, err
	}
	transport := &http.Transport{DialContext: nolinger.Dialer(nil), ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 2, IdleConnTimeout: time.Minute}
	s.client = &http.Client{Timeout: s.o.Timeout, Transport: transport}
	s.mu.running = map[string]int{}
	s.Set([]Group{StaticGroup(s.o.URLs, s.o.User, s.o.PasswordFile)})
	return s, nil
}

// Send relabels and queues alerts, and does not block. An alert that is already queued is updated and
// keeps its position, so resending neither grows a queue nor delays the alerts at its end.
func (s *Sender) Send(alerts []Alert) {
	now := s.o.Clock.Now()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, g := range s.mu.groups {
		if len(g.targets) == 0 {
			continue
		}
		shared := g.relabeled(alerts, now)
		for _, t := range g.targets {
			t.add(shared, now)
		}
	}
}

// queuedAlert is immutable and shared by the queues of a group.
type queuedAlert struct {
	Alert
	key     string // identifies one firing period of the alert
	updated time.Time
}

// bytes estimates the memory of a queued alert.
func (a *queuedAlert) bytes() int64 {
	return int64(256 + 2*len(a.key) + int(a.Annotations.ByteSize()) + len(a.GeneratorURL))
}

// redirected follows what keeps the method and the body: the others would make a GET of it.
func redirected(req *http.Request, via []*http.Request) error {
	code := req.Response.StatusCode
	if code != http.StatusTemporaryRedirect && code != http.StatusPermanentRedirect || len(via) >= maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// Close sends what is queued, if that can be done in time, and waits. It may be called more than
// once.
func (s *Sender) Close() error {
	s.mu.Lock()
	targets := s.targetsLocked()
	if !s.mu.closed {
		for _, t := range targets {
			close(t.closing)
		}
	}
	s.mu.closed = true
	s.mu.Unlock()
	s.done.Wait()
	s.client.CloseIdleConnections()
	for _, t := range targets {
		t.client().CloseIdleConnections()
	}
	return nil
}

// target is one Alertmanager and its queue.
type target struct {
	s         *Sender
	url       string
	group     atomic.Pointer[Group] // set before the first alert is queued
	work      chan struct{}
	closing   chan struct{} // closed when the target is removed or the Sender is closed
	health    health
	clockLead atomic.Int64        // see lead
	active    activeAlerts        // used only by run
	sightings map[uint64]sighting // by the hash of the labels; used only by run
	mu        struct {
		sync.Mutex
		queue     []string
		latest    map[string]*queuedAlert // for each key in queue
		owned     map[string]int64        // bytes in latest, by Alert.Owner
		nextSweep time.Time
	}
}

// putLocked replaces an entry of latest, or deletes it if a is nil.
func (t *target) putLocked(key string, a *queuedAlert) {
	if old := t.mu.latest[key]; old != nil && old.Owner != "" {
		if t.mu.owned[old.Owner] -= old.bytes(); t.mu.owned[old.Owner] == 0 {
			delete(t.mu.owned, old.Owner)
		}
	}
	if a == nil {
		delete(t.mu.latest, key)
	} else if t.mu.latest[key] = a; a.Owner != "" {
		t.mu.owned[a.Owner] += a.bytes()
	}
}

// trimLocked enforces QueueBytes, which rules that flap or are replaced could exceed without limit. It
// drops a quarter of the alerts of the largest owner at a time, starting with those that have ended.
func (t *target) trimLocked(now time.Time) (dropped int) {
	for t.s.o.QueueBytes > 0 {
		largest, total := largestOwner(t.mu.owned)
		if total <= t.s.o.QueueBytes {
			break
		}
		keep := t.mu.owned[largest] / 4 * 3
		for _, firing := range []bool{false, true} {
			t.mu.queue = slices.DeleteFunc(t.mu.queue, func(key string) bool {
				if a := t.mu.latest[key]; a.Owner != largest || a.EndsAt.After(now) != firing || t.mu.owned[largest] <= keep {
					return false
				}
				t.putLocked(key, nil)
				dropped++
				return true
			})
		}
	}
	return dropped
}

// largestOwner returns the tenant that uses the most within the team that uses the most, and the total of all.
func largestOwner(owned map[string]int64) (largest string, total int64) {
	teams := map[string]int64{}
	for owner, n := range owned {
		teams[fair.GroupOf(owner)] += n
		total += n
	}
	for owner, n := range owned {
		if cmp.Or(cmp.Compare(teams[fair.GroupOf(owner)], teams[fair.GroupOf(largest)]), cmp.Compare(n, owned[largest])) > 0 {
			largest = owner
		}
	}
	return largest, total
}

// add queues alerts. Except for QueueBytes, it never drops one that is firing or was updated recently.
func (t *target) add(alerts []*queuedAlert, now time.Time) {
	t.mu.Lock()
	before := len(t.mu.queue)
	for _, a := range alerts {
		old := t.mu.latest[a.key]
		if old == nil {
			t.mu.queue = append(t.mu.queue, a.key)
		}
		if old == nil || a.replaces(&old.Alert) {
			t.putLocked(a.key, a)
		}
	}
	trimmed, dropped := t.trimLocked(now), 0
	if excess := len(t.mu.queue) - t.s.o.QueueLength; excess > 0 && now.After(t.mu.nextSweep) {
		const staleAfter = 5 * time.Minute // longer than the default interval between resends
		t.mu.nextSweep = now.Add(time.Minute)
		t.mu.queue = slices.DeleteFunc(t.mu.queue, func(key string) bool {
			if a := t.mu.latest[key]; dropped == excess || a.EndsAt.After(now) || now.Sub(a.updated) < staleAfter {
				return false
			}
			t.putLocked(key, nil)
			dropped++
			return true
		})
	}
	t.s.metrics.queue.WithLabelValues(t.url).Add(float64(len(t.mu.queue) - before))
	t.mu.Unlock()
	if trimmed > 0 {
		t.s.metrics.dropped.WithLabelValues(t.url).Add(float64(trimmed))
		t.s.o.Logger.Warn("alert queue is full; dropped alerts of stored or Kubernetes rules", "alertmanager", t.url, "count", trimmed)
	}
	if dropped > 0 {
		t.s.metrics.dropped.WithLabelValues(t.url).Add(float64(dropped))
		t.s.o.Logger.Warn("alert queue is full; dropped alerts that have ended", "alertmanager", t.url, "count", dropped)
	}
	select {
	case t.work <- struct{}{}:
	default:
	}
}

// next takes a batch from the queue.
func (t *target) next() []Alert {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := min(t.s.o.BatchSize, len(t.mu.queue))
	batch := make([]Alert, n)
	for i, key := range t.mu.queue[:n] {
		batch[i] = t.mu.latest[key].Alert
		t.putLocked(key, nil)
	}
	if t.mu.queue = t.mu.queue[n:]; len(t.mu.queue) == 0 { // Release the memory of a burst.
		t.mu.queue, t.mu.latest = nil, map[string]*queuedAlert{}
	}
	t.s.metrics.queue.WithLabelValues(t.url).Sub(float64(n))
	return batch
}

func (t *target) queued() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.mu.queue)
}

func (t *target) run(ctx context.Context) {
	for {
		batch := t.next()
		if len(batch) == 0 {
			select {
			case <-t.closing:
				if t.queued() == 0 {
					return
				}
			case <-t.work:
			}
			continue
		}
		batch, err := t.try(ctx, t.withoutNeedlessRenewals(ctx, batch))
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			t.s.metrics.dropped.WithLabelValues(t.url).Add(float64(len(batch)))
			t.s.o.Logger.Error("failed to send alerts", "alertmanager", t.url, "count", len(batch), "err", err)
			continue
		}
		t.s.metrics.sent.WithLabelValues(t.url).Add(float64(len(batch)))
	}
}

// try posts a batch until it is accepted or permanently rejected, or no attempts remain. It returns the
// alerts that were not withdrawn.
func (t *target) try(ctx context.Context, batch []Alert) ([]Alert, error) {
	for n := 1; ; n++ {
		batch = slices.DeleteFunc(batch, func(a Alert) bool { return a.isWithdrawn() })
		if len(batch) == 0 {
			return nil, nil
		}
		lead := t.lead()
		body, err := json.Marshal(withLaterEnds(batch, t.s.o.Clock.Now(), lead))
		if err != nil {
			return batch, err
		}
		err = t.postOrAbort(ctx, body)
		t.health.observeDelivery(err)
		if err == nil && t.lead()-lead >= minClockLead && n == 1 { // The alerts may have arrived expired.
			continue
		}
		if err == nil || !retryable(err) || n >= t.s.o.Attempts {
			return batch, err
		}
		t.s.metrics.errors.WithLabelValues(t.url).Add(float64(len(batch)))
		if !clock.Sleep(ctx, t.s.o.Clock, clock.Backoff(t.s.o.Backoff, math.MaxInt64, n)) {
			return batch, ctx.Err()
		}
	}
}

// client returns a copy of the HTTP client of the target's group.
func (t *target) client() *http.Client {
	client := *cmp.Or(t.group.Load().Client, t.s.client)
	if client.CheckRedirect == nil {
		client.CheckRedirect = redirected
	}
	return &client
}

// newRequest returns a request with the configured credentials.
func (t *target) newRequest(ctx context.Context, method, url string, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "strandline")
	if g := t.group.Load(); g.User != "" {
		password, err := textfile.Secret(g.PasswordFile)
		if err != nil {
			return nil, err
		}
		req.SetBasicAuth(g.User, password)
	}
	return req, nil
}

// postOrAbort is like post, but closes the connection if there is no response. HTTP/2 would keep it, and could deliver the
// alerts after another node has sent a more recent state.
func (t *target) postOrAbort(ctx context.Context, body []byte) error {
	var conn net.Conn
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { conn = info.Conn }}
	err := t.post(httptrace.WithClientTrace(ctx, trace), body)
	if err != nil && !errors.Is(err, ErrRefused) {
		socket.Reset(conn)
	}
	return err
}

// post sends a JSON list of alerts.
func (t *target) post(ctx context.Context, body []byte) error {
	req, err := t.newRequest(ctx, http.MethodPost, t.url, body)
	if err != nil {
		return err
	}
	resp, err := t.client().Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	t.observeClock(resp.Header)
	io.CopyN(io.Discard, resp.Body, 64<<10) // so that the connection can be used again
	if resp.StatusCode/100 == 2 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrRefused, statusError(resp.StatusCode))
}

// statusError is the HTTP status code of a failed request.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("%d %s", int(e), http.StatusText(int(e))) }

// retryable reports whether another attempt may succeed after post has failed.
func retryable(err error) bool {
	status, responded := errors.AsType[statusError](err)
	return !responded || status/100 == 5 || status == http.StatusTooManyRequests
}
