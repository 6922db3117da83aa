package ingest

import (
	"bytes"
	"fmt"
	"io"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// batchSamples and batchBytes end a batch of the text parsers.
	batchSamples = 20000
	batchBytes   = 1 << 20
	// maxLine is the maximum length of a JSON line in bytes.
	maxLine = 64 << 20
	// maxTextLine bounds one of OpenMetrics, which has one sample: room for the labels of a
	// series and of an exemplar, in which a character may be escaped.
	maxTextLine = 5 * model.MaxLabels
	// lineMemoryPerByte is the memory that parsing takes per byte of a line with very short labels.
	lineMemoryPerByte = 24
)

// textBatch collects the samples of a text and emits them in batches.
type textBatch struct {
	d          *decoder
	emit       func(*model.Batch) error
	reject     func(key []byte, reason error) // called for invalid series, which are skipped
	budget     *budget
	keys       keyBuilder
	collisions *collisions // nil if they are not checked

	key   seriesKey         // of the current series
	start model.BatchSeries // the ends of the columns when the current series began
	size  int               // bytes of the batch's labels, histograms and metadata
	bad   BadLines

	largestHistogram int64 // memory reserved for decoding one histogram
}

// newTextBatch returns a textBatch without limits, whose finish method reports the invalid series.
func newTextBatch(emit func(*model.Batch) error) *textBatch {
	t := &textBatch{d: &decoder{}, emit: emit}
	t.reject = func(key []byte, reason error) { t.bad.add(fmt.Errorf("series %s: %w", keyText(key), reason)) }
	return t
}

// newTextBatch returns a textBatch that stores its samples within the limits of the request. The caller must pass its
// decoder to Handler.release.
func (r *Request) newTextBatch() *textBatch {
	return &textBatch{d: r.h.decoders.Get(), emit: r.store, reject: r.Reject, budget: &r.budget}
}

// lineReader returns a reader for a format that has one line per sample or point.
func (t *textBatch) lineReader(r io.Reader) *recordReader {
	return t.recordReader(r, maxTextLine, func(size int64) int64 { return lineMemoryPerByte * size })
}

// begin makes the series with some labels the current one. If it returns true, the caller adds samples and then calls end.
// A series with invalid labels or without a metric name is rejected.
func (t *textBatch) begin(ls []labels.Label) (ok bool, err error) {
	t.keys.build(&t.key, ls)
	return t.beginKey()
}

// beginKey is begin for the series in t.key.
func (t *textBatch) beginKey() (ok bool, err error) {
	if size := t.keys.extraSize; size > 0 {
		if err := t.budget.expand(size); err != nil {
			return false, err
		}
	}
	if t.key.invalid != nil {
		t.reject(t.key.bytes, t.key.invalid)
		return false, t.budget.expand(costRejection)
	}

	if n := len(t.d.batch.Series); n > 0 && bytes.Equal(t.d.batch.Series[n-1].Key, t.key.bytes) {
		t.start = t.d.begin()
	} else {
		t.addSeries()
	}
	return true, nil
}

func (t *textBatch) addSeries() {
	t.start = t.d.begin()
	t.start.Key = append(t.d.allocate(len(t.key.bytes)), t.key.bytes...)
	t.d.batch.Series = append(t.d.batch.Series, t.start)
	t.size += len(t.key.bytes)
}

// end closes the current series, and emits the batch if it is full.
func (t *textBatch) end() error {
	t.closeSeries()
	if t.collisions != nil {
		if err := t.collisions.check(t); err != nil {
			return err
		}
	}
	return t.flushIfFull()
}

func (t *textBatch) closeSeries() {
	b := &t.d.batch
	s := &b.Series[len(b.Series)-1]
	s.To, s.HTo, s.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
}

// addMetadata adds the metadata of a family to the batch. It must not be called inside a series.
func (t *textBatch) addMetadata(m model.Metadata) error {
	md := &t.d.batch.Metadata
	if n := len(*md); n > 0 && (*md)[n-1].Metric == m.Metric {
		(*md)[n-1] = m
		return nil
	}
	size := costMetadata + m.Size()
	if err := t.budget.expand(int64(size)); err != nil {
		return err
	}
	if t.size += size; len(*md) > 0 {
		if err := t.flushIfFull(); err != nil {
			return err
		}
	}
	*md = append(*md, m)
	return nil
}

// split emits the batch and continues the current series in the next one.
func (t *textBatch) split() error {
	t.closeSeries()
	if err := t.flush(); err != nil {
		return err
	}
	t.addSeries()
	return t.budget.expand(int64(len(t.key.bytes)))
}

func (t *textBatch) flushIfFull() error {
	if b := &t.d.batch; len(b.T)+len(b.Hist)+len(b.Exemplars) < batchSamples && t.size < batchBytes {
		return nil
	}
	return t.flush()
}

// flush emits the batch unless it is empty.
func (t *textBatch) flush() error {
	b := &t.d.batch
	if len(b.Series) == 0 && len(b.Metadata) == 0 {
		return nil
	}
	err := t.emit(b)
	t.d.reset(0)
	t.size = 0
	return err
}

// finish emits the last batch, and returns a *BadLines if any line was skipped.
func (t *textBatch) finish() error {
	if err := t.flush(); err != nil || t.bad.Count == 0 {
		return err
	}
	return &t.bad
}
