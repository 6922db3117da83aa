package grafana

import (
	"cmp"
	"strings"
)

// annotations returns the dashboard's annotations as Prometheus annotation queries.
func (x *exporter) annotations() []any {
	out := []any{}
	for _, a := range x.d.Annotations {
		expr, title := a.Query, cmp.Or(a.Text, a.Name)
		if a.Alerts {
			expr, title = "ALERTS"+a.Match+` and ALERTS{alertstate="firing"}`, cmp.Or(a.Text, "{{alertname}}")
		}
		out = append(out, object{"name": a.Name, "datasource": x.asked(), "enable": !a.Disabled, "expr": x.expr(expr),
			"titleFormat": title, "iconColor": cmp.Or(a.Color, "red"), "useValueForTime": a.ValueAsTime})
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
