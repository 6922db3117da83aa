package samplediff

import (
	"maps"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// maxOwnGap is the maximum distance, in milliseconds, of two samples that cover the time between them. It is the
// default lookback delta of PromQL.
const maxOwnGap = 5 * 60 * 1000

// Tally classifies the samples of the source.
type Tally struct {
	Samples       int // all of them, including estimates
	Overlapping   int // not sent, because the destination has its own samples of the series at that time
	NaN           int // not sent, because the destination drops NaN values
	CustomBuckets int // not sent, because the destination cannot represent native histograms with custom buckets
	Converted     int // native histograms that the destination stores as several float series
	Estimates     int // copied in place of the samples that downsampling has dropped
	StaleMarkers  int // sent, but not verified, because the destination does not return them
}

func (t *Tally) add(x Tally) {
	t.Samples += x.Samples
	t.Overlapping += x.Overlapping
	t.NaN += x.NaN
	t.CustomBuckets += x.CustomBuckets
	t.Converted += x.Converted
	t.Estimates += x.Estimates
	t.StaleMarkers += x.StaleMarkers
}

// unsent is the data of a series that the destination lacks.
type unsent struct {
	key       string
	samples   []sample
	exemplars []model.Exemplar
}

// plan is what remains to be copied in a window.
type plan struct {
	Tally
	unsent   []unsent
	findings []finding // missing samples and different values; empty if the window is verified
	overlaps []finding // the samples in Tally.Overlapping
	bytes    int       // of the larger window
}

// newPlan compares the windows of the source and of a destination that has the given fidelity.
func newPlan(source, destination *window, fidelity Fidelity, relative float64) *plan {
	p := &plan{bytes: max(source.bytes, destination.bytes)}
	for _, key := range slices.Sorted(maps.Keys(source.series)) {
		s := source.series[key]
		p.Samples += len(s.samples)
		t := toleranceFor(relative, Exact, fidelity, s.samples)
		samples := s.samples
		var converted []sample
		if fidelity == VictoriaMetrics {
			samples, converted = p.splitForVictoriaMetrics(samples)
		}
		missing := p.findMissing(key, samples, s.downsampled, destination.get(key).samples, source.TimeRange, t)
		if len(converted) > 0 {
			t.countsOnly = true
			missing = append(missing, p.findMissing(key, converted, nil, destination.get(countKey(key)).samples, source.TimeRange, t)...)
			missing = sortSamples(missing)
		}
		if len(missing) == 0 {
			continue
		}
		p.unsent = append(p.unsent, unsent{key, missing, s.exemplars})
		if fidelity == QueryAPI {
			missing = slices.Clone(missing)
			p.StaleMarkers += remove(&missing, sample.isStale)
		}
		p.findings = appendFinding(p.findings, Missing, key, missing)
	}
	return p
}

// splitForVictoriaMetrics separates floats from histograms, and counts the samples that it cannot store.
func (p *plan) splitForVictoriaMetrics(samples []sample) (floats, histograms []sample) {
	for _, s := range samples {
		switch h := s.histogram; {
		case VictoriaMetrics.omits(s):
			p.NaN++
		case h == nil:
			floats = append(floats, s)
		case h.H != nil && h.H.UsesCustomBuckets(), h.FH != nil && h.FH.UsesCustomBuckets():
			p.CustomBuckets++ // It would compute the bounds as if the buckets were exponential.
		default:
			p.Converted++
			histograms = append(histograms, s)
		}
	}
	return floats, histograms
}

// countKey returns the key of the series NAME_count that belongs to a histogram.
func countKey(key string) string {
	b := labels.NewBuilder(model.LabelsOf(key))
	b.Set(commonmodel.MetricNameLabel, b.Get(commonmodel.MetricNameLabel)+"_count")
	return string(model.AppendKey(nil, b.Labels()))
}

// findMissing returns the samples that the destination lacks, except in the periods in which it has its own.
func (p *plan) findMissing(key string, want []sample, downsampled []model.TimeRange, got []sample, r model.TimeRange, t tolerance) []sample {
	pairs := match(want, got, t)
	own := pairs.extra
	for _, c := range pairs.conflicts {
		if c.want.estimate { // The destination has the sample that downsampling has dropped.
			own = append(own, c.got)
		}
	}
	own = sortSamples(own)
	replaced := remove(&pairs.conflicts, func(c conflict) bool { return c.want.estimate })
	p.findings = appendConflicts(p.findings, key, pairs.conflicts)

	covered := coveredRanges(own, r, scrapeInterval(want, maxOwnGap))
	for _, interval := range downsampled {
		if len(within(own, interval)) > 0 { // Estimates between real samples could look like counter resets.
			covered = append(covered, interval)
		}
	}
	var missing, overlapping []sample
	for _, s := range pairs.missing {
		if contains(covered, s.t) {
			overlapping = append(overlapping, s)
		} else {
			missing = append(missing, s)
		}
	}
	p.Overlapping += len(overlapping) + replaced
	p.Estimates += countEstimates(want) - countEstimates(overlapping) - replaced
	p.overlaps = appendFinding(p.overlaps, Missing, key, overlapping)
	return missing
}

func countEstimates(samples []sample) (n int) {
	for _, s := range samples {
		if s.estimate {
			n++
		}
	}
	return n
}

// coveredRanges returns the periods of a window in which a series has samples without a gap or a stale marker. A period
// that ends within one scrape interval of the window's edge is assumed to continue in the next window. A single sample
// is assumed to have defaultInterval.
func coveredRanges(samples []sample, window model.TimeRange, defaultInterval int64) (ranges []model.TimeRange) {
	for len(samples) > 0 {
		n := 1
		for n < len(samples) && !samples[n-1].isStale() && samples[n].t-samples[n-1].t <= maxOwnGap {
			n++
		}
		r := model.TimeRange{MinT: samples[0].t, MaxT: samples[n-1].t}
		interval := scrapeInterval(samples[:n], defaultInterval)
		if len(ranges) == 0 && r.MinT-window.MinT < interval {
			r.MinT = window.MinT
		}
		if n == len(samples) && window.MaxT-r.MaxT < interval && !samples[n-1].isStale() {
			r.MaxT = window.MaxT
		}
		ranges = append(ranges, r)
		samples = samples[n:]
	}
	return ranges
}

// scrapeInterval returns the mean distance of sorted samples plus 10% for jitter, but at most maxOwnGap.
func scrapeInterval(samples []sample, fallback int64) int64 {
	if len(samples) < 2 {
		return fallback
	}
	mean := (samples[len(samples)-1].t - samples[0].t) / int64(len(samples)-1)
	return min(mean+mean/10, maxOwnGap)
}
