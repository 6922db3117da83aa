package output

import (
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
)

// Set has the series that a rule wrote last. They determine its stale markers. A query returns mostly the same series in
// the same order each time, so they also save the work of labeling, encoding and looking up each result again.
// The zero value is empty.
type Set struct {
	list  []*series // in the order of the results
	byKey map[string]*series
	peak  int // the maximum size of byKey since it was allocated
	// access is the one under which the keys were derived from the inputs. If it is nil, the inputs must not be used.
	access *auth.Access
}

type series struct {
	model.SeriesRef
	input    labels.Labels // of the query's result
	position int           // in Set.list, or unlisted
}

const unlisted = -1

func (s *series) labels() labels.Labels { return model.LabelsOf(s.Key()) }

// bytesOf estimates the memory of some series in a Set.
func bytesOf(list []*series) (n int64) {
	for _, s := range list {
		n += 128 + int64(len(s.Key())) + int64(s.input.ByteSize())
	}
	return n
}

// Bytes estimates the memory of the set.
func (s *Set) Bytes() int64 { return bytesOf(s.list) }

// Labels returns the labels of the series, in the order of the results.
func (s *Set) Labels() []labels.Labels {
	list := make([]labels.Labels, len(s.list))
	for i, known := range s.list {
		list[i] = known.labels()
	}
	return list
}

// Results are the samples of one evaluation, matched with the series of the previous one. The zero value is empty.
type Results struct {
	samples    promql.Vector // their labels are those of series, not Metric
	series     []*series     // one per sample
	duplicates []int         // positions of the samples whose series has an earlier sample
	continued  []bool        // by position in Set.list: the series has a sample, or is omitted
	omitted    []*series     // of Set.list; they get neither a sample nor a stale marker
	access     *auth.Access
}

// Len returns the number of samples.
func (r *Results) Len() int { return len(r.samples) }

// HasDuplicates reports whether two samples have the same series.
func (r *Results) HasDuplicates() bool { return len(r.duplicates) > 0 }

// Bytes estimates the memory of a Set that has stored the results.
func (r *Results) Bytes() int64 { return bytesOf(r.series) + bytesOf(r.omitted) }

// Labeled returns the samples with the labels of their series.
func (r *Results) Labeled() promql.Vector {
	for i, s := range r.series {
		r.samples[i].Metric = s.labels()
	}
	return r.samples
}

// RelabelFunc returns the labels under which a result is stored.
type RelabelFunc func(labels.Labels) (labels.Labels, error)

// Match finds the series of each sample, and does not change the set. For a given access, relabel must always return the
// same labels, because it is skipped for known results.
func (s *Set) Match(v promql.Vector, access *auth.Access, relabel RelabelFunc) (*Results, error) {
	r := &Results{samples: v, series: make([]*series, len(v)), continued: make([]bool, len(s.list)), access: access}
	reusable := access != nil && s.access != nil && access.ConfinesLike(s.access)
	added := map[string]bool{}
	var key []byte
	next := 0 // the position after the last series that was found

	for i := range v {
		input := v[i].Metric
		var previous *series
		if reusable && next < len(s.list) && labels.Equal(s.list[next].input, input) {
			previous = s.list[next]
			r.series[i] = previous
		} else {
			ls, err := relabel(input)
			if err != nil {
				return nil, err
			}
			key = model.AppendKey(key[:0], ls)
			previous = s.byKey[string(key)]
			r.series[i] = &series{SeriesRef: model.NewSeriesRef(string(key)), position: unlisted}
			if access != nil {
				r.series[i].input = input.Copy() // The result may share memory with other data.
			}
		}

		var duplicate bool
		if previous != nil {
			duplicate = r.continued[previous.position]
			r.continued[previous.position] = true
			next = previous.position + 1
		} else {
			duplicate = added[r.series[i].Key()]
			added[r.series[i].Key()] = true
		}
		if duplicate {
			r.duplicates = append(r.duplicates, i)
		}
	}
	return r, nil
}

// MatchLabeled is Match for samples that have their final labels.
func (s *Set) MatchLabeled(v promql.Vector) *Results {
	r, _ := s.Match(v, nil, func(ls labels.Labels) (labels.Labels, error) { return ls, nil }) // Only relabeling can fail.
	return r
}

// Omit removes the unknown results from r, and keeps the unknown series of the set from getting stale markers. r must be
// the result of the latest call of Match, and have no duplicates.
func (s *Set) Omit(r *Results, isUnknown func(labels.Labels) bool) {
	kept := 0
	for i, result := range r.series {
		if !isUnknown(result.labels()) {
			r.series[kept] = result
			r.samples[kept] = r.samples[i]
			kept++
		}
	}
	r.series = r.series[:kept]
	r.samples = r.samples[:kept]

	for i, known := range s.list {
		if isUnknown(known.labels()) {
			r.continued[i] = true
			r.omitted = append(r.omitted, known)
			r.access = nil // Its key can have been derived under another access.
		}
	}
}

// NewHashes returns the model.HashKey of each series of r that the set does not have.
func (s *Set) NewHashes(r *Results) (hashes []uint64) {
	for _, result := range r.series {
		if result.position == unlisted && s.byKey[result.Key()] == nil {
			hashes = append(hashes, model.HashKey(model.KeyBytes(result.Key())))
		}
	}
	return hashes
}

// Replace makes the series of r those of the set, except for those at the rejected positions. r must be the result of the
// latest call of Match, and only its length remains valid.
func (s *Set) Replace(r *Results, rejected []int) {
	for i, known := range s.list {
		if !r.continued[i] {
			delete(s.byKey, known.Key())
		}
	}
	for _, i := range r.duplicates {
		r.series[i] = nil
	}
	for _, i := range rejected {
		if result := r.series[i]; result != nil {
			delete(s.byKey, result.Key())
			r.series[i] = nil
		}
	}

	s.list = slices.DeleteFunc(r.series, func(result *series) bool { return result == nil })
	s.list = append(s.list, r.omitted...)
	s.access = r.access
	for i, known := range s.list {
		if known.position == unlisted {
			s.index(known)
		}
		known.position = i
	}
	s.shrink()
}

func (s *Set) index(added *series) {
	if s.byKey == nil {
		s.byKey = map[string]*series{}
	}
	s.byKey[added.Key()] = added
	s.peak = max(s.peak, len(s.byKey))
}

// shrink frees the memory of removed series, which Bytes no longer includes.
func (s *Set) shrink() {
	if len(s.list) < cap(s.list)/2 {
		s.list = append([]*series(nil), s.list...)
	}
	if len(s.byKey) < s.peak/2 {
		s.byKey = maps.Collect(maps.All(s.byKey))
		s.peak = len(s.byKey)
	}
}

// Add adds series that another process has written.
func (s *Set) Add(list []labels.Labels) {
	for _, ls := range list {
		if key := keyOf(ls); s.byKey[key] == nil {
			added := &series{SeriesRef: model.NewSeriesRef(key), position: len(s.list)}
			s.list = append(s.list, added)
			s.index(added)
			s.access = nil
		}
	}
}

// Clone returns a copy that can be changed independently.
func (s *Set) Clone() Set {
	clone := Set{list: make([]*series, len(s.list)), access: s.access}
	for i, known := range s.list {
		clone.list[i] = new(*known)
		clone.index(clone.list[i])
	}
	return clone
}

func keyOf(ls labels.Labels) string { return string(model.AppendKey(nil, ls)) }
