package remotewrite

import (
	"bytes"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// importSamples is the number of samples at which a Buffer is full.
const importSamples = 20_000

// Buffer collects copies of samples and metadata from many batches for one call of Send. The zero value is
// empty. A Buffer must not be copied, and is not safe for concurrent use.
type Buffer struct {
	// SkipOverlap makes the server skip the periods in which it has its own samples of a series. Reset keeps it.
	SkipOverlap bool

	batch  model.Batch
	labels []byte  // the memory of the keys and exemplar labels in batch
	size   request // counts the contents; its series are scratch space
}

// Reset empties the buffer and keeps its memory.
func (f *Buffer) Reset() {
	f.batch.Reset()
	f.labels = f.labels[:0]
	f.size = request{series: f.size.series[:0]}
}

// Batch returns the contents, which are valid until the buffer is modified.
func (f *Buffer) Batch() *model.Batch { return &f.batch }

// Empty reports whether there is nothing to send.
func (f *Buffer) Empty() bool { return len(f.batch.Series)+len(f.batch.Metadata) == 0 }

// Full reports whether the buffer must be sent before more is added.
func (f *Buffer) Full() bool { return f.size.full(importSamples) }

// Add copies the beginning of a series of b until the buffer is full, and removes it from rest.
func (f *Buffer) Add(b *model.Batch, rest *model.BatchSeries) {
	f.size.batch = b
	f.size.keepsSummaries = true
	for !isEmpty(rest) && !f.Full() {
		f.size.series = f.size.series[:0]
		f.size.take(rest, importSamples)
		f.copy(b, &f.size.series[0])
	}
	f.size.batch = nil
}

// AddMetadata copies the metadata of a metric.
func (f *Buffer) AddMetadata(m model.Metadata) {
	for _, text := range []*string{&m.Metric, &m.Type, &m.Help, &m.Unit} {
		*text = strings.Clone(*text)
		f.size.bytes += len(*text)
	}
	f.batch.Metadata = append(f.batch.Metadata, m)
}

func (f *Buffer) copy(from *model.Batch, part *model.BatchSeries) {
	to := &f.batch
	if f.continuesLastSeries(part) {
		f.size.bytes -= len(part.Key)
	} else {
		to.Series = append(to.Series, model.BatchSeries{Key: f.copyLabels(part.Key), From: len(to.T), HFrom: len(to.Hist), EFrom: len(to.Exemplars)})
	}
	if len(from.ST) > 0 || len(to.ST) > 0 {
		to.ST = append(to.ST, make([]int64, len(to.T)-len(to.ST))...)
		for i := part.From; i < part.To; i++ {
			to.ST = append(to.ST, from.StartAt(i))
		}
	}
	to.T = append(to.T, from.T[part.From:part.To]...)
	to.V = append(to.V, from.V[part.From:part.To]...)
	for _, h := range from.Hist[part.HFrom:part.HTo] {
		if h.H != nil {
			h.H = h.H.Copy()
		} else {
			h.FH = h.FH.Copy()
		}
		to.Hist = append(to.Hist, h)
	}
	for _, e := range from.Exemplars[part.EFrom:part.ETo] {
		e.Labels = f.copyLabels(e.Labels)
		to.Exemplars = append(to.Exemplars, e)
	}
	last := &to.Series[len(to.Series)-1]
	last.To = len(to.T)
	last.HTo = len(to.Hist)
	last.ETo = len(to.Exemplars)
}

// continuesLastSeries reports whether a part can be appended to the last entry without changing the order of samples.
// A file with one line per sample would otherwise repeat the labels for each.
func (f *Buffer) continuesLastSeries(part *model.BatchSeries) bool {
	if len(f.batch.Series) == 0 {
		return false
	}
	last := &f.batch.Series[len(f.batch.Series)-1]
	return last.HFrom == last.HTo && last.EFrom == last.ETo && part.HFrom == part.HTo && bytes.Equal(last.Key, part.Key)
}

func (f *Buffer) copyLabels(text []byte) []byte {
	start := len(f.labels)
	f.labels = append(f.labels, text...)
	return slices.Clip(f.labels[start:])
}
