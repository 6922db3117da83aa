package scraper

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// A write and a confirmation each cost more than a small scrape. Small scrapes therefore wait for the next round, in which
// they call Lease.Confirm concurrently, so that the calls share a request, and are then merged into one batch. Rounds are
// aligned to the clock, so that the nodes of a cluster also share fsyncs. No round waits for the previous one.

const (
	// maxRoundPeriod is short enough that rules see a scrape in time.
	maxRoundPeriod = 400 * time.Millisecond
	// minRoundsPerInterval leaves most of a scrape interval for the request and the write.
	minRoundsPerInterval = 8
	// mergePeriod is the time for the scrapes of a round to get their confirmation and build their batches.
	mergePeriod = maxRoundPeriod / 16
	// maxMergedKeyBytes is the size of the keys at which a merged batch accepts no more scrapes.
	maxMergedKeyBytes = 1 << 20
)

// roundPeriod returns the time between the rounds for a scrape interval, on a node with a number of targets. It returns 0 if a
// scrape would usually be the only one in its round. Each period divides the longer ones, so that their rounds coincide.
func roundPeriod(interval time.Duration, targets int) time.Duration {
	period := maxRoundPeriod
	for period > interval/minRoundsPerInterval {
		period /= 2
	}
	if period < mergePeriod || period*time.Duration(targets) < interval {
		return 0
	}
	return period
}

// awaitRound waits for the round of a small scrape that has taken some time so far. It reports whether the scrape should be
// merged with others.
func (t *term) awaitRound(interval, elapsed time.Duration) (merge bool) {
	t.mu.Lock()
	period := roundPeriod(interval, len(t.mu.targets))
	t.mu.Unlock()
	if period > 0 && elapsed < interval/2 { // a slower scrape could delay the next one
		clock.Sleep(t.ctx, clock.Real{}, clock.UntilMultiple(time.Now(), period))
	}
	return period > 0
}

// merger combines the batches that arrive within the same mergePeriod. The zero value is ready, and safe for concurrent use.
type merger struct {
	buffers budget.Pool[model.Batch]

	mu struct {
		sync.Mutex
		open *mergedWrite // accepts more batches; may be nil
	}
}

// mergedWrite is one write of several batches.
type mergedWrite struct {
	batches  []*model.Batch
	keyBytes int

	done    chan struct{}        // closed when the following fields are set
	results []model.AppendResult // for each batch
	err     error
}

// append stores a batch. The result has only the rejections, with the positions in that batch. All calls
// must have the same context and an equivalent appender, because the first caller writes for the others.
func (m *merger) append(ctx context.Context, to ingest.Appender, b *model.Batch) (model.AppendResult, error) {
	w, position := m.join(b)
	if position == 0 {
		clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), mergePeriod))
		m.seal(w)
		w.results, w.err = m.write(ctx, to, w.batches)
		close(w.done)
	}
	<-w.done
	switch {
	case w.err == nil:
		return w.results[position], nil
	case len(w.batches) == 1, ctx.Err() != nil, isTemporary(w.err), errors.Is(w.err, context.DeadlineExceeded):
		return model.AppendResult{}, w.err
	}
	return to.Append(ctx, b) // Another batch or the total size may be the cause.
}

// join adds a batch to the open write or to a new one.
func (m *merger) join(b *model.Batch) (w *mergedWrite, position int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.open == nil || m.mu.open.keyBytes >= maxMergedKeyBytes {
		m.mu.open = &mergedWrite{done: make(chan struct{})}
	}
	w = m.mu.open
	w.batches = append(w.batches, b)
	for i := range b.Series {
		w.keyBytes += len(b.Series[i].Key)
	}
	return w, len(w.batches) - 1
}

// seal keeps further batches from joining a write.
func (m *merger) seal(w *mergedWrite) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.open == w {
		m.mu.open = nil
	}
}

// write stores batches as one, and returns the rejections of each.
func (m *merger) write(ctx context.Context, to ingest.Appender, batches []*model.Batch) ([]model.AppendResult, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	merged := m.buffers.Get()
	if merged == nil {
		merged = &model.Batch{}
	}
	for _, b := range batches {
		appendBatch(merged, b)
	}
	res, err := to.Append(ctx, merged)
	merged.Reset()
	m.buffers.Put(merged)
	if err != nil {
		return nil, err
	}
	return splitRejections(res, batches), nil
}

// appendBatch adds the contents of b to merged, which then shares its keys and references.
func appendBatch(merged, b *model.Batch) {
	for _, s := range b.Series {
		s.From += len(merged.T)
		s.To += len(merged.T)
		s.HFrom += len(merged.Hist)
		s.HTo += len(merged.Hist)
		s.EFrom += len(merged.Exemplars)
		s.ETo += len(merged.Exemplars)
		merged.Series = append(merged.Series, s)
	}
	merged.Refs = append(merged.Refs, b.Refs...)
	for len(merged.Refs) < len(merged.Series) { // stale markers have no references
		merged.Refs = append(merged.Refs, nil)
	}

	// ST must be empty or as long as T.
	if len(b.ST) > 0 || len(merged.ST) > 0 {
		merged.ST = append(padded(merged.ST, len(merged.T)), b.ST...)
		merged.ST = padded(merged.ST, len(merged.T)+len(b.T))
	}
	merged.T = append(merged.T, b.T...)
	merged.V = append(merged.V, b.V...)
	merged.Hist = append(merged.Hist, b.Hist...)
	merged.Exemplars = append(merged.Exemplars, b.Exemplars...)
	merged.Metadata = append(merged.Metadata, b.Metadata...)
}

// padded extends a column of start timestamps with zeros to a length.
func padded(starts []int64, length int) []int64 {
	return append(starts, make([]int64, length-len(starts))...)
}

// splitRejections assigns the rejections of a merged batch to its parts.
func splitRejections(res model.AppendResult, batches []*model.Batch) []model.AppendResult {
	results := make([]model.AppendResult, len(batches))
	for _, r := range res.Rejected {
		i := 0
		for ; r.Series >= len(batches[i].Series); i++ {
			r.Series -= len(batches[i].Series)
		}
		results[i].Rejected = append(results[i].Rejected, r)
	}
	for _, r := range res.Undescribed {
		i := 0
		for ; r.Metadata >= len(batches[i].Metadata); i++ {
			r.Metadata -= len(batches[i].Metadata)
		}
		results[i].Undescribed = append(results[i].Undescribed, r)
	}
	return results
}
