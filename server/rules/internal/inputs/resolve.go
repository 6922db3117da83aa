package inputs

import (
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// maxFollowedRules limits the recording rules whose inputs count as those of one rule.
const maxFollowedRules = 64

// Evaluation is one evaluation of a rule.
type Evaluation struct {
	Query string
	At    time.Time // of the query
	// Labels are the labels that the rule sets on its results.
	Labels labels.Labels
	// Lag is the maximum time from a sample to the first evaluation that reads it.
	Lag time.Duration
}

// Recorders returns the latest evaluations, as of a time, of the recording rules whose results a selector can match.
type Recorders func(selector []*labels.Matcher, at time.Time) []Evaluation

// Dependency is a selector on which an evaluation depends, directly or through recording rules.
type Dependency struct {
	Matchers []*labels.Matcher
	Binding  Binding
	At       time.Time       // the end of the times that it reads
	Windows  []time.Duration // see Selector.Window
	// Lag is the maximum time from a sample to the first evaluation whose result it can change.
	Lag time.Duration
	// Recorded means that it selects the results of a rule.
	Recorded bool
}

// Resolve returns the distinct selectors on which an evaluation depends.
func Resolve(e Evaluation, recorders Recorders) []*Dependency {
	r := resolver{recorders: recorders, known: map[string]*Dependency{}}
	r.addRule(e, &Dependency{Binding: allLabels()})
	return r.list
}

type resolver struct {
	recorders Recorders
	followed  int
	known     map[string]*Dependency
	list      []*Dependency
}

// addRule adds the selectors of an evaluation whose results a reader selects.
func (r *resolver) addRule(e Evaluation, reader *Dependency) {
	results := reader.Binding
	e.Labels.Range(func(l labels.Label) { results = results.Without(l.Name) })

	for _, s := range Parse(e.Query) {
		offset := max(s.Offset, 0)
		d := &Dependency{Matchers: s.Matchers, Binding: results.intersect(s.Binding), At: e.At.Add(-offset), Lag: reader.Lag + e.Lag + offset}
		key := fmt.Sprint(d.Matchers, d.Binding, d.At.UnixMilli())
		if r.known[key] == nil {
			r.known[key] = d
			r.list = append(r.list, d)
			r.addRecorders(d)
		}
		r.known[key].Windows = append(r.known[key].Windows, s.Window)
	}
}

func (r *resolver) addRecorders(d *Dependency) {
	for _, e := range r.recorders(d.Matchers, d.At) {
		d.Recorded = true
		if r.followed < maxFollowedRules {
			r.followed++
			r.addRule(e, d)
		}
	}
}
