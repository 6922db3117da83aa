package grafana

import (
	"cmp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// panel writes one, but its place.
func (x *exporter) panel(p *dashboards.Panel) object {
	x.ids++
	out := object{"id": x.ids, "title": p.Title, "description": p.Description, "links": x.links(p, p.Links), "pluginVersion": pluginVersion}
	for theirs, ours := range types {
		if ours == p.Type {
			out["type"] = theirs
		}
	}
	if p.Repeat != "" {
		out["repeat"] = p.Repeat
		if n := dashboards.Columns / p.Width; n > 1 {
			out["repeatDirection"], out["maxPerRow"], p.Width = "h", n, dashboards.Columns
		} else {
			out["repeatDirection"] = "v"
		}
	}
	out["options"] = panelOptions(p)
	if p.Type == "text" {
		return out
	}
	out["datasource"] = x.asked()
	put(out, p.MinStep, "interval")
	put(out, cmp.Or(p.From, span(p.Range)), "timeFrom")
	if p.MaxPoints > 0 {
		out["maxDataPoints"] = p.MaxPoints
	}
	targets, overrides := []any{}, []any{}
	for i := range p.Queries {
		targets = append(targets, x.target(p, &p.Queries[i], dashboards.QueryName(i)))
	}
	for i := range p.Overrides {
		overrides = append(overrides, x.override(p, &p.Overrides[i]))
	}
	out["targets"], out["fieldConfig"] = targets, object{"defaults": defaults(p), "overrides": overrides}
	if p.Type == "table" {
		out["transformations"] = transformed(p)
	}
	return out
}

// asked is the data source that the user chooses.
func (x *exporter) asked() object { return object{"type": "prometheus", "uid": "${" + x.source + "}"} }

func (x *exporter) target(p *dashboards.Panel, q *dashboards.Query, name string) object {
	now := q.Instant || p.Type == "table"
	out := object{"refId": cmp.Or(q.Name, name), "datasource": x.asked(), "editorMode": "code", "expr": x.expr(q.Expr),
		"legendFormat": cmp.Or(q.Legend, "__auto"), "format": "time_series", "instant": now, "range": !now}
	switch p.Type {
	case "table":
		out["format"] = "table"
	case "heatmap":
		out["format"], out["legendFormat"] = "heatmap", cmp.Or(q.Legend, "{{le}}")
	}
	if q.Hidden {
		out["hide"] = true
	}
	if p.Label != "" {
		out["format"] = "table"
	}
	if p.StepFactor > 1 {
		out["intervalFactor"] = p.StepFactor
	}
	if q.IntervalVariable != "" {
		out["interval"] = "$" + q.IntervalVariable
	}
	put(out, span(q.Interval), "interval")
	return out
}

// panelOptions writes what only some types have.
func panelOptions(p *dashboards.Panel) object {
	reduce := object{"calcs": []string{cmp.Or(reducers[p.Calculation].id, "last")}, "fields": "", "values": false}
	if p.Label != "" {
		reduce["fields"] = "/^" + p.Label + "$/"
	}
	switch p.Type {
	case "graph":
		return object{"legend": legendOf(p), "tooltip": object{"mode": "multi", "sort": "desc"}}
	case "timeline":
		return object{"mergeValues": true, "showValue": "auto", "rowHeight": 0.9, "alignValue": "left"}
	case "number":
		spark, text := "area", "auto"
		if p.NoSparkline || !slices.ContainsFunc(p.Queries, func(q dashboards.Query) bool { return !q.Instant }) {
			spark = "none"
		}
		if p.Calculation == "name" {
			text = "name"
		}
		return object{"reduceOptions": reduce, "colorMode": "value", "graphMode": spark, "textMode": text, "justifyMode": "auto", "orientation": "auto",
			"wideLayout": true, "showPercentChange": false, "percentChangeColorMode": "standard"}
	case "gauge":
		return object{"reduceOptions": reduce, "orientation": "auto", "showThresholdLabels": false, "showThresholdMarkers": true,
			"sizing": "auto", "minVizWidth": 75, "minVizHeight": 75}
	case "bar":
		return object{"reduceOptions": reduce, "orientation": "horizontal", "displayMode": "basic", "valueMode": "color", "showUnfilled": true,
			"namePlacement": "auto", "sizing": "auto", "minVizWidth": 8, "minVizHeight": 16, "maxVizHeight": 300}
	case "table":
		out := object{"showHeader": true, "cellHeight": "sm", "frameIndex": 0}
		if p.SortBy != "" {
			out["sortBy"] = []any{object{"displayName": p.SortBy, "desc": p.SortDesc}}
		}
		return out
	case "heatmap":
		axis := object{"axisPlacement": "left"}
		put(axis, unitOf(p.Unit), "unit")
		return object{"calculate": false, "yAxis": axis, "color": object{"mode": "scheme", "scheme": "Spectral", "steps": 64, "exponent": 0.5, "fill": "dark-orange", "reverse": false},
			"showValue": "never", "exemplars": object{"color": "rgba(255,0,255,0.7)"}, "tooltip": object{"mode": "single"}, "legend": object{"show": true}}
	}
	return object{"mode": "markdown", "content": p.Text}
}

// legendOf returns the legend options of a graph.
func legendOf(p *dashboards.Panel) object {
	out := object{"showLegend": p.Legend != "none", "displayMode": "list", "placement": "bottom"}
	if p.Legend == "right" {
		out["placement"] = "right"
	}
	calcs := []any{}
	for _, calculation := range p.LegendValues {
		calcs, out["displayMode"] = append(calcs, reducers[calculation].id), "table"
	}
	if p.SortBy != "" {
		out["sortBy"], out["sortDesc"] = cmp.Or(reducers[p.SortBy].title, "Name"), p.SortDesc
	}
	out["calcs"] = calcs
	return out
}

// defaults writes how all series of a panel look.
func defaults(p *dashboards.Panel) object {
	out := object{}
	for id, v := range properties(p, &p.Looks) {
		put(out, v, strings.Split(id, ".")...)
	}
	plain := object{"mode": "palette-classic"}
	if p.Type == "number" || p.Type == "table" {
		plain = object{"mode": "fixed", "fixedColor": "text"}
	}
	put(out, plain, "color")
	put(out, thresholds(nil), "thresholds")
	put(out, []any{}, "mappings")
	if p.Type == "graph" {
		put(out, p.AxisLabel, "custom", "axisLabel")
		put(out, "never", "custom", "showPoints")
		if p.Stack == "normal" || p.Stack == "percent" {
			put(out, 30, "custom", "fillOpacity")
		}
	}
	return out
}

// override writes how some series or columns look.
func (x *exporter) override(p *dashboards.Panel, o *dashboards.Override) object {
	matcher := object{"id": "byName", "options": o.Name}
	if o.Query != "" {
		matcher = object{"id": "byFrameRefID", "options": o.Query}
	} else if o.Regex != "" {
		matcher = object{"id": "byRegexp", "options": anchored(o.Regex)}
	} else if len(o.Except) > 0 {
		matcher = object{"id": "byNames", "options": object{"mode": "exclude", "names": o.Except}}
	}
	all := properties(p, &o.Looks)
	put(all, x.fields(p, o.Title), "displayName")
	if p.Type == "graph" {
		put(all, o.Axis, "custom.axisPlacement")
		if o.Negate {
			all["custom.transform"] = "negative-Y"
		}
	}
	switch {
	case o.Hidden != nil && p.Type == "table":
		all["custom.hidden"] = *o.Hidden
	case o.Hidden != nil || o.HideFromLegend || o.HideFromTooltip:
		hidden := o.Hidden != nil && *o.Hidden
		all["custom.hideFrom"] = object{"viz": hidden, "legend": hidden || o.HideFromLegend, "tooltip": hidden || o.HideFromTooltip}
	}
	if len(o.Links) > 0 {
		all["links"] = x.links(p, o.Links)
	}
	list := []any{}
	for _, id := range keys(all) {
		list = append(list, object{"id": id, "value": all[id]})
	}
	return object{"matcher": matcher, "properties": list}
}

// anchored returns a regular expression that Grafana, too, takes for one of the whole text.
func anchored(s string) string {
	if strings.Contains(s, "|") || strings.HasPrefix(s, "/") {
		return "(?:" + s + ")"
	}
	return s
}
