package bucketdata

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/model"
)

// coarserFactor is how many times more samples a coarser resolution must represent in an hour to be preferred.
// That happens only where the finer data starts or ends.
const coarserFactor = 2

// downsampled is the data of one series in one downsampled block, in time order.
type downsampled struct {
	resolution int64
	isCounter  bool // see hasCounterName
	windows    []*window
}

// addChunk appends the windows of a downsampled chunk that are in the step.
func (d *downsampled) addChunk(data []byte, s *step) error {
	a, err := decodeAggregates(data, d.resolution)
	if err != nil || len(a.windows) == 0 {
		return err
	}
	end := int64(math.MinInt64)
	if len(d.windows) > 0 {
		end = d.windows[len(d.windows)-1].maxT
	}
	if a.windows[len(a.windows)-1].maxT <= end {
		return fmt.Errorf("%w: it is not later than the previous chunk", errInvalidAggregates)
	}
	for i := range a.windows {
		w := &a.windows[i]
		if w.maxT <= end || !s.contains(w.maxT) {
			continue
		}
		if w.minT <= end { // Histograms and early releases of Thanos do not store where in its first window a chunk starts.
			w.place(float64(w.count), end+1, end)
		}
		d.windows = append(d.windows, w)
	}
	if a.histograms != nil {
		return nil
	}
	// connect fills in unknown increases, which a second search would mistake for stored ones.
	mayRepeat := d.isCounter && !slices.ContainsFunc(a.windows, func(w window) bool { return math.IsNaN(w.increase) })
	a.connect()
	if mayRepeat && a.missesRestart() {
		a.thorough = true
		a.connect()
	}
	return nil
}

func (w *window) hour() int64 { return floor(w.maxT, hour) }

func (w *window) hasHistograms() bool { return w.chunk.histograms != nil }

// addDownsampled selects the finest data for each hour. It changes raw accordingly, and returns the summaries
// of the half hours that overlap the selected time range.
func (r *seriesReader) addDownsampled(raw *model.Columns, sources []downsampled) []model.Exemplar {
	windows := mergeSources(sources)
	if addHistograms(raw, windows) {
		r.counts.histograms++
	}
	windows = replaceRaw(raw, slices.DeleteFunc(windows, (*window).hasHistograms))
	correctRounding(windows)
	var summaries []model.Exemplar
	last := math.NaN()
	for ofHour := range runs(windows, (*window).hour) {
		r.samples = r.samples[:0]
		for _, w := range ofHour {
			r.samples = w.appendSamples(r.samples, last)
			last = r.samples[len(r.samples)-1].v
		}
		middle := ofHour[0].hour() + model.DownsampleInterval
		half := sort.Search(len(r.samples), func(i int) bool { return r.samples[i].t >= middle })
		summaries = r.appendHalfHour(summaries, raw, r.samples[:half], sources[0].isCounter)
		summaries = r.appendHalfHour(summaries, raw, r.samples[half:], sources[0].isCounter)
	}
	sortColumns(raw)
	return summaries
}

// replaceRaw returns the windows of the hours in which raw has too few floats, and removes those floats.
func replaceRaw(raw *model.Columns, windows []*window) []*window {
	if len(raw.T) == 0 {
		return windows
	}
	var selected []*window
	var replaced []model.Estimate
	for ofHour := range runs(windows, (*window).hour) {
		start := ofHour[0].hour()
		from, _ := slices.BinarySearch(raw.T, start)
		to, _ := slices.BinarySearch(raw.T, start+hour)
		if countSamples(ofHour) > coarserFactor*(to-from) {
			selected = append(selected, ofHour...)
			replaced = append(replaced, model.Estimate{MinT: start, MaxT: start + hour - 1})
		}
	}
	raw.DropRanges(0, replaced)
	return selected
}

// appendHalfHour appends the summary of samples to dst, or the samples to raw if no summary can contain them.
func (r *seriesReader) appendHalfHour(dst []model.Exemplar, raw *model.Columns, samples []sample, isCounter bool) []model.Exemplar {
	if len(samples) == 0 {
		return dst
	}
	start := model.DownsampleStart(samples[0].t)
	if start > r.options.MaxT || start+model.DownsampleInterval <= r.options.MinT {
		return dst
	}
	if isCounter && slices.ContainsFunc(samples, func(s sample) bool { return s.gauge }) {
		r.counts.inexact++
	}
	summarize(&r.summary, samples, r.step.before)
	if !slices.ContainsFunc(r.summary.V, isSpecial) {
		return append(dst, r.summary.Exemplar())
	}
	r.counts.infinite++
	for _, s := range samples {
		appendFloat(raw, s.t, 0, s.v)
	}
	return dst
}

// isSpecial reports whether a summary cannot contain a value.
func isSpecial(v float64) bool { return math.IsNaN(v) || model.Unusual(v) }

// addHistograms appends the histograms of the hours in which raw has none, and reports whether there were any.
func addHistograms(raw *model.Columns, windows []*window) bool {
	covered := map[int64]bool{}
	for _, h := range raw.Hist {
		covered[floor(h.T, hour)] = true
	}
	isSelected := func(w *window) bool { return w.hasHistograms() && !covered[w.hour()] }
	before := len(raw.Hist)
	for len(windows) > 0 {
		first, n := windows[0], 1
		if isSelected(first) {
			for n < len(windows) && windows[n].chunk == first.chunk && windows[n].index == first.index+n && isSelected(windows[n]) {
				n++
			}
			raw.Hist = first.chunk.appendHistograms(raw.Hist, windows[:n])
		}
		windows = windows[n:]
	}
	return len(raw.Hist) > before
}

// mergeSources deduplicates the windows of replicas and resolutions. It stays with a replica until that has a gap,
// because replicas can have different values, so that each switch can look like a counter reset.
func mergeSources(sources []downsampled) []*window {
	merged := map[int64][]*window{} // by resolution
	for _, d := range sources {
		usesSecond := false
		merged[d.resolution] = mergeWindows(merged[d.resolution], d.windows, d.resolution, func(first, second int) bool {
			usesSecond = hasGap(first, second) || usesSecond && !hasGap(second, first)
			return usesSecond
		})
	}
	return mergeWindows(merged[fiveMinutes], merged[hour], hour, func(fine, coarse int) bool { return coarse > coarserFactor*fine })
}

// hasGap reports whether a replica lacks more samples of another one than jitter and a few failed scrapes explain.
func hasGap(samples, otherSamples int) bool {
	return samples == 0 || otherSamples-samples > 1+otherSamples/20
}

// mergeWindows returns the windows of either a or b for each aligned range of a width. prefersB receives their numbers of samples.
func mergeWindows(a, b []*window, width int64, prefersB func(a, b int) bool) []*window {
	merged := make([]*window, 0, max(len(a), len(b)))
	for len(a) > 0 && len(b) > 0 {
		end := floor(min(a[0].maxT, b[0].maxT), width) + width
		ofA, ofB := windowsBefore(a, end), windowsBefore(b, end)
		if prefersB(countSamples(ofA), countSamples(ofB)) {
			merged = append(merged, ofB...)
		} else {
			merged = append(merged, ofA...)
		}
		a = a[len(ofA):]
		b = b[len(ofB):]
	}
	merged = append(merged, a...)
	return append(merged, b...)
}

func windowsBefore(windows []*window, t int64) []*window {
	return windows[:sort.Search(len(windows), func(i int) bool { return windows[i].maxT >= t })]
}

func countSamples(windows []*window) (n int) {
	for _, w := range windows {
		n += w.count
	}
	return n
}

// summarize reduces the samples of one half hour. In addition to the marked samples, it keeps those that
// aligned queries require, as listed in shard/DOWNSAMPLING.md.
func summarize(summary *model.Summary, samples []sample, before int64) {
	start := model.DownsampleStart(samples[0].t)
	end := start + model.DownsampleInterval
	*summary = model.Summary{Before: before, T: summary.T[:0], V: summary.V[:0], Dropped: summary.Dropped[:0], Excess: summary.Excess[:0]}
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
}
