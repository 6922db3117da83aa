package grafana

import (
	"cmp"
	"slices"
	"strings"
)

// modernise rewrites a panel of an old type in the form that the types of today have.
func modernise(p object) {
	switch textAt(p, "type") {
	case "graph":
		p["type"] = "timeseries"
		graph(p)
	case "singlestat", "grafana-singlestat-panel":
		p["type"] = "stat"
		singlestat(p)
	case "table-old":
		p["type"] = "table"
		oldTable(p)
	case "table":
		if p["styles"] != nil {
			oldTable(p)
		}
	case "text":
		put(p, p["content"], "options", "content")
		put(p, p["mode"], "options", "mode")
	case "heatmap":
		put(p, at(p, "yAxis", "format"), "fieldConfig", "defaults", "unit")
		put(p, at(p, "options", "yAxis", "unit"), "fieldConfig", "defaults", "unit")
	}
	if textAt(p, "options", "colorMode") == "none" { // thresholds are saved all the same
		delete(objectAt(p, "fieldConfig", "defaults"), "color")
		field(p, "none", "color", "mode")
	}
	// Between versions 6.2 and 7 these stood elsewhere.
	if o := objectAt(p, "options", "fieldOptions"); o != nil {
		put(p, o["calcs"], "options", "reduceOptions", "calcs")
		put(p, o["overrides"], "fieldConfig", "overrides")
		for k, v := range objectAt(o, "defaults") {
			put(p, v, "fieldConfig", "defaults", k)
		}
		for _, key := range []string{"thresholds", "mappings"} {
			if list := listAt(o, key); len(list) > 0 && key == "thresholds" {
				put(p, object{"steps": list}, "fieldConfig", "defaults", key)
			} else if len(list) > 0 {
				put(p, list, "fieldConfig", "defaults", key)
			}
		}
	}
}

// field sets an option of all fields.
func field(p object, v any, path ...string) {
	put(p, v, append([]string{"fieldConfig", "defaults"}, path...)...)
}

// override adds options of the fields that one matcher finds.
func override(p object, matcher, name string, properties object) {
	if matcher == "byName" && strings.HasPrefix(name, "/") && strings.HasSuffix(name, "/") {
		matcher = "byRegexp"
	}
	var list []any
	for _, k := range keys(properties) {
		if v := properties[k]; v != nil && v != "" {
			list = append(list, object{"id": k, "value": v})
		}
	}
	put(p, []any{}, "fieldConfig", "overrides")
	config := objectAt(p, "fieldConfig")
	config["overrides"] = append(listAt(config, "overrides"), object{"matcher": object{"id": matcher, "options": name}, "properties": list})
}

func fixed(color string) any {
	if color == "" {
		return nil
	}
	return object{"mode": "fixed", "fixedColor": color}
}

func graph(p object) {
	axes := append(objectsAt(p, "yaxes"), object{}, object{})
	for _, key := range []string{"min", "max", "decimals"} {
		field(p, axes[0][key], key)
	}
	field(p, p["decimals"], "decimals")
	field(p, axes[0]["format"], "unit")
	field(p, axes[0]["label"], "custom", "axisLabel")
	field(p, scaleOf(axes[0]), "custom", "scaleDistribution")
	field(p, drawStyleOf(p), "custom", "drawStyle")
	if flagAt(p, "stack") {
		mode := "normal"
		if flagAt(p, "percentage") {
			mode = "percent"
		}
		field(p, mode, "custom", "stacking", "mode")
	}
	if l := objectAt(p, "legend"); l != nil {
		var calcs []any
		for _, calc := range []string{"min", "max", "avg", "current", "total"} {
			if flagAt(l, "values") && flagAt(l, calc) {
				calcs = append(calcs, calc)
			}
		}
		put(p, object{"calcs": calcs, "sortBy": l["sort"], "sortDesc": l["sortDesc"]}, "options", "legend")
		put(p, flagAt(l, "show") || l["show"] == nil, "options", "legend", "showLegend")
		if flagAt(l, "rightSide") {
			put(p, "right", "options", "legend", "placement")
		}
	}
	graphThresholds(p)
	colors := objectAt(p, "aliasColors")
	for _, name := range keys(colors) {
		override(p, "byName", name, object{"color": fixed(textAt(colors, name))})
	}
	for _, o := range objectsAt(p, "seriesOverrides") {
		x := object{"custom.transform": o["transform"], "custom.drawStyle": drawStyleOf(o), "color": fixed(textAt(o, "color"))}
		if textAt(o, "yaxis") == "2" {
			x["custom.axisPlacement"], x["unit"] = "right", axes[1]["format"]
			x["min"], x["max"] = axes[1]["min"], axes[1]["max"]
			x["decimals"], x["custom.scaleDistribution"], x["custom.axisLabel"] = axes[1]["decimals"], scaleOf(axes[1]), axes[1]["label"]
		}
		if o["hiddenSeries"] != nil && flagAt(o, "hiddenSeries") {
			x["custom.hideFrom"] = object{"viz": true}
		}
		if o["stack"] != nil && !flagAt(o, "stack") {
			x["custom.stacking"] = object{"mode": "none"}
		}
		override(p, "byName", textAt(o, "alias"), x)
	}
}

// scaleOf returns the scale distribution of an old graph's axis.
func scaleOf(axis object) object {
	if intAt(axis, 1, 1024, 1, "logBase") > 1 {
		return object{"type": "log"}
	}
	return object{"type": "linear"}
}

// drawStyleOf returns the draw style of an old graph or series override, or "" if it draws lines.
func drawStyleOf(o object) string {
	switch {
	case flagAt(o, "bars"):
		return "bars"
	case flagAt(o, "points") && textAt(o, "lines") == "false":
		return "points"
	}
	return ""
}

// reportLegacy reports the options of old panel types that modernise can convert only in part.
func (c *converter) reportLegacy(p object) {
	name := cmp.Or(c.text(textAt(p, "title")), textAt(p, "type"))
	axes := append(objectsAt(p, "yaxes"), object{}, object{})
	if slices.ContainsFunc(objectsAt(p, "seriesOverrides"), func(o object) bool { return textAt(o, "yaxis") == "2" }) {
		for _, key := range []string{"min", "max"} {
			if numberAt(axes[0], key) != nil && numberAt(axes[1], key) == nil {
				c.note(name, "the right axis has no %s, so it uses that of the left axis: set one in the override", key)
			}
		}
	}
	if postfix := strings.TrimSpace(textAt(p, "postfix")); postfix != "" && !slices.Contains([]string{"", "none", "short"}, textAt(p, "format")) {
		c.note(name, "the postfix %q is omitted: the panel shows its unit instead", postfix)
	}
}

// graphThresholds reads lines from which on, or up to which, the ground was coloured.
func graphThresholds(p object) {
	var steps []any
	for _, t := range objectsAt(p, "thresholds") {
		shade := map[string]string{"critical": "red", "warning": "orange", "ok": "green"}[textAt(t, "colorMode")]
		steps = append(steps, object{"value": t["value"], "color": cmp.Or(shade, textAt(t, "lineColor"), textAt(t, "fillColor"), "red")})
	}
	if steps != nil {
		field(p, object{"steps": steps}, "thresholds")
		field(p, "line", "custom", "thresholdsStyle", "mode")
	}
}

func singlestat(p object) {
	unit := textAt(p, "format")
	if postfix := strings.TrimSpace(textAt(p, "postfix")); postfix != "" && (unit == "" || unit == "none" || unit == "short") {
		unit = "suffix:" + postfix
	}
	field(p, unit, "unit")
	field(p, p["decimals"], "decimals")
	field(p, p["nullText"], "noValue")
	if flagAt(p, "gauge", "show") {
		p["type"] = "gauge"
		field(p, at(p, "gauge", "minValue"), "min")
		field(p, at(p, "gauge", "maxValue"), "max")
	}
	put(p, p["tableColumn"], "options", "reduceOptions", "fields")
	put(p, p["valueName"], "options", "reduceOptions", "calcs")
	if !flagAt(p, "sparkline", "show") {
		put(p, "none", "options", "graphMode")
	}
	if flagAt(p, "colorValue") || flagAt(p, "colorBackground") || textAt(p, "type") == "gauge" {
		field(p, steps(p, "colors"), "thresholds")
	}
	field(p, oldMappings(p), "mappings")
}

// steps reads thresholds such as "80,90" with a list of one colour more.
func steps(o object, colors string) any {
	list := textsAt(o, colors)
	values := textsAt(o, "thresholds")
	if len(values) == 1 {
		values = strings.Split(values[0], ",")
	}
	if len(values) == 0 || strings.TrimSpace(values[0]) == "" || len(list) == 0 {
		return nil
	}
	out := []any{object{"color": list[0]}}
	for i, v := range values {
		if i+1 < len(list) {
			out = append(out, object{"value": strings.TrimSpace(v), "color": list[i+1]})
		}
	}
	return object{"steps": out}
}

func oldMappings(o object) any {
	var out []any
	for _, m := range objectsAt(o, "valueMaps") {
		out = append(out, object{"type": "1", "value": m["value"], "text": m["text"]})
	}
	for _, m := range objectsAt(o, "rangeMaps") {
		out = append(out, object{"type": "2", "from": m["from"], "to": m["to"], "text": m["text"]})
	}
	if out == nil {
		return nil
	}
	return out
}

// oldTable reads the styles of columns, of which the first that fits a column held.
func oldTable(p object) {
	styles := objectsAt(p, "styles")
	others := slices.ContainsFunc(styles, func(s object) bool { // the rest of the columns is hidden
		return textAt(s, "type") == "hidden" && strings.HasPrefix(textAt(s, "pattern"), "/")
	})
	for i := len(styles) - 1; i >= 0; i-- { // today the last one does
		s := styles[i]
		x := object{"displayName": s["alias"], "unit": s["unit"], "decimals": s["decimals"], "mappings": oldMappings(s)}
		if others {
			x["custom.hidden"] = false
		}
		switch textAt(s, "type") {
		case "hidden":
			x = object{"custom.hidden": true}
		case "date":
			x["unit"] = "dateTimeAsIso"
		case "string":
			x["unit"], x["decimals"] = nil, nil
		}
		if textAt(s, "colorMode") != "" {
			x["custom.displayMode"], x["thresholds"] = "color-text", steps(s, "colors")
		}
		if flagAt(s, "link") {
			x["links"] = []any{object{"title": cmp.Or(textAt(s, "linkTooltip"), textAt(s, "alias"), "More"), "url": s["linkUrl"]}}
		}
		if pattern := textAt(s, "pattern"); pattern != "Time" {
			override(p, "byName", pattern, x)
		}
	}
}
