package forward

import (
	"context"
	"math"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

// sendError is a failure of the receiver rather than of the storage.
type sendError struct{ error }

func (e sendError) Unwrap() error { return e.error }

// transmission sends the samples of one step of a worker. They are delivered once flush has succeeded.
type transmission struct {
	d      *destination
	buffer *buffer // nil unless it has been acquired
	since  int64   // cursor.Since
	minT   int64   // older samples exceed sample_age_limit

	mayRepeat bool   // see cursor.RepeatsUntil
	isBacklog bool   // the samples are read from storage
	deletions uint64 // cursor.Deletions

	// See corrections.go.
	recorded  map[string]bool // Options.Recorded, or nil for a Strandline receiver
	sent      *sentResults
	sentUntil int64 // no earlier step has sent a newer rule result

	deferred []model.TimeRange // see cursor.Deferred

	withheld      []model.TimeRange // see withheldRanges
	knowsWithheld bool
	omitted       *model.TimeRange // covers the samples that were in those ranges

	mu struct {
		sync.Mutex
		rejected []model.TimeRange // of the lanes of which any sample was rejected
	}
}

// newTransmission returns a transmission from a cursor. The caller must acquire and release its buffer.
func (d *destination) newTransmission(c cursor, sent *sentResults) *transmission {
	t := &transmission{d: d, since: c.Since, minT: math.MinInt64, deletions: c.Deletions, sent: sent, sentUntil: max(c.Since, c.RepeatsUntil)}
	if !d.isStrandline.Load() {
		t.recorded = d.o.Recorded()
	}
	if limit := time.Duration(d.Config.QueueConfig.SampleAgeLimit); limit > 0 {
		t.minT = d.o.Node.Now().Add(-limit).UnixMilli()
	}
	return t
}

func (t *transmission) acquire(ctx context.Context) error {
	select {
	case t.buffer = <-t.d.buffers:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// release discards the samples that have not been flushed. It is idempotent.
func (t *transmission) release() {
	if t.buffer != nil {
		t.buffer.reset()
		t.d.buffers <- t.buffer
		t.buffer = nil
	}
}

// add adds a batch to the buffer, and flushes that whenever it is full.
func (t *transmission) add(ctx context.Context, src *model.Batch) (err error) {
	if !t.knowsWithheld && hasSamplesBefore(src, t.since-liveAge) {
		if t.withheld, err = t.d.withheldRanges(ctx, t.since); err != nil {
			return err
		}
		t.knowsWithheld = true
	}
	now := time.Now()
	for i := range src.Series {
		t.addSeries(src, &src.Series[i], now)
		if t.buffer.bytes < bufferBytes {
			continue
		}
		if err := t.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

// flush sends the buffer and empties it. It returns nil only if the receiver has stored or rejected all samples.
func (t *transmission) flush(ctx context.Context) error {
	b := t.buffer
	if len(b.batch.Series)+len(b.uncertain)+len(b.corrections) == 0 {
		return nil
	}
	defer b.reset()
	if err := t.deferDeleted(ctx); err != nil {
		return err
	}
	// The uncertain results of a series are older than its new ones, and a correction must follow its original.
	if err := t.sendLanes(ctx, b.uncertain, t.sendUncertain); err != nil {
		return err
	}
	if err := t.sendLanes(ctx, b.batch.Series, t.sendLane); err != nil {
		return err
	}
	return t.sendLanes(ctx, b.corrections, t.sendCorrections)
}

// sendLanes divides entries of the buffer into lanes, and passes those to send concurrently.
//
// All samples of a series are in one lane. The senders of an HA pair have separate lanes, because the HA tracker of Mimir
// and Cortex can accept or discard a request by its first series.
func (t *transmission) sendLanes(ctx context.Context, entries []model.BatchSeries, send func(context.Context, *remotewrite.Sender, *model.Batch) error) error {
	if len(entries) == 0 {
		return nil
	}
	b := t.buffer
	queue := &t.d.Config.QueueConfig
	concurrency := min(maxLanes, queue.MaxShards)
	count := min(concurrency, 1+countSamples(entries)/queue.MaxSamplesPerSend)
	b.divide(entries, count, t.d.o.ReplicaLabel)
	sender := t.d.sender
	// A Strandline receiver must not count the series that have ended against its limits.
	if t.d.isPeer() && t.isBacklog || hasSamplesBefore(&b.batch, t.since-historyAge) {
		sender = t.d.historySender
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrency)
	for _, series := range b.lanes {
		part := b.batch
		part.Series = series
		g.Go(func() error { return send(ctx, sender, &part) })
	}
	if err := g.Wait(); err != nil {
		return sendError{err}
	}
	return nil
}

// sendLane sends a part of the buffer. It is safe for concurrent use.
func (t *transmission) sendLane(ctx context.Context, sender *remotewrite.Sender, part *model.Batch) error {
	result, err := t.d.send(ctx, sender, part)
	t.d.countWritten(samplesOf(result.Written))
	if err != nil {
		return err
	}
	return t.reportRejected(ctx, result, part)
}

// samplesOf omits the exemplars, because many receivers store none.
func samplesOf(c remotewrite.Counts) int { return c.Samples + c.Histograms }

// countSamples returns the number of floats and histograms.
func countSamples(entries []model.BatchSeries) (n int) {
	for _, s := range entries {
		n += s.To - s.From + s.HTo - s.HFrom
	}
	return n
}

// reportRejected counts the rejected samples of a lane, if there are any, and records its gap.
func (t *transmission) reportRejected(ctx context.Context, result remotewrite.Result, part *model.Batch) error {
	rejected := samplesOf(result.Rejected)
	if rejected == 0 {
		return nil
	}
	if t.mayRepeat && hasNewerSamples(result.Reason) {
		t.d.metrics.repeated.Add(float64(rejected))
		return nil
	}
	if samplesOf(result.Written) == 0 {
		if err := t.d.checkReceiver(ctx, result.Reason); err != nil {
			return err
		}
	}
	t.d.countRejected(rejected, result.Reason)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.rejected = joinRanges(append(t.mu.rejected, timeRangeOf(part)))
	return nil
}

// send sends a lane. A promoted peer stores one request at a time, so a lane can miss its turn for longer than a Sender
// retries. It is repeated as long as other lanes succeed, because a failure would restart its whole slice.
func (d *destination) send(ctx context.Context, sender *remotewrite.Sender, lane *model.Batch) (remotewrite.Result, error) {
	for {
		sentBefore := d.sentLanes.Load()
		result, err := sender.Send(ctx, lane)
		if err == nil {
			d.sentLanes.Add(1)
			return result, nil
		}
		missedTurn := d.isPeer() && d.o.Role().Passive && d.sentLanes.Load() > sentBefore
		if !missedTurn || ctx.Err() != nil {
			return result, err
		}
	}
}

// hasNewerSamples reports whether a rejection by Prometheus, Mimir or Thanos means that the receiver already has the
// same or a later timestamp of a series.
func hasNewerSamples(reason string) bool {
	reason = strings.ReplaceAll(reason, "-", " ")
	return strings.Contains(reason, "out of order") || strings.Contains(reason, "duplicate sample") || strings.Contains(reason, "duplicate timestamp")
}

// withUndelivered adds the times of the samples that the receiver has not stored to a cursor.
func (t *transmission) withUndelivered(c cursor) cursor {
	if t.omitted != nil {
		c = t.d.noteWithheld(c, *t.omitted)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return c.withGaps(t.mu.rejected).withDeferred(t.deferred, t.since)
}

// timeRangeOf returns the range of the floats, histograms and summaries of a batch's series.
func timeRangeOf(b *model.Batch) model.TimeRange {
	r := model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}
	include := func(t int64) {
		r.MinT = min(r.MinT, t)
		r.MaxT = max(r.MaxT, t)
	}
	for _, s := range b.Series {
		for _, t := range b.T[s.From:s.To] {
			include(t)
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			include(h.T)
		}
		for _, e := range b.Exemplars[s.EFrom:s.ETo] {
			if e.IsSummary() {
				include(e.T)
			}
		}
	}
	return r
}
