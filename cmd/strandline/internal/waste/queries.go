package waste

import (
	"cmp"
	"fmt"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/dashboards"
)

// allOption is the default of a variable that selects all values.
const allOption = "$__all"

// referenceQuery returns the query of a part of a reference, for the preview of a drop.
func referenceQuery(p parser.Parser, part, text string) ReferenceQuery {
	return ReferenceQuery{Part: part, Expr: evaluable(p, text), Reads: keySet{}.add(p, text).keys()}
}

// dashboardQueries returns the queries of the panels, annotations and variables of a dashboard. A variable has its
// default value, or matches any value if its values come from data.
func dashboardQueries(p parser.Parser, d *dashboards.Dashboard) (list []ReferenceQuery) {
	values := d.ExampleValues(anyValue)
	for _, name := range []string{"__interval", "__rate_interval", "__range"} {
		values[name] = "5m" // A rate requires two samples.
	}
	for _, v := range d.Variables {
		fromData := v.Label != "" || v.Query != ""
		if len(v.Default) > 0 && v.Default[0] != allOption && len(v.Intervals) == 0 && (!fromData || offersMetrics(&v)) {
			values[v.Name] = v.Default[0]
		}
	}
	add := func(part, template string) {
		if template != "" {
			text, _ := dashboards.Fill(template, values) // With an unknown variable, it does not parse.
			list = append(list, referenceQuery(p, part, text))
		}
	}
	for _, row := range d.Rows {
		for _, panel := range row.Panels {
			for _, q := range panel.Queries {
				add("panel "+cmp.Or(panel.Title, "without a title"), q.Expr)
			}
		}
	}
	for _, a := range d.Annotations {
		add("annotation "+a.Name, a.Query)
	}
	for _, v := range d.Variables {
		if source := cmp.Or(v.Query, v.Match); v.Label != "" && source != "" {
			add("variable "+v.Name, fmt.Sprintf("group by (%q) (%s\n)", v.Label, source))
		} else {
			add("variable "+v.Name, v.Query)
		}
	}
	return list
}

// evaluable returns an expression in which each label matcher with anyValue selects the series that have the label.
// It returns "" if the text is invalid, or has anyValue elsewhere.
func evaluable(p parser.Parser, text string) string {
	if query.ParsedBytes(text) > maxParsedBytes {
		return ""
	}
	expr, err := p.ParseExpr(text)
	if err != nil {
		return ""
	}
	if !strings.Contains(text, anyValue) {
		return text
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if s, ok := node.(*parser.VectorSelector); ok {
			for i, m := range s.LabelMatchers {
				if m.Name != commonmodel.MetricNameLabel && strings.Contains(m.Value, anyValue) {
					s.LabelMatchers[i] = labels.MustNewMatcher(labels.MatchNotEqual, m.Name, "")
				}
			}
		}
		return nil
	})
	printed := expr.String()
	if strings.Contains(printed, anyValue) {
		return ""
	}
	return printed
}
