package grafana

import (
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// properties writes looks by the ids that Grafana has for them.
func properties(p *dashboards.Panel, l *dashboards.Looks) object {
	out := object{}
	put(out, unitOf(l.Unit), "unit")
	if l.Decimals != nil {
		out["decimals"] = *l.Decimals
	}
	if l.Min != nil {
		out["min"] = *l.Min
	}
	if l.Max != nil {
		out["max"] = *l.Max
	}
	if l.Color != "" {
		out["color"] = object{"mode": "fixed", "fixedColor": shade(l.Color)}
	}
	if len(l.Mappings) > 0 {
		out["mappings"] = mapped(l.Mappings)
	}
	if len(l.Thresholds) > 0 {
		out["thresholds"] = thresholds(l.Thresholds)
		if p.Type == "graph" {
			out["custom.thresholdsStyle"] = object{"mode": "line"}
		} else {
			out["color"] = object{"mode": "thresholds"}
		}
	}
	if p.Type == "table" && (len(l.Thresholds) > 0 || slices.ContainsFunc(l.Mappings, func(m dashboards.Mapping) bool { return m.Color != "" })) {
		out["custom.cellOptions"] = object{"type": "color-text"}
	}
	if p.Type == "graph" && l.Stack != "" {
		out["custom.stacking"] = object{"mode": l.Stack, "group": "A"}
	}
	if p.Type == "graph" && l.Scale != "" {
		out["custom.scaleDistribution"] = object{"type": l.Scale, "log": 10}
	}
	if p.Type == "graph" && l.Draw != "" {
		out["custom.drawStyle"] = strings.Replace(l.Draw, "lines", "line", 1)
	}
	return out
}

// preferred are Grafana's units for those of ours that several become.
var preferred = map[string]string{"number": "short", "bits": "decbits", "bits/s": "bps", "seconds": "s", "milliseconds": "ms", "microseconds": "µs", "date ms": "dateTimeAsIso", "Hz": "hertz"}

// unitOf returns Grafana's of ours. One that it has not stands behind the number, which is scaled.
func unitOf(ours string) string {
	if ours == "" || preferred[ours] != "" {
		return preferred[ours]
	}
	for theirs, u := range units {
		if u == ours {
			return theirs
		}
	}
	return "count:" + ours
}

// shade returns Grafana's name of a colour.
func shade(color string) string {
	if color == "grey" { // which has none
		return "#808080"
	}
	return color
}

// thresholds writes steps, of which Grafana wants a first one for all that is lower.
func thresholds(list []dashboards.Threshold) object {
	steps := []any{}
	switch {
	case len(list) == 0:
		steps = append(steps, object{"value": nil, "color": "green"}) // as Grafana does; nothing shows it
	case list[0].Value != nil:
		steps = append(steps, object{"value": nil, "color": "text"})
	}
	for _, t := range list {
		step := object{"value": nil, "color": shade(t.Color)}
		if t.Value != nil {
			step["value"] = *t.Value
		}
		steps = append(steps, step)
	}
	return object{"mode": "absolute", "steps": steps}
}

// mapped writes texts and colours for values, each by itself, so that they keep their order.
func mapped(list []dashboards.Mapping) []any {
	out := []any{}
	for i, m := range list {
		result := object{"index": i}
		put(result, m.Text, "text")
		put(result, shade(m.Color), "color")
		kind, options := "value", object{}
		switch {
		case m.Value != nil:
			options[*m.Value] = result
		case m.Regex != "":
			kind, options = "regex", object{"pattern": anchored(m.Regex), "result": result}
		case m.Empty:
			kind, options = "special", object{"match": "null+nan", "result": result}
		default:
			kind, options = "range", object{"from": end(m.From), "to": end(m.To), "result": result}
		}
		out = append(out, object{"type": kind, "options": options})
	}
	return out
}

func end(f *float64) any {
	if f == nil {
		return nil
	}
	return *f
}
