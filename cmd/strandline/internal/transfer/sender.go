package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

// maxReasons is the number of partly rejected requests whose errors are reported.
const maxReasons = 5

// ErrRefused means that the server rejected some of the samples.
var ErrRefused = errors.New("the server rejected")

// Options configure a Sender.
type Options struct {
	Client *client.Client // required
	Lanes  int            // requests in flight; default 4
	// Patience is how long a request is retried after a network error, a 429 or a 5xx. Default 2m. Until
	// the server's first response, it is a twentieth of that.
	Patience time.Duration
	// History marks the requests as an import, whose old series count against no series limit.
	History bool
}

// Sender sends batches to a server.
type Sender struct {
	client   *client.Client
	importer *remotewrite.Importer
	ctx      context.Context
	cancel   context.CancelCauseFunc
	lanes    *remotewrite.Lanes
	checked  *remotewrite.Lanes // for the samples that the server checks for overlaps

	// sentPeriods is nil until SkipOverlap.
	sentPeriods *overlap.SeriesCache[sentPeriod]
	flushes     int

	mu struct {
		sync.Mutex
		stored, refused int
		dropped, merged int      // by relabeling
		replaced        int      // estimates
		skipped         int      // as overlapping
		overlapStart    int64    // the oldest timestamp of those
		rejections      int      // requests that were rejected in part
		reasons         []string // the first few
	}
}

// NewSender returns a Sender, which must be closed. It stops when ctx is canceled.
func NewSender(ctx context.Context, o Options) *Sender {
	c := o.Client
	s := &Sender{client: c, importer: remotewrite.NewImporter(c, cmp.Or(o.Patience, c.Patience()), o.History)}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.mu.overlapStart = math.MaxInt64
	s.lanes = remotewrite.NewLanes(s.ctx, o.Lanes, s.deliver)
	s.checked = remotewrite.NewLanes(s.ctx, o.Lanes, func(buffer *remotewrite.Buffer) {
		buffer.SkipOverlap = true
		s.deliver(buffer)
	})
	return s
}

// Close discards the samples that have not been flushed. It may be called more than once.
func (s *Sender) Close() {
	s.cancel(context.Canceled)
	_ = s.flushLanes() // After the cancellation, it only waits for the requests in flight.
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

// Send copies a batch to the requests, and starts those that are full.
func (s *Sender) Send(b *model.Batch) error {
	for _, rest := range b.Series {
		var err error
		if s.sentPeriods == nil {
			err = s.lanes.Add(b, rest)
		} else {
			err = s.addChecked(b, rest)
		}
		if err != nil {
			return err
		}
	}
	return s.lanes.AddMetadata(b.Metadata)
}

// Flush sends the remaining samples and waits for all responses.
func (s *Sender) Flush() error {
	s.flushes++
	return s.flushLanes()
}

func (s *Sender) flushLanes() error { return cmp.Or(s.checked.Flush(), s.lanes.Flush()) }

// deliver sends a buffer. A failure ends the Sender.
func (s *Sender) deliver(buffer *remotewrite.Buffer) {
	result, err := s.importer.Send(s.ctx, buffer)
	s.record(&result)
	if err != nil {
		s.cancel(s.explain(err))
	}
}

func (s *Sender) record(r *remotewrite.ImportResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stored += r.Stored
	s.mu.refused += r.Rejected
	s.mu.dropped += r.Dropped
	s.mu.merged += r.Merged
	s.mu.replaced += r.Replaced
	s.mu.skipped += r.Skipped
	if r.Skipped > 0 {
		s.mu.overlapStart = min(s.mu.overlapStart, r.OverlapStart)
	}
	s.mu.rejections += len(r.Reasons)
	s.mu.reasons = append(s.mu.reasons, r.Reasons[:min(len(r.Reasons), maxReasons-len(s.mu.reasons))]...)
}

// explain converts the error of a request to the error of the Sender.
func (s *Sender) explain(err error) error {
	switch {
	case errors.Is(err, remotewrite.ErrNoSummaries):
		return fmt.Errorf("%w the downsampled data, because it cannot import it; upgrade the server", ErrRefused)
	case errors.Is(err, remotewrite.ErrNotReceiver):
		return fmt.Errorf("%s is not a remote write endpoint: it returned a web page or a redirect; check --server and the credentials", client.Redact(s.client.URL))
	case client.StatusOf(err) != 0:
		return fmt.Errorf("%w a request: %w", ErrRefused, err)
	}
	return err
}
