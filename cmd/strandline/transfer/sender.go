package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/golang/snappy"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	requestSamples = 20_000  // at which a request is sent
	requestBytes   = 4 << 20 // at which it is sent with fewer
	// maxReasons is how many requests that were refused in part are named.
	maxReasons = 5
)

// ErrRefused means that the server rejected some of the samples.
var ErrRefused = errors.New("the server rejected")

// Options configure a Sender.
type Options struct {
	Server string                    // its URL; may hold name:password@
	Sign   func(*http.Request) error // adds credentials; nil: none
	Lanes  int                       // requests under way; default 4
	// Patience is how long a request is retried after a network error, a 429 or a 5xx. Default 2m. Until
	// the server's first response, it is a twentieth of that.
	Patience time.Duration
	// History marks the requests as an import, whose old series count against no series limit.
	History bool
}

// Sender sends batches to a server.
type Sender struct {
	o       Options
	client  *http.Client
	ctx     context.Context
	cancel  context.CancelCauseFunc
	lanes   []*lane
	ended   sync.WaitGroup // goroutines of the lanes
	closing sync.Once
	sent    sync.WaitGroup // requests under way
	mu      struct {
		sync.Mutex
		answered        bool
		stored, refused int
		dropped, merged int      // by relabeling
		replaced        int      // estimates
		rejections      int      // requests that were rejected in part
		reasons         []string // the first few
	}
}

// lane is one way to the server, which takes some of the series.
type lane struct {
	encoder remotewrite.Encoder
	now     request // without its message, which is in the encoder
	key     []byte  // of the encoder's current series; empty if there is none
	out     chan request
}

// request is a remote-write message.
type request struct {
	message   []byte
	samples   int
	v2        bool // remote write 2.0, which is only needed for start timestamps and summaries
	summaries bool // it contains downsampled data
}

// NewSender returns a Sender, which must be closed. It ends with ctx.
func NewSender(ctx context.Context, o Options) *Sender {
	o.Lanes, o.Patience = cmp.Or(o.Lanes, 4), cmp.Or(o.Patience, 2*time.Minute)
	o.Server = strings.TrimSuffix(o.Server, "/")
	s := &Sender{o: o, client: &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: o.Lanes, WriteBufferSize: 128 << 10}}}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	for range o.Lanes {
		l := &lane{out: make(chan request)}
		l.encoder.Reset(remotewrite.V1)
		s.lanes = append(s.lanes, l)
		s.ended.Go(func() { s.deliver(l.out) })
	}
	return s
}

// Close gives up what has not been flushed. It may be called more than once.
func (s *Sender) Close() {
	s.cancel(context.Canceled)
	s.closing.Do(func() {
		for _, l := range s.lanes {
			close(l.out)
		}
	})
	s.ended.Wait()
	s.client.CloseIdleConnections()
}

// Stored returns how many samples the server has stored.
func (s *Sender) Stored() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.stored
}

// Dropped returns the number of samples that the server's relabeling rules dropped.
func (s *Sender) Dropped() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.dropped
}

// Merged returns the number of samples that the server's relabeling rules wrote to the series of another input.
func (s *Sender) Merged() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.merged
}

// Replaced returns the number of samples that replaced estimates in the server's downsampled data.
func (s *Sender) Replaced() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.replaced
}

// Refusals returns an error for what the server did not store, nil if it stored all.
func (s *Sender) Refusals() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.reasons) == 0 {
		return nil
	}
	return fmt.Errorf("%w %d of the samples; first errors:\n%s", ErrRefused, s.mu.refused, strings.Join(s.mu.reasons, "\n"))
}

func (s *Sender) rejections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.rejections
}

// Send sends the batch, in part later.
func (s *Sender) Send(b *model.Batch) error {
	for i := range b.Series {
		x := &b.Series[i]
		if err := s.sendSeries(s.lanes[model.HashKey(x.Key)%uint64(len(s.lanes))], b, x); err != nil {
			return err
		}
	}
	l := s.lanes[0]
	for i := range b.Metadata {
		if err := s.useVersion(l, remotewrite.V1); err != nil {
			return err
		}
		if err := l.encoder.AddMetadata(&b.Metadata[i]); err != nil {
			return err
		}
		if err := s.handFull(l); err != nil {
			return err
		}
	}
	return context.Cause(s.ctx)
}

func (s *Sender) sendSeries(l *lane, b *model.Batch, x *model.BatchSeries) error {
	// Only the response to a 2.0 request shows whether the receiver has understood the summaries.
	if hasStartTimestamps(b, x) || slices.ContainsFunc(b.Exemplars[x.EFrom:x.ETo], model.Exemplar.IsSummary) {
		if err := s.useVersion(l, remotewrite.V2); err != nil {
			return err
		}
	}
	for k := x.From; k < x.To; k++ {
		l.begin(x.Key)
		l.encoder.AddSample(b.T[k], b.StartAt(k), b.V[k])
		if err := s.count(l); err != nil {
			return err
		}
	}
	for _, h := range b.Hist[x.HFrom:x.HTo] {
		l.begin(x.Key)
		if err := l.encoder.AddHistogram(h); err != nil {
			return err
		}
		if err := s.count(l); err != nil {
			return err
		}
	}
	for k := x.EFrom; k < x.ETo; k++ {
		if e := b.Exemplars[k]; e.IsSummary() {
			l.now.summaries = true
			l.now.samples += len(e.Summary().T)
		}
		l.begin(x.Key)
		l.encoder.AddExemplar(&b.Exemplars[k])
		if err := s.handFull(l); err != nil {
			return err
		}
	}
	return nil
}

func hasStartTimestamps(b *model.Batch, x *model.BatchSeries) bool {
	return len(b.ST) > 0 && slices.ContainsFunc(b.ST[x.From:x.To], func(st int64) bool { return st != 0 }) ||
		slices.ContainsFunc(b.Hist[x.HFrom:x.HTo], func(h model.HistogramSample) bool { return h.ST != 0 })
}

// useVersion selects the lane's protocol version, after sending what it holds in the other one.
func (s *Sender) useVersion(l *lane, p remotewrite.Protocol) error {
	if l.encoder.Protocol() == p {
		return nil
	}
	err := s.hand(l)
	l.reset(p)
	return err
}

// reset begins an empty request.
func (l *lane) reset(p remotewrite.Protocol) {
	l.encoder.Reset(p)
	l.now = request{v2: p == remotewrite.V2}
	l.key = l.key[:0]
}

// begin makes the series with a key the encoder's current one.
func (l *lane) begin(key []byte) {
	if len(l.key) == 0 || !bytes.Equal(l.key, key) {
		l.key = append(l.key[:0], key...)
		l.encoder.BeginSeries(key)
	}
}

// count counts a sample, and sends the request when it has enough.
func (s *Sender) count(l *lane) error {
	l.now.samples++
	return s.handFull(l)
}

// handFull sends the request if it has enough.
func (s *Sender) handFull(l *lane) error {
	if l.now.samples < requestSamples && l.encoder.Size() < requestBytes {
		return nil
	}
	return s.hand(l)
}

// hand hands the request to the lane's goroutine.
func (s *Sender) hand(l *lane) error {
	if l.encoder.Size() == 0 {
		return nil
	}
	r := l.now
	r.message = bytes.Clone(l.encoder.Finish())
	l.reset(l.encoder.Protocol())
	s.sent.Add(1)
	select {
	case l.out <- r:
		return nil
	case <-s.ctx.Done():
		s.sent.Done()
		return context.Cause(s.ctx)
	}
}

// Flush sends what is left and waits until the server has answered everything.
func (s *Sender) Flush() error {
	for _, l := range s.lanes {
		if err := s.hand(l); err != nil {
			return err
		}
	}
	s.sent.Wait()
	return context.Cause(s.ctx)
}

// deliver sends a lane's requests. The first that fails ends the Sender.
func (s *Sender) deliver(out <-chan request) {
	var packed []byte
	for r := range out {
		packed = snappy.Encode(packed[:cap(packed)], r.message)
		if err := s.postWithRetries(packed, &r); err != nil {
			s.cancel(err)
		}
		s.sent.Done()
	}
}
