package bucketdata

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// coarserFactor is how many times more samples a coarser resolution must represent in an hour to be preferred.
// That happens only where the finer data starts or ends.
const coarserFactor = 2

// downsampled is the data of one series in one downsampled block, in time order.
type downsampled struct {
	resolution int64
	samples    []sample
	histograms []model.HistogramSample
}

// addChunk appends the part of a downsampled chunk that is in the step.
func (d *downsampled) addChunk(data []byte, metric string, s *step) error {
	a, err := decodeAggregates(data, d.resolution)
	if err != nil {
		return err
	}
	samples := slices.DeleteFunc(a.expand(metric), func(x sample) bool { return !s.contains(x.t) })
	if len(samples) > 0 && len(d.samples) > 0 && samples[0].t <= d.samples[len(d.samples)-1].t {
		// Early releases of Thanos did not store where in its first window a chunk starts.
		end := d.samples[len(d.samples)-1].t
		samples = slices.DeleteFunc(samples, func(x sample) bool { return x.t <= end })
		if len(samples) == 0 {
			return fmt.Errorf("%w: it is not later than the previous chunk", errInvalidAggregates)
		}
		samples[0].keep = true
	}
	d.samples = append(d.samples, samples...)
	for _, h := range a.histograms {
		if s.contains(h.T) {
			d.histograms = append(d.histograms, h)
		}
	}
	return nil
}

// addDownsampled selects the finest data for each hour. It changes raw accordingly, and returns the summaries
// of the half hours that overlap the selected time range.
func (r *seriesReader) addDownsampled(raw *model.Columns, sources []downsampled) []model.Exemplar {
	if addHistograms(raw, sources) {
		r.counts.histograms++
	}
	var selected []sample
	var replaced []model.Estimate
	for samples := range runs(mergeSources(sources), func(s sample) int64 { return floor(s.t, hour) }) {
		start := floor(samples[0].t, hour)
		from, _ := slices.BinarySearch(raw.T, start)
		to, _ := slices.BinarySearch(raw.T, start+hour)
		if len(samples) > coarserFactor*(to-from) {
			selected = append(selected, samples...)
			replaced = append(replaced, model.Estimate{MinT: start, MaxT: start + hour - 1})
		}
	}
	raw.DropRanges(0, replaced)

	var summaries []model.Exemplar
	for samples := range runs(selected, func(s sample) int64 { return model.DownsampleStart(s.t) }) {
		start := model.DownsampleStart(samples[0].t)
		switch {
		case start > r.options.MaxT || start+model.DownsampleInterval <= r.options.MinT:
		case slices.ContainsFunc(samples, isSpecial):
			for _, s := range samples {
				appendFloat(raw, s.t, 0, s.v)
			}
		default:
			summaries = append(summaries, summarize(samples, r.step.before).Exemplar())
		}
	}
	sortColumns(raw)
	return summaries
}

// isSpecial reports whether a summary cannot contain a sample. It stores -0 as 0.
func isSpecial(s sample) bool { return math.IsNaN(s.v) || s.v != 0 && model.Unusual(s.v) }

// addHistograms appends the histograms of the hours in which raw has none, and reports whether there were any.
// The counter aggregates of two blocks have different offsets, so a source is used wherever it has data.
func addHistograms(raw *model.Columns, sources []downsampled) bool {
	covered := map[int64]bool{}
	for _, h := range raw.Hist {
		covered[floor(h.T, hour)] = true
	}
	before := len(raw.Hist)
	finestFirst := slices.SortedStableFunc(slices.Values(sources), func(a, b downsampled) int { return cmp.Compare(a.resolution, b.resolution) })
	for _, d := range finestFirst {
		added := map[int64]bool{}
		for _, h := range d.histograms {
			if start := floor(h.T, hour); !covered[start] {
				raw.Hist = append(raw.Hist, h)
				added[start] = true
			}
		}
		maps.Copy(covered, added)
	}
	return len(raw.Hist) > before
}

// mergeSources deduplicates the floats of replicas and resolutions. It switches between sources only at the
// ends of windows, where a counter has its real values.
func mergeSources(sources []downsampled) []sample {
	merged := map[int64][]sample{} // by resolution
	for _, d := range sources {
		merged[d.resolution] = prefer(merged[d.resolution], d.samples, d.resolution, 1)
	}
	return prefer(merged[fiveMinutes], merged[hour], hour, coarserFactor)
}

// prefer returns, for each aligned range of a width, the samples of a, unless b has more than factor times as many.
func prefer(a, b []sample, width int64, factor int) []sample {
	if len(a) == 0 {
		return b
	}
	var out []sample
	for other := range runs(b, func(s sample) int64 { return floor(s.t, width) }) {
		start := floor(other[0].t, width)
		from, to := searchTime(a, start), searchTime(a, start+width)
		if len(other) > factor*(to-from) {
			out = append(out, a[:from]...)
			out = append(out, other...)
			a = a[to:]
		}
	}
	return append(out, a...)
}

// searchTime returns the index of the first sample that is not before t.
func searchTime(samples []sample, t int64) int {
	i, _ := slices.BinarySearchFunc(samples, t, func(s sample, t int64) int { return cmp.Compare(s.t, t) })
	return i
}

// summarize reduces the samples of one half hour. In addition to the marked samples, it keeps those that
// aligned queries require, as listed in shard/DOWNSAMPLING.md.
func summarize(samples []sample, before int64) model.Summary {
	start := model.DownsampleStart(samples[0].t)
	end := start + model.DownsampleInterval
	summary := model.Summary{Before: before}
	for i, s := range samples {
		isFirstAfter := func(t int64) bool { return s.t > t && samples[i-1].t <= t }
		if s.keep || i == 0 || i >= len(samples)-2 || s.t > end-minute || isFirstAfter(start) || isFirstAfter(end-fiveMinutes) {
			if s.v == 0 {
				s.v = 0 // not -0
			}
			summary.T = append(summary.T, s.t)
			summary.V = append(summary.V, s.v)
			summary.Dropped = append(summary.Dropped, 0)
			summary.Excess = append(summary.Excess, 0)
			continue
		}
		kept := len(summary.T) - 1
		summary.Dropped[kept]++
		summary.Excess[kept] += s.v - summary.V[kept]
		summary.Gauge = summary.Gauge || s.gauge
	}
	return summary
}
