package waste

import (
	"cmp"
	"regexp"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/dashboards"
)

// slashedRegex matches a regex in Grafana's syntax, with its flags.
var slashedRegex = regexp.MustCompile(`(?s)^/(.*)/([a-z]*)$`)

// offersMetrics reports whether the values of a variable are metric names.
func offersMetrics(v *dashboards.Variable) bool {
	return v.Label == commonmodel.MetricNameLabel || v.Label == "" && strings.Contains(v.Query, commonmodel.MetricNameLabel)
}

// addOffered adds the metrics that the variables of a dashboard offer, because its panels can show any of them. It
// reports whether a variable offers all metrics, which it does not add.
func (set keySet) addOffered(p parser.Parser, d *dashboards.Dashboard) (anyMetric bool) {
	values := d.ExampleValues(anyValue)
	for i := range d.Variables {
		v := &d.Variables[i]
		if !offersMetrics(v) {
			continue
		}
		if pattern := namePattern(v, values); pattern != "" {
			set.addSelectors([]*labels.Matcher{{Type: labels.MatchRegexp, Name: commonmodel.MetricNameLabel, Value: pattern}})
			continue
		}
		source, _ := dashboards.Fill(cmp.Or(v.Query, v.Match), values) // With an unknown variable, it does not parse.
		selectors, restricted := restrictingSelectors(p, source)
		set.addSelectors(selectors...)
		anyMetric = anyMetric || !restricted
	}
	return anyMetric
}

// namePattern returns a PromQL regex for the metric names that the regex of a variable accepts. It returns "" if
// there is no such regex, if it accepts any name, or if it uses syntax that only JavaScript supports.
func namePattern(v *dashboards.Variable, values map[string]string) string {
	if v.Label == "" { // The regex applies to the text of a whole series.
		return ""
	}
	pattern := ".*(?:" + v.Regex + ").*"
	if m := slashedRegex.FindStringSubmatch(v.GrafanaRegex); m != nil {
		pattern = ".*(?:" + m[1] + ").*"
		if strings.Contains(m[2], "i") {
			pattern = "(?i)" + pattern
		}
	} else if v.GrafanaRegex != "" {
		pattern = v.GrafanaRegex
	}
	pattern, _ = dashboards.Fill(pattern, values)
	pattern = strings.ReplaceAll(pattern, anyValue, ".*")
	re, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil || re.MatchString(anyValue) {
		return ""
	}
	return pattern
}

// restrictingSelectors returns those selectors of an expression that exclude some metrics, and whether all of them
// do. Unlike query.UsageSelectors, it includes selectors whose series are only counted.
func restrictingSelectors(p parser.Parser, text string) (selectors [][]*labels.Matcher, all bool) {
	if query.ParsedBytes(text) > maxParsedBytes {
		return nil, false
	}
	expr, err := p.ParseExpr(text)
	if err != nil {
		return nil, false
	}
	all = true
	for _, ms := range parser.ExtractSelectors(expr) {
		var restricting []*labels.Matcher
		for _, m := range ms {
			// A matcher that accepts an arbitrary name, such as __name__!="", excludes too little to identify metrics.
			if m.Name != commonmodel.MetricNameLabel || strings.Contains(m.Value, anyValue) || !m.Matches(anyValue) {
				restricting = append(restricting, m)
			}
		}
		if restricting = withoutVariables(restricting); len(restricting) > 0 {
			selectors = append(selectors, restricting)
		} else {
			all = false
		}
	}
	return selectors, all
}
