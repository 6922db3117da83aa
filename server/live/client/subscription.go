package client

import (
	"context"
	"encoding/json"
	"iter"
	"strconv"
	"sync"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/strandline-db/strandline/server/live/frame"
)

// Update is one event of a subscription: the result of a step, raw samples, series that became
// stale, a gap, or a failed step.
type Update struct {
	Time time.Time
	// Rev is 0 for the first result of a step, and increases with each correction.
	Rev     uint32
	Samples []Sample
	Stale   []map[string]string // series that became stale at Time
	Dropped *Dropped            // a gap before this update
	Err     error               // an *Error if the step failed; the subscription continues
	// Warnings and Infos are the annotations of a step that read downsampled data.
	Warnings, Infos []string
}

// Sample is the value of one series.
type Sample struct {
	Labels map[string]string
	Value  float64
	// Histogram, if set, replaces the value. It is a JSON object in the format of the Prometheus
	// HTTP API.
	Histogram json.RawMessage
}

// Dropped is a gap: Count steps or samples (0: unknown) between two times, inclusive.
type Dropped struct {
	Count    int64
	From, To time.Time
}

// Subscription is a live query.
type Subscription struct {
	c      *Client
	told   *websocket.Conn // on which the server knows it; guarded by c.mu
	sub    frame.Sub
	began  time.Time
	wake   chan struct{}   // capacity 1
	popped chan struct{}   // capacity 1: the queue has become shorter
	ctx    context.Context // canceled when the subscription ends
	cancel context.CancelFunc
	mu     struct {
		sync.Mutex
		on        *websocket.Conn // that the numbers in series are of
		series    map[uint32]series
		cursor    int64 // what to resume after: the newest step seen; Unix milliseconds
		first     int64 // the oldest that came, or failed, or was dropped
		step      int64 // milliseconds, from the ack
		history   history
		changed   *stepRange // waiting for a reload
		reloading bool       // reloadChanged is running
		revised   int64      // the greatest sum of time and revision of the server's corrections
		seen      seen       // in samples mode
		queue     []Update
		dropped   *Dropped // what did not fit into the queue
		err       error
	}
}

// Next waits for the next update. It fails with the error of ctx, ErrClosed, ErrRefused, or an
// *Error if the server ended the subscription.
func (s *Subscription) Next(ctx context.Context) (Update, error) {
	for {
		if u, ok, err := s.pop(); ok || err != nil {
			return u, err
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return Update{}, ctx.Err()
		}
	}
}

// All iterates over the updates. If an error occurs, it is yielded last.
func (s *Subscription) All(ctx context.Context) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		for {
			u, err := s.Next(ctx)
			if !yield(u, err) || err != nil {
				return
			}
		}
	}
}

func (s *Subscription) pop() (u Update, ok bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.dropped != nil:
		u = Update{Time: s.mu.dropped.To, Dropped: s.mu.dropped}
		s.mu.dropped = nil
		return u, true, nil
	case len(s.mu.queue) > 0:
		u = s.mu.queue[0]
		s.mu.queue[0] = Update{}
		s.mu.queue = s.mu.queue[1:]
		signal(s.popped)
		return u, true, nil
	}
	return u, false, s.mu.err
}

// Close ends the subscription, after which Next returns ErrClosed. It is idempotent.
func (s *Subscription) Close() {
	s.c.forget(s, true)
	s.end(ErrClosed)
}

// end lets Next give err once the queue is empty. The first one counts.
func (s *Subscription) end(err error) {
	s.mu.Lock()
	if s.mu.err == nil {
		s.mu.err = err
	}
	s.mu.Unlock()
	s.cancel()
	signal(s.wake)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// want is what the server is asked for on a connection: to go on where we are. What
// numbers meant on another is forgotten.
func (s *Subscription) want(ws *websocket.Conn) frame.Sub {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.on != ws {
		s.mu.on = ws
		clear(s.mu.series)
	}
	w := s.sub
	if s.mu.cursor > 0 {
		w.Resume, w.Seen, w.Backfill = frame.Time(s.mu.cursor), frame.Time(s.mu.revised), 0
	} else if since := time.Since(s.began); since > time.Second {
		w.Backfill += frame.Duration(since.Round(time.Millisecond))
	}
	return w
}

// take is the reader's.
func (s *Subscription) take(f *frame.Frame) {
	switch f.Type {
	case frame.Ack:
		s.begun(f.T, time.Duration(f.Step))
	case frame.Series:
		s.mu.Lock()
		for _, d := range f.Series {
			s.mu.series[d.N] = seriesOf(d.Labels)
		}
		s.mu.Unlock()
	case frame.Data:
		s.data(f)
	case frame.Stale:
		s.stale(f)
	case frame.Dropped:
		s.begin(f.From)
		s.push(Update{Time: at(f.To), Dropped: &Dropped{f.Count, at(f.From), at(f.To)}})
	case frame.Error:
		s.fault(f)
	}
}

func at(t frame.Time) time.Time { return time.UnixMilli(int64(t)) }

func (s *Subscription) fault(f *frame.Frame) {
	err := &Error{f.ErrorType, f.Error}
	switch {
	case !f.Ended:
		s.begin(f.T)
		s.markFailed(f.T)
		s.push(Update{Time: at(f.T), Err: err})
	case err.passing():
		s.c.mu.Lock()
		s.told = nil
		s.c.mu.Unlock()
		signal(s.c.retry)
	default:
		s.c.forget(s, false)
		s.end(err)
	}
}

// markFailed records that a step has no result, so that a reload delivers any result that it finds.
func (s *Subscription) markFailed(t frame.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.history.at(int64(t)).digest = failedStep
}

func (s *Subscription) data(f *frame.Frame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	samples := s.sub.Mode == frame.ModeSamples
	if !samples && !s.freshLocked(int64(f.T), f.Rev) {
		return
	}
	u := Update{Time: at(f.T), Rev: f.Rev, Samples: make([]Sample, 0, len(f.V)), Warnings: f.Warnings, Infos: f.Infos}
	sum := emptyStep
	for _, v := range f.V {
		if x := s.mu.series[v.N]; !samples || s.mu.seen.add(x.hash, int64(f.T), v.Raw) {
			u.Samples = append(u.Samples, sampleOf(x.labels, v.Raw))
			sum.add(x, v.Raw)
		}
	}
	if !samples {
		s.mu.history.at(int64(f.T)).digest = sum
	}
	if !samples || len(u.Samples) > 0 {
		s.pushLocked(u)
	}
}

// freshLocked notes a step, and reports whether it was not seen before.
func (s *Subscription) freshLocked(t int64, rev uint32) bool {
	if rev == 0 {
		if t <= s.mu.cursor {
			return false
		}
		s.beginLocked(t)
	} else {
		if s.mu.first == 0 || t < s.mu.first { // nobody asked for it: the server does not know where we began
			return false
		}
		v := s.mu.history.at(t)
		if rev <= v.rev {
			return false
		}
		v.rev = rev
	}
	if rev > 0 {
		s.mu.revised = max(s.mu.revised, t+int64(rev))
	}
	s.mu.cursor = max(s.mu.cursor, t)
	return true
}

// begun notes from where on the server sends, for the case that the connection breaks
// before it has sent anything.
func (s *Subscription) begun(t frame.Time, step time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.step = step.Milliseconds()
	if s.mu.cursor == 0 {
		s.mu.cursor = int64(t)
	}
}

// known notes up to when samples mode has all. Steps say so by themselves.
func (s *Subscription) known(t frame.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sub.Mode == frame.ModeSamples {
		s.mu.cursor = max(s.mu.cursor, int64(t))
	}
}

func (s *Subscription) begin(t frame.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginLocked(int64(t))
}

// beginLocked notes a step that was asked for.
func (s *Subscription) beginLocked(t int64) {
	if s.mu.first == 0 || t < s.mu.first {
		s.mu.first = t
	}
}

func sampleOf(labels map[string]string, raw json.RawMessage) Sample {
	var text string
	if json.Unmarshal(raw, &text) != nil {
		return Sample{Labels: labels, Histogram: raw}
	}
	v, _ := strconv.ParseFloat(text, 64) // the server wrote it
	return Sample{Labels: labels, Value: v}
}

func (s *Subscription) stale(f *frame.Frame) {
	u := Update{Time: at(f.T)}
	s.mu.Lock()
	for _, n := range f.Stale {
		u.Stale = append(u.Stale, s.mu.series[n].labels)
	}
	s.mu.Unlock()
	s.push(u)
}

// push queues an update; when there is no room, the oldest goes.
func (s *Subscription) push(u Update) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pushLocked(u)
}

func (s *Subscription) pushLocked(u Update) {
	if len(s.mu.queue) >= s.c.opts.Buffer {
		s.dropLocked()
	}
	s.mu.queue = append(s.mu.queue, u)
	signal(s.wake)
}

func (s *Subscription) dropLocked() {
	old := s.mu.queue[0]
	s.mu.queue[0] = Update{}
	s.mu.queue = s.mu.queue[1:]
	from := old.Time
	if old.Dropped != nil {
		from = old.Dropped.From
	}
	if s.mu.dropped == nil {
		s.mu.dropped = &Dropped{From: from, To: old.Time}
	}
	d := s.mu.dropped
	if from.Before(d.From) { // Corrections are not in order of time.
		d.From = from
	}
	if old.Time.After(d.To) {
		d.To = old.Time
	}
	switch {
	case old.Dropped != nil:
		d.Count += old.Dropped.Count
	case s.sub.Mode == frame.ModeSamples:
		d.Count += int64(len(old.Samples))
	case old.Samples != nil:
		d.Count++
		s.mu.history.at(old.Time.UnixMilli()).digest = undelivered
	}
}
