package relabeler

import (
	"fmt"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const (
	nameLabel = commonmodel.MetricNameLabel
	// maxMappedLabels limits the input of the labelmap action, which runs a regular expression for each label.
	maxMappedLabels = 1000
	// maxFreeKey is the size in bytes up to which a key has no Cost. It has at most 64 labels.
	maxFreeKey = 512
)

// The reasons why relabeling rejects a series.
var (
	errNoName  = fmt.Errorf("%w: write-relabel-configs removed the metric name", model.ErrBadLabels)
	errTooLong = fmt.Errorf("%w: write-relabel-configs made the labels longer than %d bytes", model.ErrBadLabels, model.MaxLabels)
	errTooMany = fmt.Errorf("%w: the labelmap action of write-relabel-configs accepts at most %d labels", model.ErrBadLabels, maxMappedLabels)
)

// Rules is a compiled list of rules. It is safe for concurrent use.
type Rules []rule

type rule struct {
	*relabel.Config
	// matcher is equivalent to Regex, but much faster for lists of alternatives, prefixes and suffixes.
	matcher *labels.FastRegexMatcher
}

// Compile prepares rules, which must be validated and must not be changed afterwards.
func Compile(configs []*relabel.Config) (rules Rules) {
	for _, c := range configs {
		matcher, _ := labels.NewFastRegexMatcher(c.Regex.String()) // Without it, the rule is never skipped.
		rules = append(rules, rule{c, matcher})
	}
	return rules
}

// skips reports whether r certainly has no effect on a series, which is true of most rules and series.
func (r rule) skips(ls labels.Labels) bool {
	if r.matcher == nil {
		return false
	}
	switch r.Action {
	case relabel.Drop, relabel.Keep, relabel.Replace:
		value := ""
		for i, name := range r.SourceLabels {
			if i == 0 {
				value = ls.Get(string(name))
			} else {
				value += r.Separator + ls.Get(string(name))
			}
		}
		return r.matcher.MatchString(value) == (r.Action == relabel.Keep)
	case relabel.LabelDrop, relabel.LabelKeep, relabel.LabelMap:
		skip := true
		ls.Range(func(l labels.Label) { skip = skip && r.matcher.MatchString(l.Name) == (r.Action == relabel.LabelKeep) })
		return skip
	}
	return false
}

// apply appends the result of r to list, which must be empty, or reports false if r drops the series. It implements the
// actions that match label names itself, because a labels.Builder takes quadratic time in the number of changes.
func (r rule) apply(b *labels.Builder, ls labels.Labels, list []labels.Label) (_ []labels.Label, keep bool) {
	switch r.Action {
	case relabel.LabelDrop, relabel.LabelKeep:
		ls.Range(func(l labels.Label) {
			if r.Regex.MatchString(l.Name) == (r.Action == relabel.LabelKeep) {
				list = append(list, l)
			}
		})
	case relabel.LabelMap:
		ls.Range(func(l labels.Label) { list = append(list, l) })
		for _, l := range list {
			if match := r.Regex.FindStringSubmatchIndex(l.Name); match != nil {
				list = append(list, labels.Label{Name: string(r.Regex.ExpandString(nil, r.Replacement, l.Name, match)), Value: l.Value})
			}
		}
		slices.SortStableFunc(list, func(a, b labels.Label) int { return strings.Compare(a.Name, b.Name) })
		slices.Reverse(list) // The last value of a name takes precedence.
		list = slices.CompactFunc(list, func(a, b labels.Label) bool { return a.Name == b.Name })
		slices.Reverse(list)
	default:
		if b.Reset(ls); !relabel.ProcessBuilder(b, r.Config) {
			return nil, false
		}
		b.Range(func(l labels.Label) { list = append(list, l) })
	}
	return list, true
}

// Evaluate applies the rules to one series, and calls step for each rule that changes or drops it. The
// labels of a dropped series are empty. An error wraps model.ErrBadLabels, and means that the series
// must be rejected.
func (rules Rules) Evaluate(ls labels.Labels, step func(rule int, after labels.Labels)) (labels.Labels, error) {
	b := labels.NewBuilder(labels.EmptyLabels())
	var room [32]labels.Label
	for i, r := range rules {
		if r.skips(ls) {
			continue
		}
		if r.Action == relabel.LabelMap && ls.Len() > maxMappedLabels {
			return ls, errTooMany
		}
		list, keep := r.apply(b, ls, room[:0])
		if !keep {
			step(i, labels.EmptyLabels())
			return labels.EmptyLabels(), nil
		}
		size := 0
		for _, l := range list {
			size += len(l.Name) + len(l.Value)
		}
		if size > model.MaxLabels { // New panics on very long values.
			return ls, errTooLong
		}
		if after := labels.New(list...); !labels.Equal(after, ls) {
			ls = after
			step(i, ls)
		}
	}
	if !ls.Has(nameLabel) {
		return ls, errNoName
	}
	return ls, nil
}

// IsFilter reports whether a rule drops series. All other rules change labels.
func IsFilter(rule *relabel.Config) bool {
	switch rule.Action {
	case relabel.Drop, relabel.Keep, relabel.DropEqual, relabel.KeepEqual:
		return true
	}
	return false
}

// nameRules returns the rules that read and write only the metric name.
func nameRules(rules Rules) Rules {
	return slices.DeleteFunc(slices.Clone(rules), func(r rule) bool {
		writesName := r.TargetLabel == nameLabel || r.Action == relabel.Drop || r.Action == relabel.Keep
		return !writesName || !slices.Equal(r.SourceLabels, commonmodel.LabelNames{nameLabel})
	})
}

// familyName returns the name of a metric family after nameRules, or "" if they drop all of its
// metrics. Metadata has no labels and can arrive without its series, so other rules cannot apply to it.
func familyName(rules Rules, m *model.Metadata) string {
	original := temporality.Metric(m.Metric)
	name := relabelFamily(rules, original, suffixes(m))
	if mayBeSumOrHistogram(m) { // A rule that renames a sum takes precedence.
		if sum := relabelFamily(rules, original, []string{""}); sum != "" && sum != original {
			name = sum
		}
	}
	if name == "" {
		return ""
	}
	return name + m.Metric[len(original):]
}

// relabelFamily is familyName for a family whose metrics have the given suffixes.
func relabelFamily(rules Rules, original string, suffixes []string) string {
	family := ""
	for _, suffix := range suffixes {
		ls, err := rules.Evaluate(labels.FromStrings(nameLabel, original+suffix), func(int, labels.Labels) {})
		if err != nil || ls.IsEmpty() {
			continue
		}
		if name, ok := strings.CutSuffix(ls.Get(nameLabel), suffix); ok && name != "" {
			return name
		}
		family = original // The metric has left the family.
	}
	return family
}

// mayBeSumOrHistogram reports whether metadata records a temporality instead of a type, and is not that of a counter.
func mayBeSumOrHistogram(m *model.Metadata) bool {
	name, _, suffix := temporality.Split(m.Metric)
	return (m.Type == temporality.DeltaType || suffix != "") && !strings.HasSuffix(name, "_total")
}

// suffixes returns what the names of a family's metrics can add to the name of the family.
func suffixes(m *model.Metadata) []string {
	switch {
	case m.Type == "histogram", mayBeSumOrHistogram(m):
		return []string{"_bucket", "_count", "_sum", ""}
	case m.Type == "gaugehistogram":
		return []string{"_bucket", "_gcount", "_gsum", ""}
	case m.Type == "summary":
		return []string{"_count", "_sum", ""}
	case m.Type == "counter" && !strings.HasSuffix(temporality.Metric(m.Metric), "_total"):
		return []string{"_total", ""}
	case m.Type == "info" && !strings.HasSuffix(temporality.Metric(m.Metric), "_info"):
		return []string{"_info", ""}
	}
	return []string{""}
}
