package alertmanager

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// Clients know the labels of alerts before relabeling, but silences apply to the labels after it. This file
// translates between them.

// activeAlert has the labels of an alert without and with the external labels.
type activeAlert struct{ own, all labels.Labels }

// activeAlerts must be called only if the alerts are needed, because in a cluster it queries all nodes.
func (a *SilenceAPI) activeAlerts() (list []activeAlert) {
	if a.Alerts == nil {
		return nil
	}
	external := a.externalLabels()
	for _, own := range a.Alerts() {
		b := labels.NewBuilder(external)
		own.Range(func(l labels.Label) { b.Set(l.Name, l.Value) })
		list = append(list, activeAlert{own, b.Labels()})
	}
	return list
}

// rewrite applies the rules of g, except those that drop the whole alert.
func (g *Group) rewrite(ls labels.Labels) labels.Labels {
	b := labels.NewBuilder(ls)
	for _, r := range g.Relabel {
		if !slices.Contains([]relabel.Action{relabel.Keep, relabel.Drop, relabel.KeepEqual, relabel.DropEqual}, r.Action) {
			relabel.ProcessBuilder(b, r)
		}
	}
	return b.Labels()
}

// selector returns a function that reports whether labels satisfy all matchers.
func selector(matchers []matcher) func(labels.Labels) bool {
	patterns := make([]*labels.FastRegexMatcher, len(matchers))
	for i, m := range matchers {
		if m.IsRegex {
			patterns[i], _ = labels.NewFastRegexMatcher(m.Value) // Alertmanager has validated it
		}
	}
	return func(ls labels.Labels) bool {
		for i, m := range matchers {
			value := ls.Get(m.Name)
			same := !m.IsRegex && value == m.Value || patterns[i] != nil && patterns[i].MatchString(value)
			if same != (m.IsEqual == nil || *m.IsEqual) {
				return false
			}
		}
		return true
	}
}

// findAlerts sets the Alerts of the silences that a browser cannot match: it does not know the labels after
// relabeling, and its regexes have another syntax and can take exponential time.
func (s *silenceSource) findAlerts(alerts func() []activeAlert) {
	g := s.target.group.Load()
	s.Relabeled = len(g.Relabel) > 0
	sent := sync.OnceValue(func() (list []labels.Labels) {
		for _, a := range alerts() {
			list = append(list, g.rewrite(a.all))
		}
		return list
	})
	for i, one := range s.Silences {
		if !s.Relabeled && !slices.ContainsFunc(one.Matchers, func(m matcher) bool { return m.IsRegex }) {
			continue
		}
		matches := selector(one.Matchers)
		for j, a := range alerts() {
			if matches(sent()[j]) {
				s.Silences[i].Alerts = append(s.Silences[i].Alerts, a.own)
			}
		}
	}
}

// maxMatchedBytes limits the memory for the matching alerts in one listing, which the web UI polls.
const maxMatchedBytes = 16 << 20

// limitAlerts omits the Alerts of the silences for whose encoding there is no memory, so that silences can
// still be listed during an alert storm.
func limitAlerts(sources []silenceSource, read *budget.Read) {
	left := int64(maxMatchedBytes)
	for i, source := range sources {
		for j, one := range source.Silences {
			var size int64
			for _, alert := range one.Alerts {
				size += 4 * int64(alert.ByteSize())
			}
			if size <= left && read.TryReserve(size) {
				left -= size
			} else {
				source.Silences[j].Alerts, sources[i].AlertsOmitted = nil, true
			}
		}
	}
}

// translate converts equality matchers, so that they select the same alerts after relabeling. The result can
// depend on labels that have no matcher, so it uses the values that the matching alerts get.
func (g *Group) translate(matchers []matcher, active func() []activeAlert) (out []matcher) {
	if len(g.Relabel) == 0 {
		return matchers
	}
	given := map[string]string{}
	for _, m := range matchers {
		given[m.Name] = m.Value
	}
	matches := selector(matchers)
	alerts := slices.DeleteFunc(slices.Clone(active()), func(a activeAlert) bool { return !matches(a.all) })
	if len(alerts) == 0 {
		alerts = []activeAlert{{all: labels.FromMap(given)}}
	}
	sent, names := make([]labels.Labels, len(alerts)), maps.Clone(given)
	for i, a := range alerts {
		sent[i] = g.rewrite(a.all)
		if slices.ContainsFunc(matchers, func(m matcher) bool { return m.Value != "" && !sent[i].Has(m.Name) }) {
			sent[i].Range(func(l labels.Label) { // The removed label may have been renamed. Without it, too much is silenced.
				if !a.all.Has(l.Name) {
					names[l.Name] = l.Value
				}
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		values := map[string]bool{}
		for _, ls := range sent {
			values[regexp.QuoteMeta(ls.Get(name))] = true
		}
		if len(values) > 1 {
			out = append(out, matcher{Name: name, Value: strings.Join(slices.Sorted(maps.Keys(values)), "|"), IsRegex: true})
		} else if value := sent[0].Get(name); value != "" || names[name] == "" {
			out = append(out, matcher{Name: name, Value: value})
		}
	}
	return out
}
