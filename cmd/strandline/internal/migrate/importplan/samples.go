package importplan

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// span is a time range in Unix milliseconds that includes both ends.
type span struct{ from, to int64 }

func allTime() span { return span{math.MinInt64, math.MaxInt64} }

// noTime returns the empty span, which can be extended.
func noTime() span { return span{math.MaxInt64, math.MinInt64} }

func (s span) isEmpty() bool { return s.from > s.to }

func (s span) contains(t int64) bool { return s.from <= t && t <= s.to }

func (s span) overlaps(other span) bool { return max(s.from, other.from) <= min(s.to, other.to) }

// with returns the smallest span that contains s and t.
func (s span) with(t int64) span { return s.union(span{t, t}) }

func (s span) union(other span) span { return span{min(s.from, other.from), max(s.to, other.to)} }

// appendRawTimes appends the timestamps of the floats and histograms of a series.
func appendRawTimes(dst []int64, b *model.Batch, x *model.BatchSeries) []int64 {
	dst = append(dst, b.T[x.From:x.To]...)
	for _, h := range b.Hist[x.HFrom:x.HTo] {
		dst = append(dst, h.T)
	}
	return dst
}

// appendDownsampledTimes appends the timestamps of the samples that the downsampled data of a series has kept.
func appendDownsampledTimes(dst []int64, b *model.Batch, x *model.BatchSeries) []int64 {
	for _, e := range b.Exemplars[x.EFrom:x.ETo] {
		if e.IsSummary() {
			dst = append(dst, e.Summary().T...)
		}
	}
	return dst
}

// AppendTimes appends the timestamps of all samples of a series, including downsampled ones, in no particular order.
func AppendTimes(dst []int64, b *model.Batch, x *model.BatchSeries) []int64 {
	return appendDownsampledTimes(appendRawTimes(dst, b, x), b, x)
}

// valueSpan returns the time range of the samples of a series, without its staleness markers.
func valueSpan(b *model.Batch, x *model.BatchSeries) span {
	s := noTime()
	for k := x.From; k < x.To; k++ {
		if !value.IsStaleNaN(b.V[k]) {
			s = s.with(b.T[k])
		}
	}
	for _, h := range b.Hist[x.HFrom:x.HTo] {
		if h.H != nil && !value.IsStaleNaN(h.H.Sum) || h.FH != nil && !value.IsStaleNaN(h.FH.Sum) {
			s = s.with(h.T)
		}
	}
	for _, t := range appendDownsampledTimes(nil, b, x) {
		s = s.with(t)
	}
	return s
}

// copySeries returns a batch with one series of b that shares no memory with b.
func copySeries(b *model.Batch, x *model.BatchSeries) *model.Batch {
	c := &model.Batch{T: slices.Clone(b.T[x.From:x.To]), V: slices.Clone(b.V[x.From:x.To])}
	if len(b.ST) > 0 {
		c.ST = slices.Clone(b.ST[x.From:x.To])
	}
	for _, h := range b.Hist[x.HFrom:x.HTo] {
		if h.H != nil {
			h.H = h.H.Copy()
		} else {
			h.FH = h.FH.Copy()
		}
		c.Hist = append(c.Hist, h)
	}
	for _, e := range b.Exemplars[x.EFrom:x.ETo] {
		e.Labels = slices.Clone(e.Labels)
		c.Exemplars = append(c.Exemplars, e)
	}
	c.Series = []model.BatchSeries{{Key: slices.Clone(x.Key), To: len(c.T), HTo: len(c.Hist), ETo: len(c.Exemplars)}}
	return c
}
