package rules

import (
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
)

// outputs are the series that a rule wrote last. They determine its stale markers. A query returns mostly the same
// series in the same order each time, so they also save the work of labeling, encoding and looking up each result again.
// The zero value is empty.
type outputs struct {
	list  []*outputSeries // in the order of the results
	byKey map[string]*outputSeries
	peak  int // the maximum size of byKey since it was allocated
	// access is the one under which the keys were derived from the inputs. If it is nil, the inputs must not be used.
	access *auth.Access
}

type outputSeries struct {
	model.SeriesRef
	input    labels.Labels // of the query's result
	position int           // in outputs.list, or unlisted
}

const unlisted = -1

func (s *outputSeries) labels() labels.Labels { return model.LabelsOf(s.Key()) }

// bytes estimates the memory of a series in outputs.
func (s *outputSeries) bytes() int64 { return 128 + int64(len(s.Key())) + int64(s.input.ByteSize()) }

func outputsBytes(list []*outputSeries) (n int64) {
	for _, s := range list {
		n += s.bytes()
	}
	return n
}

// results are the samples of one evaluation, matched with the outputs of the previous one.
type results struct {
	samples    promql.Vector   // their labels are those of series, not Metric
	series     []*outputSeries // one per sample
	duplicates []int           // positions of the samples whose series has an earlier sample
	continued  []bool          // by position in outputs.list: the series has a sample
	access     *auth.Access
}

// labeled returns the samples with the labels of their series.
func (r *results) labeled() promql.Vector {
	for i, s := range r.series {
		r.samples[i].Metric = s.labels()
	}
	return r.samples
}

// relabelFunc returns the labels under which a result is stored.
type relabelFunc func(labels.Labels) (labels.Labels, error)

// match finds the series of each sample, and does not change o. For a given access, relabel must always return the
// same labels, because it is skipped for known results.
func (o *outputs) match(v promql.Vector, access *auth.Access, relabel relabelFunc) (*results, error) {
	r := &results{samples: v, series: make([]*outputSeries, len(v)), continued: make([]bool, len(o.list)), access: access}
	reusable := access != nil && o.access != nil && access.ConfinesLike(o.access)
	added := map[string]bool{}
	var key []byte
	next := 0 // the position after the last series that was found
	for i := range v {
		input := v[i].Metric
		var previous *outputSeries
		if reusable && next < len(o.list) && labels.Equal(o.list[next].input, input) {
			previous = o.list[next]
			r.series[i] = previous
		} else {
			ls, err := relabel(input)
			if err != nil {
				return nil, err
			}
			key = model.AppendKey(key[:0], ls)
			previous = o.byKey[string(key)]
			r.series[i] = &outputSeries{SeriesRef: model.NewSeriesRef(string(key)), position: unlisted}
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

// matchLabeled is match for samples that have their final labels.
func (o *outputs) matchLabeled(v promql.Vector) *results {
	r, _ := o.match(v, nil, func(ls labels.Labels) (labels.Labels, error) { return ls, nil })
	return r
}

// replace makes the series of r the outputs, except those at the rejected positions. r must be the result of
// the latest call of match, and cannot be used afterwards.
func (o *outputs) replace(r *results, rejected []int) {
	for i, s := range o.list {
		if !r.continued[i] {
			delete(o.byKey, s.Key())
		}
	}
	for _, i := range r.duplicates {
		r.series[i] = nil
	}
	for _, i := range rejected {
		if s := r.series[i]; s != nil {
			delete(o.byKey, s.Key())
			r.series[i] = nil
		}
	}
	o.list = slices.DeleteFunc(r.series, func(s *outputSeries) bool { return s == nil })
	o.access = r.access
	for i, s := range o.list {
		if s.position == unlisted {
			o.index(s)
		}
		s.position = i
	}
	o.shrink()
}

func (o *outputs) index(s *outputSeries) {
	if o.byKey == nil {
		o.byKey = map[string]*outputSeries{}
	}
	o.byKey[s.Key()] = s
	o.peak = max(o.peak, len(o.byKey))
}

// shrink frees the memory of removed series, which is no longer charged.
func (o *outputs) shrink() {
	if len(o.list) < cap(o.list)/2 {
		o.list = append([]*outputSeries(nil), o.list...)
	}
	if len(o.byKey) < o.peak/2 {
		o.byKey = maps.Collect(maps.All(o.byKey))
		o.peak = len(o.byKey)
	}
}

// add adds series that another node has written.
func (o *outputs) add(series []labels.Labels) {
	for _, ls := range series {
		if key := seriesKey(ls); o.byKey[key] == nil {
			s := &outputSeries{SeriesRef: model.NewSeriesRef(key), position: len(o.list)}
			o.list = append(o.list, s)
			o.index(s)
			o.access = nil
		}
	}
}

// clone returns a copy that can be changed independently.
func (o *outputs) clone() outputs {
	c := outputs{list: make([]*outputSeries, len(o.list)), access: o.access}
	for i, s := range o.list {
		c.list[i] = new(*s)
		c.index(c.list[i])
	}
	return c
}

func seriesKey(ls labels.Labels) string { return string(model.AppendKey(nil, ls)) }

// writtenSeries are the outputs of the rules that have stored their results in one iteration of a group.
type writtenSeries []*outputs

func (w writtenSeries) has(key string) bool {
	return slices.ContainsFunc(w, func(o *outputs) bool { return o.byKey[key] != nil })
}
