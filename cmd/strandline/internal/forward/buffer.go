package forward

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// bufferBytes is the size at which a buffer is sent. Its requests need about as much memory again.
	bufferBytes = 1 << 20
	// maxLanes is the maximum number of concurrent requests per buffer.
	maxLanes = 4
	// historyAge is the age, in milliseconds, from which a sample counts as imported if it has that age when it is
	// written. It is the default time after which a series becomes inactive.
	historyAge = 15 * 60 * 1000

	seriesBytes = 72 // model.BatchSeries
	floatBytes  = 24
)

// buffer collects relabeled samples until they are sent. One worker uses it at a time.
type buffer struct {
	batch model.Batch
	keys  []byte
	bytes int
	lanes map[lane][]model.BatchSeries // of the last flush, whose memory the next one reuses

	historyBefore int64 // older samples were imported
}

// hasHistory reports whether the buffer has imported samples. A standby must not count their series against its limits.
func (b *buffer) hasHistory() bool {
	return slices.ContainsFunc(b.batch.T, func(t int64) bool { return t < b.historyBefore }) ||
		slices.ContainsFunc(b.batch.Hist, func(h model.HistogramSample) bool { return h.T < b.historyBefore })
}

func (b *buffer) reset() {
	b.batch.Reset()
	b.keys = b.keys[:0]
	b.bytes = 0
}

// sendError is a failure of the receiver rather than of the storage.
type sendError struct{ error }

func (e sendError) Unwrap() error { return e.error }

// transmit sends the samples that read passes to its argument. It returns nil only if the receiver has stored or
// rejected all of them. since is cursor.Since.
func (d *destination) transmit(ctx context.Context, since int64, read func(emit func(*model.Batch) error) error) error {
	var b *buffer
	select {
	case b = <-d.buffers:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() {
		b.reset()
		d.buffers <- b
	}()
	b.historyBefore = since - historyAge
	minT := int64(math.MinInt64)
	if limit := time.Duration(d.Config.QueueConfig.SampleAgeLimit); limit > 0 {
		minT = d.o.Now().Add(-limit).UnixMilli()
	}
	err := read(func(src *model.Batch) error {
		now := time.Now()
		for i := range src.Series {
			d.add(b, src, &src.Series[i], minT, now)
			if b.bytes < bufferBytes {
				continue
			}
			if err := d.flush(ctx, b); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.flush(ctx, b)
}

// add copies the samples of one entry that the configuration selects. src must have a start timestamp for each float.
func (d *destination) add(b *buffer, src *model.Batch, s *model.BatchSeries, minT int64, now time.Time) {
	if b.keys == nil { // growing it would copy the keys several times
		b.keys = make([]byte, 0, bufferBytes)
	}
	start := len(b.keys)
	b.keys = d.relabeler.appendKey(b.keys, s.Key, now)
	if len(b.keys) == start {
		d.metrics.relabeled.Add(float64(s.To - s.From + s.HTo - s.HFrom))
		return
	}
	dst := &b.batch
	entry := model.BatchSeries{Key: b.keys[start:], From: len(dst.T), HFrom: len(dst.Hist), EFrom: len(dst.Exemplars)}
	for i := s.From; i < s.To; i++ {
		if src.T[i] < minT {
			d.metrics.tooOld.Inc()
			continue
		}
		dst.T = append(dst.T, src.T[i])
		dst.V = append(dst.V, src.V[i])
		dst.ST = append(dst.ST, src.ST[i])
		b.bytes += floatBytes
	}
	for _, h := range src.Hist[s.HFrom:s.HTo] {
		switch {
		case !d.sendsHistograms:
			d.dropHistogram()
		case h.T < minT:
			d.metrics.tooOld.Inc()
		default:
			dst.Hist = append(dst.Hist, h)
			b.bytes += h.Size()
		}
	}
	for _, e := range src.Exemplars[s.EFrom:s.ETo] {
		if d.Config.SendExemplars && e.T >= minT {
			dst.Exemplars = append(dst.Exemplars, e)
			b.bytes += floatBytes + len(e.Labels)
		}
	}
	entry.To = len(dst.T)
	entry.HTo = len(dst.Hist)
	entry.ETo = len(dst.Exemplars)
	dst.Series = append(dst.Series, entry)
	b.bytes += seriesBytes + len(entry.Key)
}

// lane is a part of a buffer that is sent in order.
type lane struct {
	replica string
	number  uint64
}

// divide assigns the series to count lanes per replica.
func (b *buffer) divide(count int, replicaLabel string) {
	if b.lanes == nil {
		b.lanes = map[lane][]model.BatchSeries{}
	}
	for key, series := range b.lanes {
		b.lanes[key] = series[:0]
	}
	for _, s := range b.batch.Series {
		key := lane{number: model.HashKey(s.Key) % uint64(count)}
		if replicaLabel != "" {
			key.replica = string(model.KeyValue(s.Key, replicaLabel))
		}
		b.lanes[key] = append(b.lanes[key], s)
	}
	maps.DeleteFunc(b.lanes, func(_ lane, series []model.BatchSeries) bool { return len(series) == 0 })
}

// flush sends a buffer and empties it. All samples of a series are in one lane. The senders of an HA pair have separate
// lanes, because the HA tracker of Mimir and Cortex can accept or discard a request by its first series.
func (d *destination) flush(ctx context.Context, b *buffer) error {
	if len(b.batch.Series) == 0 {
		return nil
	}
	defer b.reset()
	queue := &d.Config.QueueConfig
	concurrency := min(maxLanes, queue.MaxShards)
	count := min(concurrency, 1+(len(b.batch.T)+len(b.batch.Hist))/queue.MaxSamplesPerSend)
	b.divide(count, d.o.ReplicaLabel)
	sender := d.sender
	if b.hasHistory() {
		sender = d.historySender
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrency)
	for _, series := range b.lanes {
		part := b.batch
		part.Series = series
		g.Go(func() error {
			result, err := sender.Send(ctx, &part)
			d.count(result)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return sendError{err}
	}
	return nil
}
