package grafana

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// annotations imports the annotations that have a PromQL query, and reports the others.
func (c *converter) annotations(d object) {
	out := c.out.Dashboard
	for _, a := range append(objectsAt(d, "annotations", "list"), objectsAt(d, "annotations")...) {
		if spec := objectAt(a, "spec"); spec != nil {
			a = maps.Clone(spec)
			maps.Copy(a, objectAt(spec, "legacyOptions"))
			delete(a, "legacyOptions")
		}
		name := textAt(a, "name")
		if name == "" || flagAt(a, "builtIn") || textAt(a, "type") == "dashboard" {
			continue
		}
		expr := strings.TrimSpace(cmp.Or(textAt(a, "expr"), textAt(a, "target", "expr"), textAt(a, "query", "spec", "expr")))
		switch {
		case expr == "" || !asksPrometheus(cmp.Or(textAt(a, "query", "group"), c.sourceOf(a))):
			c.note("", "annotations %q are omitted because they have no PromQL query", name)
		case len(out.Annotations) == dashboards.MaxAnnotations || slices.ContainsFunc(out.Annotations, func(x dashboards.Annotation) bool { return x.Name == name }):
			c.note("", "annotations %q are omitted: a dashboard can have %d annotations, with unique names", name, dashboards.MaxAnnotations)
		default:
			text := strings.TrimSpace(textAt(a, "titleFormat") + " " + textAt(a, "textFormat"))
			out.Annotations = append(out.Annotations, dashboards.Annotation{Name: name, Query: c.expr(expr, ""), Text: c.text(text),
				Color: color(textAt(a, "iconColor")), Disabled: !flagAt(a, "enable"), ValueAsTime: flagAt(a, "useValueForTime") || textAt(a, "useValueForTime") == "on"})
			c.reportOptions("annotation", "options of annotation "+short(name), a)
		}
	}
}

// importFilters returns the filters of an ad hoc variable in the form "label|operator|value".
func (c *converter) importFilters(name string, v object) (filters []string) {
	for _, f := range objectsAt(v, "filters") {
		key, operator := textAt(f, "key"), textAt(f, "operator")
		if key == "" || strings.Contains(key, "|") || !slices.Contains([]string{"=", "!=", "=~", "!~"}, operator) {
			c.note("", "variable %q: the filter %q %s is omitted because it is not a label matcher", name, key, operator)
			continue
		}
		filters = append(filters, key+"|"+operator+"|"+textAt(f, "value"))
	}
	return filters
}

// adaptAnnotations turns alert annotations into queries, and fills in the defaults.
func (x *exporter) adaptAnnotations() {
	for i := range x.d.Annotations {
		a := &x.d.Annotations[i]
		if a.Alerts {
			a.Query, a.Text, a.Color = "ALERTS"+a.Match+` and ALERTS{alertstate="firing"}`, cmp.Or(a.Text, "{{alertname}}"), cmp.Or(a.Color, "red")
			a.Alerts, a.Match = false, ""
		}
		a.Text, a.Color = cmp.Or(a.Text, a.Name), cmp.Or(a.Color, "blue")
	}
}

// annotations returns the dashboard's annotations as Prometheus annotation queries.
func (x *exporter) annotations() []any {
	out := []any{}
	for _, a := range x.d.Annotations {
		out = append(out, object{"name": a.Name, "datasource": x.asked(), "enable": !a.Disabled, "expr": x.expr(a.Query),
			"titleFormat": a.Text, "iconColor": shade(a.Color), "useValueForTime": a.ValueAsTime})
	}
	return out
}

// exportFilters converts ad hoc filters from the form "label|operator|value".
func exportFilters(filters []string) []any {
	out := []any{}
	for _, f := range filters {
		key, rest, _ := strings.Cut(f, "|")
		operator, value, _ := strings.Cut(rest, "|")
		out = append(out, object{"key": key, "operator": operator, "value": value})
	}
	return out
}
