package samplediff

import (
	"math"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// replicaOffset is the maximum time, in milliseconds, from a scrape of one replica of an HA pair to the nearest scrape
// of the other. It is half of the maximum scrape interval of a pair.
const replicaOffset = 150_000

// Tally classifies the samples of the source.
type Tally struct {
	Samples       int // all of them, including estimates
	Overlapping   int // not sent, because the destination has its own samples of the series at that time
	NaN           int // not sent, because the destination drops NaN values
	CustomBuckets int // not sent, because the destination cannot represent native histograms with custom buckets
	Converted     int // native histograms that the destination stores as several float series
	Estimates     int // copied in place of the samples that downsampling has dropped
	StaleMarkers  int // sent, but not verified, because the destination does not return them
	Redundant     int // of replicas, in periods in which the source also has their series without the replica label
}

func (t *Tally) add(x Tally) {
	t.Samples += x.Samples
	t.Overlapping += x.Overlapping
	t.NaN += x.NaN
	t.CustomBuckets += x.CustomBuckets
	t.Converted += x.Converted
	t.Estimates += x.Estimates
	t.StaleMarkers += x.StaleMarkers
	t.Redundant += x.Redundant
}

// unsent is the data of a series that the destination lacks.
type unsent struct {
	key       string
	samples   []sample
	exemplars []model.Exemplar
}

// sampleSet is a checksum of the series and timestamps of some samples, in any order.
type sampleSet uint64

func (s *sampleSet) add(key string, samples []sample) {
	series := model.HashKey(model.KeyBytes(key))
	for _, x := range samples {
		const odd = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
		mixed := (series ^ uint64(x.t)) * odd
		*s += sampleSet(mixed ^ mixed>>32)
	}
}

// plan is what remains to be copied in a part.
type plan struct {
	o        *CopyOptions
	period   model.TimeRange // of the part; its windows also have the samples around it
	fidelity Fidelity        // of the destination

	Tally
	unsent    []unsent
	missing   []finding // the unsent samples that can be verified
	conflicts []finding // samples with another value at the destination
	overlaps  []finding // the samples in Tally.Overlapping
	skipped   sampleSet // of overlaps
	absent    sampleSet // of overlaps and missing

	interleaved int // as in CopyResult
}

// limitOverlap makes the verification of a part excuse the samples that were skipped, and no others.
func (p *plan) limitOverlap(sent sentPart) {
	lateSamples := max(0, p.Samples-sent.Samples)
	switch {
	case p.absent == sent.skipped: // The filled gaps can make a skipped sample look like another gap.
		p.missing = nil
		p.Overlapping = sent.Overlapping
	case p.Overlapping > sent.Overlapping+lateSamples: // Altered samples look like the destination's own.
		p.missing = append(p.missing, p.overlaps...)
		p.Overlapping = 0
	}
}

// addSeries compares one series of the source with the destination.
func (p *plan) addSeries(key string, source, destination *window) {
	s := source.series[key]
	samples := within(s.samples, p.period)
	p.Samples += len(samples)
	t := toleranceFor(p.o.Tolerance, Exact, p.fidelity, s.samples)
	t.everyValue = true // External labels and the format of le can merge two series of the source.
	var converted []sample
	if p.fidelity == VictoriaMetrics {
		samples, converted = p.splitForVictoriaMetrics(samples)
	}
	pair := seriesPair{key: key, source: s, stored: destination.get(key).samples}
	if merged := withoutLabel(key, p.o.ReplicaLabel); source.series[merged] == nil {
		pair.deduplicated = destination.get(merged).samples
	} else if merged != key {
		p.Redundant += countConcurrent(within(s.samples, p.period), source.series[merged].samples)
	}
	missing := p.findMissing(pair, samples, t)
	if len(converted) > 0 {
		t.countsOnly = true
		pair.stored = destination.get(countKey(key)).samples
		missing = sortSamples(slices.Concat(missing, p.findMissing(pair, converted, t)))
	}
	if len(missing) == 0 {
		return
	}
	exemplars := slices.DeleteFunc(s.exemplars, func(e model.Exemplar) bool { return e.T < p.period.MinT || e.T > p.period.MaxT })
	p.unsent = append(p.unsent, unsent{key, missing, exemplars})
	if p.fidelity == QueryAPI {
		missing = slices.Clone(missing)
		p.StaleMarkers += remove(&missing, sample.isStale)
	}
	p.absent.add(key, missing)
	p.missing = appendFinding(p.missing, Missing, key, missing)
}

// countConcurrent returns the number of samples that have a nearby sample of another replica on both sides.
func countConcurrent(samples, other []sample) (n int) {
	for _, x := range samples {
		near := within(other, model.TimeRange{MinT: x.t - 2*replicaOffset, MaxT: x.t + 2*replicaOffset})
		if len(near) > 0 && near[0].t <= x.t && x.t <= near[len(near)-1].t {
			n++
		}
	}
	return n
}

// withoutLabel removes a label, whose name may be empty, from a key.
func withoutLabel(key, name string) string {
	if name == "" || !model.KeyHas(model.KeyBytes(key), name) {
		return key
	}
	return string(model.AppendKeyWithout(nil, model.KeyBytes(key), name))
}

// splitForVictoriaMetrics separates floats from histograms, and counts the samples that it cannot store.
func (p *plan) splitForVictoriaMetrics(samples []sample) (floats, histograms []sample) {
	if !slices.ContainsFunc(samples, func(s sample) bool { return s.histogram != nil || math.IsNaN(s.v) }) {
		return samples, nil
	}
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

// seriesPair is a series of the source with the corresponding samples of the destination.
type seriesPair struct {
	key          string
	source       *series
	stored       []sample
	deduplicated []sample // if the series is a replica, those of its HA pair without the replica label
}

// findMissing returns the wanted samples that the destination lacks, except in the periods in which it has its own.
func (p *plan) findMissing(s seriesPair, want []sample, t tolerance) []sample {
	pairs := match(want, within(s.stored, p.period), t)
	missing, skipped := p.separateOverlap(s, pairs)
	p.overlaps = appendFinding(p.overlaps, Missing, s.key, skipped)
	isOwn := len(pairs.conflicts) > 0 && p.o.IsOwn != nil && p.o.IsOwn(model.LabelsOf(s.key))
	var accepted, different []conflict
	for _, c := range pairs.conflicts {
		if isOwn || c.want.estimate {
			accepted = append(accepted, c)
			skipped = append(skipped, c.want)
		} else {
			different = append(different, c)
		}
	}
	p.overlaps = appendConflicts(p.overlaps, s.key, accepted)
	p.conflicts = appendConflicts(p.conflicts, s.key, different)
	p.Overlapping += len(skipped)
	p.Estimates += countEstimates(want) - countEstimates(skipped)
	p.skipped.add(s.key, skipped)
	p.absent.add(s.key, skipped)
	return missing
}

// separateOverlap divides the missing samples of a pairing into those to send and those to skip. In addition to the
// overlap, it skips what only Strandline can merge: estimates among raw samples, and replicas of a deduplicated series.
func (p *plan) separateOverlap(s seriesPair, pairs pairing) (missing, skipped []sample) {
	if len(pairs.missing) == 0 || len(s.stored)+len(s.deduplicated) == 0 {
		return pairs.missing, nil
	}
	coverage := overlap.NewCoverage(timesOf(s.source.samples), timesOf(s.stored), nil)
	var raw []model.TimeRange // Estimates between real samples could look like counter resets.
	for _, r := range s.source.downsampled {
		isWithin := func(c conflict) bool { return r.MinT <= c.got.t && c.got.t <= r.MaxT }
		if len(within(pairs.extra, r)) > 0 || slices.ContainsFunc(pairs.conflicts, isWithin) {
			raw = append(raw, r)
		}
	}
	for _, x := range pairs.missing {
		near := model.TimeRange{MinT: x.t - replicaOffset, MaxT: x.t + replicaOffset}
		if coverage.Covers(x.t) || contains(raw, x.t) || len(within(s.deduplicated, near)) > 0 {
			skipped = append(skipped, x)
		} else {
			missing = append(missing, x)
		}
	}
	for _, t := range coverage.Interleaved() {
		p.interleaved += len(within(missing, model.TimeRange{MinT: t, MaxT: t}))
	}
	return missing, skipped
}

// timesOf returns the distinct timestamps of sorted samples.
func timesOf(samples []sample) []int64 {
	times := make([]int64, len(samples))
	for i := range samples {
		times[i] = samples[i].t
	}
	return slices.Compact(times)
}

func countEstimates(samples []sample) (n int) {
	for _, s := range samples {
		if s.estimate || temporality.Start(s.st) == temporality.DownsampledStart {
			n++
		}
	}
	return n
}
