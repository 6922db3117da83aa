package waste

import (
	"context"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// droppedSeriesBytes is the memory of a droppedSeries and its model.Series, without their labels and key.
	droppedSeriesBytes = 224
	// mergedSampleBytes is the memory that merging needs per sample, without the buckets of a histogram.
	mergedSampleBytes = 96
)

// dropReader selects the series that would be stored if some drops had always been in effect.
type dropReader struct {
	stored model.Reader
	drops  ingest.Drops
	labels map[string]bool // that are dropped from any metric
}

// newDropReader returns a reader that selects through a dropReader. It does not change label names, label values or
// exemplars, which PromQL does not read.
func newDropReader(r model.Reader, drops ingest.Drops) model.Reader {
	d := &dropReader{stored: r, drops: drops, labels: map[string]bool{}}
	for drop, inEffect := range drops {
		if inEffect && drop.Label != "" {
			d.labels[drop.Label] = true
		}
	}
	return model.Wrap(r, model.Middleware{Select: d.selectStreams})
}

// selectStreams is a model.Middleware. It does not divide the selections, because dropping labels reorders and merges series.
func (d *dropReader) selectStreams(ctx context.Context, reqs []*model.SelectRequest, _ model.SelectFunc) ([]*model.Stream, error) {
	stored := make([]*model.SelectRequest, len(reqs))
	for i, req := range reqs {
		stored[i] = &model.SelectRequest{MinT: req.MinT, MaxT: req.MaxT, MaxSeries: req.MaxSeries, Narrowed: req.Narrowed}
		for _, m := range req.Matchers {
			// A matcher that accepts series without the label can select series that it rejects now.
			if !d.labels[m.Name] || !m.Matches("") {
				stored[i].Matchers = append(stored[i].Matchers, m)
			}
		}
	}
	selections, err := model.SelectAll(ctx, d.stored, stored)
	if err != nil {
		return nil, err
	}
	out := make([]*model.Selection, len(reqs))
	for i, sel := range selections {
		series, err := d.apply(budget.Of(ctx), sel.Series, reqs[i].Matchers)
		if err != nil {
			model.CloseAll(selections)
			return nil, err
		}
		out[i] = &model.Selection{Series: series, Release: sel.Close}
	}
	return model.Streams(out, nil)
}

// apply returns the sorted series that match after the drops.
func (d *dropReader) apply(read *budget.Read, stored []model.Series, ms []*labels.Matcher) ([]model.Series, error) {
	memory := budget.Meter{Read: read}
	var list []*droppedSeries
	changed := false
	for _, s := range stored {
		before := s.Labels()
		after := d.drops.Apply(before)
		rejects := func(m *labels.Matcher) bool { return d.labels[m.Name] && !m.Matches(after.Get(m.Name)) }
		if after.IsEmpty() || slices.ContainsFunc(ms, rejects) {
			changed = true
			continue
		}
		changed = changed || !labels.Equal(before, after)
		list = append(list, &droppedSeries{labels: after, inputs: []model.Series{s}, read: read})
		if err := memory.Add(droppedSeriesBytes + 2*int(after.ByteSize())); err != nil {
			return nil, err
		}
	}
	if !changed { // The stored series support faster ways of reading.
		memory.ReleaseTo(0)
		return stored, nil
	}
	slices.SortStableFunc(list, func(a, b *droppedSeries) int { return labels.Compare(a.labels, b.labels) })
	var out []model.Series
	var last *droppedSeries
	for _, s := range list {
		if last != nil && labels.Equal(last.labels, s.labels) {
			last.inputs = append(last.inputs, s.inputs...)
			continue
		}
		last = s
		out = append(out, model.NewSeries(s.labels, s.Read))
	}
	return out, nil
}

// droppedSeries consists of the stored series that have the same labels after the drops.
type droppedSeries struct {
	labels labels.Labels
	inputs []model.Series
	read   *budget.Read
}

// mergedSample is a histogram if H or FH is set, and otherwise a float.
type mergedSample struct {
	model.HistogramSample
	v float64
}

// Read implements model.Series.Read. As in the storage, samples with the same timestamp overwrite each other.
func (s *droppedSeries) Read(dst *model.Columns) error {
	if len(s.inputs) == 1 {
		return s.inputs[0].Read(dst)
	}
	memory := budget.Meter{Read: s.read}
	defer memory.ReleaseTo(0)
	samples := map[int64]mergedSample{}
	hasStarts := false
	for _, input := range s.inputs {
		c := model.Columns{Context: dst.Context, Fill: dst.Fill}
		if err := input.Read(&c); err != nil {
			return err
		}
		if err := memory.GrowTo((len(samples) + len(c.T) + len(c.Hist)) * mergedSampleBytes); err != nil {
			return err
		}
		for i, t := range c.T {
			if _, taken := samples[t]; taken && value.IsStaleNaN(c.V[i]) {
				continue // The write path keeps a stale marker from overwriting a sample.
			}
			sample := mergedSample{HistogramSample: model.HistogramSample{T: t}, v: c.V[i]}
			if len(c.ST) > 0 {
				sample.ST = c.ST[i]
				hasStarts = true
			}
			samples[t] = sample
		}
		for _, h := range c.Hist {
			samples[h.T] = mergedSample{HistogramSample: h}
		}
	}
	for _, t := range slices.Sorted(maps.Keys(samples)) {
		sample := samples[t]
		if sample.H != nil || sample.FH != nil {
			dst.Hist = append(dst.Hist, sample.HistogramSample)
			continue
		}
		dst.T = append(dst.T, t)
		dst.V = append(dst.V, sample.v)
		if hasStarts {
			dst.ST = append(dst.ST, sample.ST)
		}
	}
	return nil
}
