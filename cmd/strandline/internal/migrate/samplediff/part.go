package samplediff

import (
	"regexp"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Part is a time range of the series that meet all conditions.
type Part struct {
	model.TimeRange
	conditions []condition
}

// condition selects the series in which a label has one of some values. An empty value means that it is absent.
type condition struct {
	label  string
	values []string
}

// Matchers returns the conditions as matchers.
func (p Part) Matchers() (matchers []*labels.Matcher, _ error) {
	for _, c := range p.conditions {
		m, err := c.matcher()
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, m)
	}
	return matchers, nil
}

func (c condition) matcher() (*labels.Matcher, error) {
	if len(c.values) == 1 {
		return labels.NewMatcher(labels.MatchEqual, c.label, c.values[0])
	}
	quoted := make([]string, len(c.values))
	for i, value := range c.values {
		quoted[i] = regexp.QuoteMeta(value)
	}
	return labels.NewMatcher(labels.MatchRegexp, c.label, strings.Join(quoted, "|"))
}

// where returns the part with another condition.
func (p Part) where(label string, values []string) Part {
	p.conditions = append(slices.Clip(p.conditions), condition{label, values})
	return p
}

func (p Part) restricts(label string) bool {
	return slices.ContainsFunc(p.conditions, func(c condition) bool { return c.label == label })
}

// withCountSeries adds NAME_count for each metric name.
func (p Part) withCountSeries() Part {
	extended := Part{TimeRange: p.TimeRange}
	for _, c := range p.conditions {
		values := slices.Clone(c.values)
		if c.label == commonmodel.MetricNameLabel {
			for _, name := range c.values {
				values = append(values, name+"_count")
			}
		}
		extended = extended.where(c.label, values)
	}
	return extended
}
