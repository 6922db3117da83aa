package standby

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// namesPerSelector leaves most of the size of a deletion for the labels of the targets.
const namesPerSelector = 256

// resultKind describes report series or rule results that add the same label names to those of a target.
type resultKind struct {
	matchers []*labels.Matcher // of the metric names and alert names
	added    []string
}

// resultKinds returns the kinds of all series for which isReport or groupsOf holds.
func (w *work) resultKinds() (kinds []resultKind) {
	type shape struct {
		isAlert bool
		added   string // label names
	}
	const separator = "\xff" // It is not valid in a label name.
	names := map[shape][]string{{}: reportNames()}
	for id, list := range w.rules {
		for _, r := range list {
			key := shape{isAlert: id.isAlert, added: strings.Join(labelNames(r.Labels), separator)}
			names[key] = append(names[key], regexp.QuoteMeta(id.name))
		}
	}
	anyOf := func(label string, values ...string) *labels.Matcher {
		return labels.MustNewMatcher(labels.MatchRegexp, label, strings.Join(values, "|"))
	}
	for key, all := range names {
		for some := range slices.Chunk(all, namesPerSelector) {
			kind := resultKind{added: append(strings.Split(key.added, separator), commonmodel.MetricNameLabel)}
			if key.isAlert {
				kind.matchers = []*labels.Matcher{anyOf(commonmodel.MetricNameLabel, alertsMetric, forStateMetric, noDataMetric), anyOf(labels.AlertName, some...)}
				kind.added = append(kind.added, labels.AlertName, alertStateLabel)
			} else {
				kind.matchers = []*labels.Matcher{anyOf(commonmodel.MetricNameLabel, some...)}
			}
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

func labelNames(ls labels.Labels) []string { return slices.Sorted(maps.Keys(ls.Map())) }

// resultSelectors returns selectors for the report series and the rule results about the targets of this side. They match
// no other series of a period. That also holds on the former primary, which has delivered all of its other series.
func (s *Service) resultSelectors(ctx context.Context, period model.TimeRange) (selectors [][]*labels.Matcher, _ error) {
	w, err := s.currentWork(ctx)
	if err != nil {
		return nil, err
	}
	byNames := map[string][]string{} // the keys of the targets that have the same label names
	for _, targets := range w.targets {
		for _, target := range targets {
			names := fmt.Sprintf("%q", labelNames(target))
			byNames[names] = append(byNames[names], string(model.AppendKey(nil, target)))
		}
	}
	for _, kind := range w.resultKinds() {
		for _, keys := range byNames {
			slices.Sort(keys)
			for size := nextReadSize(keys); len(keys) > 0; {
				selector, isExact, err := s.resultSelector(ctx, w, kind, keys[:size], period)
				if err != nil {
					return nil, err
				}
				if !isExact && size > 1 {
					size /= 2
					continue
				}
				if isExact { // Otherwise, the former primary keeps its results about this target.
					selectors = append(selectors, selector)
				}
				keys = keys[size:]
				size = nextReadSize(keys)
			}
		}
	}
	return selectors, nil
}

// resultSelector returns one selector for the keys of some targets with the same label names. isExact is false if it is too
// large for a deletion, or matches another series, such as one that combines the label values of two targets.
func (s *Service) resultSelector(ctx context.Context, w *work, kind resultKind, keys []string, period model.TimeRange) (selector []*labels.Matcher, isExact bool, err error) {
	if selector, err = ingest.MatchersFor(keys); err != nil {
		return nil, false, err
	}
	selector = append(selector, kind.matchers...)
	expected := slices.Concat(labelNames(model.LabelsOf(keys[0])), kind.added)
	excluded := map[string]bool{}
	isExact = true
	ctx, read := s.o.Budget.Hold(ctx, budget.Request{Client: "standby", What: "the results since the promotion"})
	defer read.Close()
	request := &model.SelectRequest{MinT: period.MinT, MaxT: period.MaxT, Matchers: selector}
	err = s.o.Reader.Scan(ctx, request, func(series model.Series) error {
		ls := series.Labels()
		others := slices.DeleteFunc(labelNames(ls), func(name string) bool { return slices.Contains(expected, name) })
		for _, name := range others {
			excluded[strings.Clone(name)] = true
		}
		if len(others) == 0 && !w.isReport(ls) && len(w.groupsOf(ls)) == 0 {
			isExact = false
		}
		return nil
	})
	for name := range excluded {
		selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, name, ""))
	}
	return selector, isExact && engine.CheckDelete([][]*labels.Matcher{selector}, period.MinT, period.MaxT) == nil, err
}
