package grafana

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// calculations maps Grafana's reducers, including the names in old panels, to Strandline's.
var calculations = map[string]string{"last": "last", "lastNotNull": "lastNotNull", "current": "lastNotNull", "first": "first", "firstNotNull": "first",
	"min": "min", "max": "max", "mean": "avg", "avg": "avg", "sum": "sum", "total": "sum", "range": "range", "delta": "delta",
	"diff": "difference", "count": "count", "name": "name"}

// reducers maps Strandline's calculations to the ID and the display name of Grafana's reducer.
var reducers = map[string]struct{ id, title string }{"last": {"last", "Last"}, "lastNotNull": {"lastNotNull", "Last *"},
	"first": {"firstNotNull", "First *"}, "min": {"min", "Min"}, "max": {"max", "Max"}, "avg": {"mean", "Mean"}, "sum": {"sum", "Total"},
	"range": {"range", "Range"}, "delta": {"delta", "Delta"}, "difference": {"diff", "Difference"}, "count": {"count", "Count"}}

// options converts the options that are specific to a panel type.
func (c *converter) options(out *dashboards.Panel, p object, name string) {
	o := objectAt(p, "options")
	instant := 0
	for _, q := range out.Queries {
		if q.Instant || q.Hidden {
			instant++
		}
	}
	allInstant := instant == len(out.Queries)
	switch out.Type {
	case "graph":
		c.legendOptions(out, objectAt(o, "legend"), name)
		out.AxisLabel = c.text(textAt(p, "fieldConfig", "defaults", "custom", "axisLabel"))
	case "number", "gauge", "bar":
		c.reduceOptions(out, p, name)
		if out.Calculation == "last" || out.Calculation == "lastNotNull" && allInstant {
			out.Calculation = ""
		}
		out.NoSparkline = out.Type == "number" && !allInstant && out.Calculation != "name" && textAt(o, "graphMode") == "none"
		if out.Type == "bar" {
			out.SortBy = "query"
		}
	case "table":
		if !allInstant {
			c.note(name, "range queries run as instant queries: the table shows only the current value of each series")
		}
		for i := range out.Queries {
			out.Queries[i].Instant = false // implied by the panel type
		}
		return
	}
	if !allInstant && slices.ContainsFunc(out.Queries, func(q dashboards.Query) bool { return q.Instant && !q.Hidden }) {
		c.note(name, "instant queries run as range queries because the panel has both kinds")
	}
}

// legendOptions converts the position, values and sort order of a graph's legend.
func (c *converter) legendOptions(out *dashboards.Panel, l object, name string) {
	if l["showLegend"] != nil && !flagAt(l, "showLegend") || textAt(l, "displayMode") == "hidden" {
		out.Legend = "none"
		return
	}
	if textAt(l, "placement") == "right" {
		out.Legend = "right"
	}
	sortBy := textAt(l, "sortBy")
	for _, id := range textsAt(l, "calcs") {
		ours := calculations[id]
		if reducers[ours].id == "" {
			c.note(name, "the legend value %q is omitted", id)
		} else if !slices.Contains(out.LegendValues, ours) {
			out.LegendValues = append(out.LegendValues, ours)
		}
		if sortBy == id || sortBy != "" && sortBy == reducers[ours].title {
			out.SortBy = ours
		}
	}
	if sortBy == "Name" {
		out.SortBy = "name"
	}
	if sortBy != "" && out.SortBy == "" {
		c.note(name, "the legend is not sorted by %q: it has no such column", sortBy)
	}
	out.SortDesc = out.SortBy != "" && flagAt(l, "sortDesc")
}

// oneField matches a field selector that names exactly one field.
var oneField = regexp.MustCompile(`^(?:/\^?(\w+)\$?/|(\w+))$`)

// reduceOptions converts how a panel reduces each series to one value.
func (c *converter) reduceOptions(out *dashboards.Panel, p object, name string) {
	o := objectAt(p, "options")
	calc := append(textsAt(o, "reduceOptions", "calcs"), "lastNotNull")[0]
	if textAt(o, "textMode") == "name" {
		calc = "name"
	}
	if out.Calculation = calculations[calc]; out.Calculation == "" {
		c.note(name, "the panel shows the last value instead of %q", calc)
	}
	fields := textAt(o, "reduceOptions", "fields")
	m := oneField.FindStringSubmatch(fields)
	asTable := slices.ContainsFunc(objectsAt(p, "targets"), func(t object) bool { return textAt(t, "format") == "table" })
	switch {
	case fields == "" || m != nil && m[1]+m[2] == onlyValue:
	case m != nil && m[1]+m[2] != "Time" && out.Type == "number" && asTable:
		out.Label = m[1] + m[2]
	default:
		c.note(name, "the field selection %q is omitted: the panel shows the value of every series", fields)
	}
}

// tableSort converts the initial sort order of a table, which names a column as it is displayed.
func (c *converter) tableSort(out *dashboards.Panel, p object, refs map[string]string, name string) {
	list := objectsAt(p, "options", "sortBy")
	if out.Type != "table" || len(list) == 0 {
		return
	}
	if len(list) > 1 {
		c.note(name, "the table is sorted by only the first of its %d sort columns", len(list))
	}
	if by := column(out, refs, textAt(list[0], "displayName")); by != "" {
		out.SortBy, out.SortDesc = by, flagAt(list[0], "desc")
	}
}

var onlyVariable = regexp.MustCompile(`^\$(?:(\w+)|\{(\w+)\})$`)

// intervalVariable returns the name of the variable that an interval consists of. It reports an
// interval that is neither a known variable nor a duration.
func (c *converter) intervalVariable(s, panel string) string {
	s = strings.TrimPrefix(c.text(short(s)), ">")
	m := onlyVariable.FindStringSubmatch(s)
	switch {
	case m != nil && c.known[m[1]+m[2]]:
		return m[1] + m[2]
	case s != "" && interval(s) == 0 && (m == nil || m[1]+m[2] != "__interval"):
		c.note(panel, "the minimum interval %q is omitted: it is neither a duration nor a dashboard variable", s)
	}
	return ""
}

// timeOptions converts the options that determine the step and the time range of a panel's queries.
func (c *converter) timeOptions(out *dashboards.Panel, p object, name string) {
	if v := c.intervalVariable(textAt(p, "interval"), name); v != "" {
		out.MinStep = "$" + v
	} else {
		out.MinStep = span(interval(textAt(p, "interval")))
	}
	out.MaxPoints = intAt(p, 0, dashboards.MaxPoints, 0, "maxDataPoints")
	factors := map[int]bool{}
	for _, t := range objectsAt(p, "targets") {
		if f := intAt(t, 1, dashboards.MaxStepFactor, 1, "intervalFactor"); !flagAt(t, "hide") {
			factors[f] = true
			if f > 1 {
				out.StepFactor = max(out.StepFactor, f)
			}
		}
	}
	if stepExceedsInterval(out) {
		c.note(name, "the resolution of 1/%d is omitted, so that $__interval is equal to the step, as in Grafana", out.StepFactor)
		out.StepFactor = 0
	}
	intervals := map[string]bool{}
	for _, q := range out.Queries {
		if !q.Hidden {
			intervals[cmp.Or(q.IntervalVariable, span(q.Interval))] = true
		}
	}
	if len(factors) > 1 || len(intervals) > 1 {
		c.note(name, differentSteps)
	}
	from := textAt(p, "timeFrom")
	start := from
	if !strings.HasPrefix(from, "now") {
		start = "now-" + from
	}
	if out.Range, out.From = timeRange(start); from != "" && out.Range == 0 && out.From == "" {
		c.note(name, "the panel's relative time of %s is omitted: it uses the dashboard's time range", from)
	}
	if shift := textAt(p, "timeShift"); shift != "" {
		c.note(name, "the panel's time shift of %s is omitted: add \"offset %s\" to its queries", shift, shift)
	}
}

var stepVariable = regexp.MustCompile(`\$\{?__interval`)

// stepExceedsInterval reports whether p uses $__interval with a step factor. Grafana applies the factor
// to that variable, and Strandline does not.
func stepExceedsInterval(p *dashboards.Panel) bool {
	return p.StepFactor > 1 && slices.ContainsFunc(p.Queries, func(q dashboards.Query) bool { return stepVariable.MatchString(q.Expr) })
}

const differentSteps = "the queries specify different steps: all of them use the largest"

const gaugeScale = "the gauge has no min or no max: Grafana then uses the range of the data, and Strandline at least 0 to 100; set both"

// scalesAutomatically reports whether p is a gauge whose scale depends on its data. Percentages have a fixed scale.
func scalesAutomatically(p *dashboards.Panel) bool {
	return p.Type == "gauge" && (p.Min == nil || p.Max == nil) && p.Unit != "percent" && p.Unit != "ratio"
}
