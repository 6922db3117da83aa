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
	findings []finding // the missing samples; empty if the window is verified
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
	estimates := countEstimates(want)
	for _, c := range pairs.conflicts { // Two scrapers or rule evaluators can use the same timestamps.
		own = append(own, c.got)
		if c.want.estimate {
			estimates--
		}
	}
	own = sortSamples(own)
	var covered []model.TimeRange
	if len(own) > 0 {
		covered = coveredRanges(own, got, r, scrapeInterval(want, maxOwnGap))
	}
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
	p.Overlapping += len(overlapping) + len(pairs.conflicts)
	p.Estimates += estimates - countEstimates(overlapping)
	p.overlaps = appendConflicts(p.overlaps, key, pairs.conflicts)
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
//
// all also has the samples that both servers share. A period extends to such a sample if it is the adjacent scrape,
// because the source has imported the destination's scrapes before and after its own.
func coveredRanges(samples, all []sample, window model.TimeRange, defaultInterval int64) (ranges []model.TimeRange) {
	interval := scrapeInterval(samples, defaultInterval)
	maxGap := min(3*interval, maxOwnGap)
	margin := interval + interval/10 // for jitter
	reach := interval + interval/2   // less than the distance of two scrapes with a failed one between them
	for len(samples) > 0 {
		n := 1
		for n < len(samples) && !samples[n-1].isStale() && samples[n].t-samples[n-1].t <= maxGap {
			n++
		}
		r := model.TimeRange{MinT: samples[0].t, MaxT: samples[n-1].t}
		if before := within(all, model.TimeRange{MinT: r.MinT - reach, MaxT: r.MinT - 1}); len(before) > 0 && !before[len(before)-1].isStale() {
			r.MinT = before[len(before)-1].t
		}
		if after := within(all, model.TimeRange{MinT: r.MaxT + 1, MaxT: r.MaxT + reach}); len(after) > 0 && !samples[n-1].isStale() {
			r.MaxT = after[0].t
		}
		if len(ranges) == 0 && samples[0].t-window.MinT < margin {
			r.MinT = window.MinT
		}
		if n == len(samples) && window.MaxT-samples[n-1].t < margin && !samples[n-1].isStale() {
			r.MaxT = window.MaxT
		}
		ranges = append(ranges, r)
		samples = samples[n:]
	}
	return ranges
}

// scrapeInterval returns the median distance of sorted samples, but at most maxOwnGap.
func scrapeInterval(samples []sample, fallback int64) int64 {
	if len(samples) < 2 {
		return fallback
	}
	gaps := make([]int64, len(samples)-1)
	for i := range gaps {
		gaps[i] = samples[i+1].t - samples[i].t
	}
	slices.Sort(gaps)
	return min(gaps[(len(gaps)-1)/2], maxOwnGap)
}
