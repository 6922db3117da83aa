package inputs

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/scope"
)

// maxFollowedRules limits the recording rules whose inputs count as those of one rule. It applies to each owner separately, so
// that the rules of one team cannot displace those of another.
const maxFollowedRules = 256

// anyTargetQuery stands in for the rules beyond that limit. Their input is unknown, so every target in their scope can affect
// every result.
const anyTargetQuery = "sum(count_over_time(up[5m]))"

// Evaluation is one evaluation of a rule.
type Evaluation struct {
	Query string
	At    time.Time // of the query
	// Sets has the names of the labels that the results can get after the query.
	Sets []string
	// Lag is the maximum time from a sample to the first evaluation that reads it.
	Lag time.Duration
	// Reads has the series that the rule can read.
	Reads *scope.Scope
	// Results is set for a recording rule whose reader has another scope. It has those of its series that the reader selects.
	Results []labels.Labels
}

// Recorders returns the latest evaluations of the recording rules whose results a dependency can select.
type Recorders func(*Dependency) []Evaluation

// Dependency is a selector on which an evaluation depends, directly or through recording rules.
type Dependency struct {
	Matchers []*labels.Matcher
	Reads    *scope.Scope // of the rule that has the selector
	Binding  Binding
	At       time.Time // the end of the times that it reads
	Range    Range     // includes the ranges in which other rules read its results
	// Window and NeedsTwoSamples are those of its own Selector.
	Window          time.Duration
	NeedsTwoSamples bool
	// Offset is the sum of the offsets of the selectors through which it is read.
	Offset time.Duration
	// Lag is the maximum time from a sample to the first evaluation whose result it can change.
	Lag time.Duration
	// Recorded means that it selects the results of a rule.
	Recorded bool

	crossing *crossing // the last one on the way from the evaluation; nil if there is none
}

// Resolve returns the distinct selectors on which an evaluation depends.
func Resolve(e Evaluation, recorders Recorders) []*Dependency {
	r := resolver{recorders: recorders, followed: map[string]int{}, known: map[string]bool{}}
	r.addRule(e, &Dependency{Binding: allLabels()})
	return r.list
}

type resolver struct {
	recorders Recorders
	followed  map[string]int // by Dependency.ownerOf
	path      []string       // the queries that are being added
	known     map[string]bool
	list      []*Dependency
}

// addRule adds the selectors of an evaluation whose results a reader selects.
func (r *resolver) addRule(e Evaluation, reader *Dependency) {
	r.path = append(r.path, e.Query)
	defer func() { r.path = r.path[:len(r.path)-1] }()

	crossing := reader.crossing
	if e.Results != nil {
		crossing = newCrossing(reader, e)
	}

	for _, s := range Parse(e.Query) {
		binding := s.Binding.Without(e.Sets...)
		offset := max(s.Offset, 0)
		d := &Dependency{
			Matchers: slices.Concat(s.Matchers, inheritedMatchers(reader.Matchers, binding)),
			Reads:    e.Reads,
			Binding:  reader.Binding.intersect(binding),
			At:       e.At.Add(-offset),
			Offset:   reader.Offset + offset,
			Lag:      reader.Lag + e.Lag + offset,
			crossing: crossing.following(binding),
		}
		d.Window = s.Window
		d.NeedsTwoSamples = s.NeedsTwoSamples
		d.Range.Length = s.Range.Length + reader.Range.Length
		d.Range.Cumulative = s.Range.Cumulative || reader.Range.Length > 0 // Each recorded result has its own range.

		key := fmt.Sprint(d.Matchers, d.Reads, d.Binding, d.At.UnixMilli(), d.Range, d.Window, d.NeedsTwoSamples)
		if d.crossing != nil || !r.known[key] { // Each crossing has its own results.
			r.known[key] = true
			r.list = append(r.list, d)
			r.addRecorders(d)
		}
	}
}

// inheritedMatchers returns those matchers for the results of a rule that also apply to its input. The results of a team
// can have renamed labels.
func inheritedMatchers(matchers []*labels.Matcher, binding Binding) []*labels.Matcher {
	return slices.DeleteFunc(slices.Clone(matchers), func(m *labels.Matcher) bool {
		return !binding.Has(m.Name) || strings.HasPrefix(m.Name, commonmodel.ExportedLabelPrefix)
	})
}

func (r *resolver) addRecorders(d *Dependency) {
	standIns := map[string]Evaluation{}
	for _, e := range r.recorders(d) {
		d.Recorded = true
		owner := d.ownerOf(e)
		switch {
		case slices.Contains(r.path, e.Query): // a cycle
		case r.followed[owner] < maxFollowedRules:
			r.followed[owner]++
			r.addRule(e, d)
		case !slices.Contains(r.path, anyTargetQuery): // A rule can record up.
			key := owner + e.Reads.String()
			previous := standIns[key]
			standIns[key] = Evaluation{Query: anyTargetQuery, At: d.At, Lag: max(previous.Lag, e.Lag), Reads: e.Reads, Results: append(previous.Results, e.Results...)}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(standIns)) {
		r.addRule(standIns[key], d)
	}
}
