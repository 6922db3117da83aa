package grafana

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// looks converts the options of fields. base has those that hold where f says nothing, if f is of an
// override.
func (c *converter) looks(l *dashboards.Looks, p *dashboards.Panel, f, base object, panel string) {
	var no, yes string
	l.Unit, no, yes = unit(textAt(f, "unit"))
	l.Mappings = mappings(f)
	for _, m := range objectsAt(f, "mappings") {
		pattern := textAt(m, "options", "pattern")
		parts := slashed.FindStringSubmatch(pattern)
		if strings.Contains(textAt(m, "options", "result", "text"), "$") && parts != nil && len(unanchored(parts[1])) > len(parts[1]) {
			c.note(panel, "the regex mapping %s replaces the whole value, not only the matching part: anchor it with ^ and $", pattern)
		}
		if base == nil && pattern != "" && c.matchesNumbers(whole(pattern)) {
			c.note(panel, "the regex mapping %s also replaces numbers, unlike in Grafana: move it to an override for its column", pattern)
		}
	}
	if len(l.Mappings) == 0 && no != "" {
		zero := "0"
		l.Mappings = []dashboards.Mapping{{Value: &zero, Text: no}, {Regex: ".+", Text: yes}}
	}
	if text := textAt(f, "noValue"); text != "" && !slices.ContainsFunc(l.Mappings, func(m dashboards.Mapping) bool { return m.Empty }) {
		l.Mappings = append(l.Mappings, dashboards.Mapping{Empty: true, Text: text})
	}
	if d := numberAt(f, "decimals"); d != nil {
		n := int(min(max(*d, 0), 15))
		l.Decimals = &n
	}
	l.Min, l.Max = numberAt(f, "min"), numberAt(f, "max")
	if l.Min != nil && l.Max != nil && *l.Min >= *l.Max {
		c.note(panel, "min and max are omitted: min is not less than max")
		l.Min, l.Max = nil, nil
	}
	if p.Type == "graph" {
		l.Stack = c.stack(objectAt(f, "custom", "stacking"), objectAt(base, "custom", "stacking"), panel)
		l.Scale = map[string]string{"linear": "linear", "log": "log"}[textAt(f, "custom", "scaleDistribution", "type")]
		l.Draw = map[string]string{"line": "lines", "bars": "bars", "points": "points"}[textAt(f, "custom", "drawStyle")]
		if l.Scale == "linear" && textAt(base, "custom", "scaleDistribution", "type") != "log" {
			l.Scale = ""
		}
		if l.Draw == "lines" && cmp.Or(textAt(base, "custom", "drawStyle"), "line") == "line" {
			l.Draw = ""
		}
	}
	if textAt(f, "color", "mode") == "fixed" {
		l.Color = color(textAt(f, "color", "fixedColor"))
	}
	if coloured(p, f, base) {
		l.Thresholds = c.thresholds(l, objectAt(f, "thresholds"), cmp.Or(textAt(f, "unit"), textAt(base, "unit")), panel)
	}
}

// matchesNumbers reports whether a regex matches the whole text of typical numbers.
func (c *converter) matchesNumbers(pattern string) bool {
	r := c.compile("^(?:" + pattern + ")$")
	return r != nil && slices.ContainsFunc([]string{"0", "0.5", "12345"}, r.MatchString)
}

// stack converts the stacking options f. For an override, base has those of the panel. Only the series
// of the panel's own group are stacked.
func (c *converter) stack(f, base object, panel string) string {
	stacked := func(o object) bool { return textAt(o, "mode") == "normal" || textAt(o, "mode") == "percent" }
	group := cmp.Or(textAt(f, "group"), "A")
	otherGroup := base != nil && group != cmp.Or(textAt(base, "group"), "A")
	if stacked(f) && otherGroup {
		c.note(panel, "the series of stacking group %q are not stacked: a graph has only one group", group)
	}
	switch {
	case stacked(f) && !stacked(base) && !otherGroup:
		return textAt(f, "mode")
	case f != nil && stacked(base) && (textAt(f, "mode") == "none" || otherGroup):
		return "none"
	}
	return ""
}

// coloured reports whether thresholds are to be seen, which Grafana saves anyhow.
func coloured(p *dashboards.Panel, f, base object) bool {
	read := func(path ...string) string { return short(cmp.Or(textAt(f, path...), textAt(base, path...))) }
	switch p.Type {
	case "graph":
		style := read("custom", "thresholdsStyle", "mode")
		return style != "" && style != "off"
	case "table":
		cell := read("custom", "cellOptions", "type") + read("custom", "displayMode")
		return strings.Contains(cell, "color") || strings.Contains(cell, "gauge")
	case "heatmap":
		return false
	}
	mode := read("color", "mode")
	return mode == "" || mode == "thresholds"
}

func (c *converter) thresholds(l *dashboards.Looks, t object, unit, panel string) []dashboards.Threshold {
	var out []dashboards.Threshold
	for _, s := range objectsAt(t, "steps") {
		v, shade := numberAt(s, "value"), color(textAt(s, "color"))
		if v == nil && len(out) > 0 {
			continue
		}
		if v != nil && textAt(t, "mode") == "percentage" {
			least, most := 0.0, 100.0
			if unit == "percentunit" {
				most = 1
			}
			if l.Min != nil {
				least = *l.Min
			}
			if l.Max != nil {
				most = *l.Max
			} else if unit != "percent" && unit != "percentunit" {
				c.note(panel, "percentage thresholds have no maximum: a maximum of 100 is assumed")
			}
			*v = least + (most-least)**v/100
		}
		if shade != "" || v != nil {
			out = append(out, dashboards.Threshold{Value: v, Color: cmp.Or(shade, "grey")})
		}
	}
	slices.SortStableFunc(out, func(a, b dashboards.Threshold) int { return cmp.Compare(valueOf(a), valueOf(b)) })
	if len(out) == 1 && out[0].Value == nil { // one colour for all says nothing
		return nil
	}
	return out
}

func valueOf(t dashboards.Threshold) float64 {
	if t.Value == nil {
		return math.Inf(-1)
	}
	return *t.Value
}

// mappings reads the texts for values, in the forms before and since version 8.
func mappings(f object) []dashboards.Mapping {
	var out []dashboards.Mapping
	mapsNaN := false
	add := func(m dashboards.Mapping, result any) {
		m.Text, m.Color = textAt(result, "text"), color(textAt(result, "color"))
		if m.Text != "" || m.Color != "" {
			out = append(out, m)
		}
	}
	for _, m := range objectsAt(f, "mappings") {
		o := objectAt(m, "options")
		switch textAt(m, "type") {
		case "1":
			value := textAt(m, "value")
			if value == "null" || value == "" {
				add(dashboards.Mapping{Empty: true}, m)
			} else {
				add(dashboards.Mapping{Value: &value}, m)
			}
		case "2":
			add(rangeOf(m), m)
		case "value":
			values := keys(o)
			slices.SortStableFunc(values, func(a, b string) int {
				return cmp.Compare(intAt(o, 0, 1000, 0, a, "index"), intAt(o, 0, 1000, 0, b, "index"))
			})
			for _, value := range values {
				add(dashboards.Mapping{Value: &value}, o[value])
			}
		case "range":
			add(rangeOf(o), o["result"])
		case "regex":
			add(dashboards.Mapping{Regex: whole(textAt(o, "pattern"))}, o["result"])
		case "special":
			match, n := textAt(o, "match"), len(out)
			if value, ok := map[string]string{"true": "true", "false": "false", "nan": "NaN", "empty": ""}[match]; ok {
				add(dashboards.Mapping{Value: &value}, o["result"])
			} else {
				add(dashboards.Mapping{Empty: true}, o["result"])
			}
			if !mapsNaN && len(out) > n && (match == "nan" || match == "null+nan") {
				out, mapsNaN = nanBeforeNull(out), true
			}
		}
	}
	return slices.DeleteFunc(out, func(m dashboards.Mapping) bool { // it would fit nothing
		return m.Value == nil && m.From == nil && m.To == nil && m.Regex == "" && !m.Empty
	})
}

// nanBeforeNull gives the last mapping, which matches NaN, precedence over earlier null mappings.
// They are imported as Empty, which also matches NaN, unlike Grafana's null.
func nanBeforeNull(all []dashboards.Mapping) []dashboards.Mapping {
	earlier, last := all[:len(all)-1], all[len(all)-1]
	i := slices.IndexFunc(earlier, func(m dashboards.Mapping) bool { return m.Empty })
	if i < 0 {
		return all
	}
	nan := "NaN"
	return slices.Insert(earlier, i, dashboards.Mapping{Value: &nan, Text: last.Text, Color: last.Color})
}

func rangeOf(o object) dashboards.Mapping {
	return dashboards.Mapping{From: numberAt(o, "from"), To: numberAt(o, "to")}
}

var (
	named = regexp.MustCompile(`^(?:super-light-|light-|semi-dark-|dark-)?(green|yellow|orange|red|blue|purple)$`)
	rgb   = regexp.MustCompile(`^rgba?\(\s*(\d+)\s*,\s*(\d+)\s*,\s*(\d+)`)
)

// color returns the one of ours that is nearest; empty: none is to be seen.
func color(s string) string {
	s = strings.ToLower(strings.TrimSpace(s))
	if m := named.FindStringSubmatch(s); m != nil {
		return m[1]
	}
	var r, g, b float64
	if m := rgb.FindStringSubmatch(s); m != nil {
		r, _ = strconv.ParseFloat(m[1], 64)
		g, _ = strconv.ParseFloat(m[2], 64)
		b, _ = strconv.ParseFloat(m[3], 64)
	} else if hex, ok := strings.CutPrefix(s, "#"); ok && (len(hex) == 3 || len(hex) >= 6) {
		if len(hex) == 3 {
			hex = string([]byte{hex[0], hex[0], hex[1], hex[1], hex[2], hex[2]})
		}
		n, err := strconv.ParseUint(hex[:6], 16, 32)
		if err != nil {
			return ""
		}
		r, g, b = float64(n>>16), float64(n>>8&255), float64(n&255)
	} else {
		return map[string]string{"gray": "grey", "grey": "grey", "black": "grey", "white": "grey"}[s]
	}
	return byHue(r, g, b)
}

// byHue returns the colour whose name one would give to red, green and blue from 0 to 255.
func byHue(r, g, b float64) string {
	most, least := max(r, g, b), min(r, g, b)
	if most-least < 0.15*max(most, 1) {
		return "grey"
	}
	var hue float64 // in degrees
	switch most {
	case r:
		hue = math.Mod((g-b)/(most-least)*60+360, 360)
	case g:
		hue = (b-r)/(most-least)*60 + 120
	default:
		hue = (r-g)/(most-least)*60 + 240
	}
	for _, x := range []struct {
		below float64
		name  string
	}{{15, "red"}, {42, "orange"}, {70, "yellow"}, {165, "green"}, {255, "blue"}, {335, "purple"}} {
		if hue < x.below {
			return x.name
		}
	}
	return "red"
}
