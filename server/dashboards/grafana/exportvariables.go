package grafana

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

func (x *exporter) variable(v *dashboards.Variable) object {
	out := object{"name": v.Name, "label": v.Title, "hide": 0, "multi": v.Multi, "includeAll": v.All, "options": []any{}, "current": current(v)}
	if v.Hidden {
		out["hide"] = 2
	}
	put(out, strings.ReplaceAll(v.AllValue, `\`, `\\`), "allValue")
	switch {
	case v.Constant != nil:
		out["type"], out["query"], out["hide"] = "constant", *v.Constant, 2
	case v.Textbox != nil:
		out["type"], out["query"], out["current"] = "textbox", *v.Textbox, object{"text": *v.Textbox, "value": *v.Textbox}
	case v.Filters:
		out["type"], out["datasource"], out["filters"], out["current"] = "adhoc", x.asked(), exportFilters(v.Default), object{}
	case len(v.Intervals) > 0:
		listed := slices.DeleteFunc(slices.Clone(v.Intervals), func(s string) bool { return s == "auto" })
		out["type"], out["query"], out["refresh"] = "interval", strings.Join(listed, ","), 2
		// As many steps as a graph has points, and room for the samples that rate needs.
		out["auto"], out["auto_count"], out["auto_min"] = len(listed) < len(v.Intervals), 200, "1m"
	case len(v.Values) > 0:
		list := make([]string, len(v.Values))
		for i, value := range v.Values {
			list[i] = choice(v, value)
		}
		out["type"], out["query"] = "custom", strings.Join(list, ",")
	default:
		query := x.search(v)
		out["type"], out["datasource"], out["definition"], out["query"] = "query", x.asked(), query, object{"query": query, "refId": "StandardVariableQuery"}
		out["regex"], out["refresh"], out["sort"] = v.GrafanaRegex, 2, map[string]int{"query": 0, "": 1, "descending": 2}[v.Sort]
	}
	return out
}

// search returns Grafana's query for the values of a variable.
func (x *exporter) search(v *dashboards.Variable) string {
	switch {
	case v.Query != "":
		return "query_result(" + x.expr(v.Query) + ")"
	case v.Match != "":
		return "label_values(" + x.expr(v.Match) + ", " + v.Label + ")"
	}
	return "label_values(" + v.Label + ")"
}

// choice writes one value of a list, with its text.
func choice(v *dashboards.Variable, value string) string {
	out := value
	if text := v.Texts[value]; text != "" {
		out = text + " : " + value
	}
	return strings.ReplaceAll(out, ",", `\,`)
}

// current writes what is chosen at first.
func current(v *dashboards.Variable) object {
	values := slices.Clone(v.Default)
	listed := slices.Concat(v.Values, v.Intervals)
	if v.Constant != nil {
		values = []string{*v.Constant}
	} else if len(values) == 0 && v.All {
		values = []string{"$__all"}
	} else if len(values) == 0 && len(listed) > 0 {
		values = listed[:1:1]
	}
	if len(values) == 0 {
		return object{} // the first
	}
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = value
		switch {
		case value == "$__all":
			texts[i] = "All"
		case value == "auto" && len(v.Intervals) > 0:
			values[i] = "$__auto_interval_" + v.Name
		case v.Texts[value] != "":
			texts[i] = v.Texts[value]
		}
	}
	if v.Multi {
		return object{"text": texts, "value": values}
	}
	return object{"text": texts[0], "value": values[0]}
}

var reference = regexp.MustCompile(`^\$(?:\{(\w+)(?::(\w+))?\}|(\w+))`)

// expr writes PromQL for Grafana, which by itself puts the values of a variable that may have several
// everywhere as a pattern. Here it depends on the place.
func (x *exporter) expr(s string) string {
	var out strings.Builder
	quote, equal := byte(0), false // in which the place is, and whether = or != stands before that
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '$':
			if m := reference.FindStringSubmatch(s[i:]); m != nil {
				whole := quote != 0 && s[i-1] == quote && strings.HasPrefix(s[i+len(m[0]):], string(quote))
				out.WriteString(x.refer(m, quote, equal, whole))
				i += len(m[0]) - 1
				continue
			}
		case quote == 0 && strings.IndexByte("\"'`", c) >= 0:
			quote, equal = c, strings.HasSuffix(strings.TrimRight(s[:i], " \t\r\n"), "=")
		case c == quote:
			quote = 0
		case c == '\\' && quote != 0 && quote != '`' && i+1 < len(s):
			out.WriteByte(c)
			i++
			c = s[i]
		}
		out.WriteByte(c)
	}
	return out.String()
}

// special are signs that mean something in a pattern.
const special = `\.+*?()[]{}^$|`

// refer writes a reference, m, with the format that gives what the page puts into such a place.
func (x *exporter) refer(m []string, quote byte, equal, whole bool) string {
	name, text := m[1]+m[3], m[2] == "regex"
	v := x.variables[name]
	if v == nil || !text && !v.Multi && !v.All {
		return m[0]
	}
	text = text || v.Label != "" || v.Query != ""
	plain := "$" + name
	if m[1] != "" {
		plain = "${" + name + "}"
	}
	switch {
	case quote == 0:
		return "${" + name + ":csv}"
	case equal:
		return "${" + name + ":raw}"
	case quote == '`' && text:
		return "${" + name + ":regex}"
	case text || !slices.ContainsFunc(v.Values, func(s string) bool { return strings.ContainsAny(s, special) }):
		return plain
	case whole:
		return "${" + name + ":pipe}"
	}
	return "(${" + name + ":pipe})"
}

func (x *exporter) dashboardLinks() []any {
	out := x.links(&dashboards.Panel{}, x.d.Links)
	for _, l := range out {
		o, _ := l.(object)
		o["type"], o["icon"], o["tags"], o["tooltip"], o["asDropdown"] = "link", "external link", []any{}, "", false
		o["includeVars"], o["keepTime"] = false, false // its URL has both
	}
	return out
}

func (x *exporter) links(p *dashboards.Panel, list []dashboards.Link) []any {
	out := []any{}
	for i := range list {
		l := &list[i]
		to := x.fields(p, l.URL)
		if l.Dashboard != "" {
			to = x.dashboardURL(p, l)
		}
		out = append(out, object{"title": x.fields(p, l.Title), "url": to, "targetBlank": false})
	}
	return out
}

// inURL are the parts of a value that Grafana replaces.
var inURL = regexp.MustCompile(`\$\{[^}]*\}|\$\w+`)

// dashboardURL leads to a dashboard with the range of this one, and its variables but those that the link
// sets.
func (x *exporter) dashboardURL(p *dashboards.Panel, l *dashboards.Link) string {
	var params []string
	add := func(s string) { params = append(params, s) }
	for i := range x.d.Variables {
		if name := x.d.Variables[i].Name; l.Variables[name] == "" {
			add("${" + name + ":queryparam}")
		}
	}
	names := make([]string, 0, len(l.Variables))
	for name := range l.Variables {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		text := x.fields(p, l.Variables[name])
		var value strings.Builder
		end := 0
		for _, at := range inURL.FindAllStringIndex(text, -1) {
			value.WriteString(url.QueryEscape(text[end:at[0]]) + text[at[0]:at[1]])
			end = at[1]
		}
		add("var-" + name + "=" + value.String() + url.QueryEscape(text[end:]))
	}
	add("${__url_time_range}")
	return "/d/" + l.Dashboard + "?" + strings.Join(params, "&")
}

// fields writes a text that may stand for labels and the value of a series.
func (x *exporter) fields(p *dashboards.Panel, s string) string {
	return labels.ReplaceAllStringFunc(s, func(all string) string {
		name := labels.FindStringSubmatch(all)[1]
		switch {
		case name == "value":
			return "${__value.raw}"
		case p.Type == "table":
			return `${__data.fields["` + name + `"]}`
		}
		return `${__field.labels["` + name + `"]}`
	})
}
