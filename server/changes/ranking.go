package changes

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"unsafe"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// The weights with which a row lowers the scores of simultaneous changes in the same source. If a target
// appears or ends, all its metrics do, so that further rows add little.
const (
	repetitionWeight      = 0.25
	churnRepetitionWeight = 1
)

// finding is a series that has changed.
type finding struct {
	key            []byte
	measure        measure
	values         steps
	before, during float64 // before is NaN if the series are new, and there is nothing to compare them with
	series         int     // number of changed series that it represents
	isChurn        bool    // the series appeared or ended
	isFromPeers    bool    // before is the level of its peers
	rampEnd        rampEnd // if set, before and during are the two ends of a ramp
	pattern        pattern
	score          float64

	appearedAt      int  // the first step of a series that appeared, and otherwise 0
	isNewToWorkload bool // it is a new counter in a metric that its workload already had
	newMetrics      int  // the number of metrics that it represents, if it summarizes new targets
}

// merge counts the series of another finding, and becomes a copy of it if that has a higher score.
func (f *finding) merge(other *finding) {
	series := f.series + other.series
	if bytes.Equal(other.key, f.key) { // One series has changed in two ways.
		series--
	}

	if other.score > f.score {
		*f = *other
		f.key = slices.Clone(other.key)
	}
	f.series = series
}

// ranking keeps the finding with the highest score of each metric family or, if isPerSeries is set, of each series.
type ranking struct {
	best        map[string]*finding // by family or by key
	summaries   []*finding          // of new targets, which must not displace a change in the same family
	isPerSeries bool
	memory      budget.Meter
}

func familyOf(metric string) string {
	if family, isPart := temporality.HistogramFamily(metric); isPart {
		return family
	}
	return metric
}

// add ignores a finding whose score is insignificant. It copies what it keeps of f.
func (r *ranking) add(f *finding) error {
	if f.score < minScore {
		return nil
	}
	name := familyOf(string(model.KeyValue(f.key, commonmodel.MetricNameLabel)))
	if r.isPerSeries {
		name = string(f.key)
		r.prune()
	}
	best := r.best[name]
	if best == nil {
		if err := r.memory.Add(findingBytes(name, f)); err != nil {
			return err
		}
		best = &finding{}
		r.best[name] = best
	}
	best.merge(f)
	return nil
}

func findingBytes(name string, f *finding) int {
	return int(unsafe.Sizeof(*f)) + len(f.key) + len(name) + mapEntryBytes
}

// prune limits the memory by occasionally removing the findings that no response can list.
func (r *ranking) prune() {
	if len(r.best) < 2*maxLimit {
		return
	}
	size := 0
	for i, name := range r.byScore() {
		if i < maxLimit {
			size += findingBytes(name, r.best[name])
		} else {
			delete(r.best, name)
		}
	}
	r.memory.ReleaseTo(int64(size))
}

// byScore returns the keys of r.best by descending score.
func (r *ranking) byScore() []string {
	return slices.SortedFunc(maps.Keys(r.best), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.best[b].score, r.best[a].score), cmp.Compare(a, b))
	})
}

// candidate is a finding that has not been listed yet.
type candidate struct {
	*finding
	source      uint64  // see identity
	repetitions float64 // weighted number of similar findings that have been listed
}

func (c *candidate) adjustedScore() float64 { return c.score / (1 + c.repetitions) }

// top returns up to limit findings by descending score. Each metric lowers the scores of the remaining ones that
// probably have the same cause, so that one event cannot fill the list.
func (r *ranking) top(limit int) (list []*finding) {
	if r.isPerSeries {
		for _, name := range r.byScore()[:min(limit, len(r.best))] {
			list = append(list, r.best[name])
		}
		return list
	}
	var rest []*candidate
	var x identifier
	for _, family := range slices.Sorted(maps.Keys(r.best)) {
		f := r.best[family]
		rest = append(rest, &candidate{finding: f, source: x.identify(f.key).source})
	}
	for _, f := range r.summaries {
		rest = append(rest, &candidate{finding: f})
	}

	for len(list) < limit && len(rest) > 0 {
		next := slices.MaxFunc(rest, func(a, b *candidate) int { return cmp.Compare(a.adjustedScore(), b.adjustedScore()) })
		for _, c := range rest {
			isSummary := c.newMetrics > 0 || next.newMetrics > 0
			if c == next || c.source != next.source || isSummary {
				continue
			}
			weight := repetitionWeight
			if c.isChurn && next.isChurn {
				weight = churnRepetitionWeight
			}
			c.repetitions += weight * c.pattern.similarity(&next.pattern)
		}
		rest = slices.DeleteFunc(rest, func(c *candidate) bool { return c == next || c.adjustedScore() < minScore })
		next.score = next.adjustedScore()
		list = append(list, next.finding)
	}
	return list
}
