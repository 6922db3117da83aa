package grafana

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

var (
	valueColumn = regexp.MustCompile(`^Value #(\w+)(?: \(\w+\))?$`)
	// joined is a column that several results had before they were joined.
	joined = regexp.MustCompile(`^(.+) (\d+)$`)
)

// column returns our name of a column; empty: we have no such, as times and what joining doubles.
func column(p *dashboards.Panel, refs map[string]string, name string) string {
	if m := valueColumn.FindStringSubmatch(name); m != nil {
		if len(p.Queries) == 1 {
			return "Value"
		}
		return refs[m[1]]
	}
	if m := joined.FindStringSubmatch(name); m != nil && m[1] != "Value" {
		if m[2] != "1" {
			return ""
		}
		name = m[1]
	}
	switch {
	case name == "Time":
		return ""
	case name == "Value" && len(p.Queries) > 1:
		return cmp.Or(p.Queries[0].Name, dashboards.QueryName(0))
	}
	return name
}

// idle are transformations that a table here does by itself.
var idle = []string{"labelsToFields", "seriesToRows", "prepareTimeSeries"}

func (c *converter) transformations(out *dashboards.Panel, p object, refs map[string]string, panel string) {
	for _, t := range objectsAt(p, "transformations") {
		id, o := textAt(t, "id"), objectAt(t, "options")
		if flagAt(t, "disabled") || slices.Contains(idle, id) {
			continue
		}
		x := dashboards.Transformation{Type: id}
		switch {
		case out.Type != "table":
		case id == "sortBy" && len(objectsAt(o, "sort")) == 1:
			by := objectsAt(o, "sort")[0]
			if name := column(out, refs, textAt(by, "field")); name != "" {
				out.SortBy, out.SortDesc = name, flagAt(by, "desc")
				continue
			}
		case id == "merge":
			out.Transformations = append(out.Transformations, x)
			continue
		case id == "joinByField" || id == "seriesToColumns":
			x.Type, x.Field = "joinByField", column(out, refs, cmp.Or(textAt(o, "byField"), "Time"))
			if textAt(o, "mode") == "inner" {
				x.Mode = "inner"
			}
			if x.Field != "" {
				out.Transformations = append(out.Transformations, x)
				continue
			}
		case id == "groupBy" && onlyLast(o), id == "calculateField" && calculate(out, refs, o):
			continue
		case id == "organize" || id == "filterFieldsByName" && textAt(o, "include", "pattern")+textAt(o, "exclude", "pattern") == "":
			if x = organize(out, refs, o); len(x.Include)+len(x.Exclude)+len(x.Order)+len(x.Rename) > 0 {
				out.Transformations = append(out.Transformations, x)
			}
			continue
		}
		c.note(panel, "transformation %q is omitted", id)
	}
}

// onlyLast reports whether a grouping takes the last value, and there is but one.
func onlyLast(o object) bool {
	fields := objectAt(o, "fields")
	for _, name := range keys(fields) {
		for _, a := range textsAt(fields, name, "aggregations") {
			if a != "last" && a != "lastNotNull" {
				return false
			}
		}
	}
	return true
}

// Bounds of columns that are computed of each other.
const (
	maxExpr    = 16 << 10 // bytes
	maxColumns = 100
)

// calculate adds a column that is computed of two others as a query of its own; false: it can't.
func calculate(p *dashboards.Panel, refs map[string]string, o object) bool {
	left, right := operand(p, refs, at(o, "binary", "left")), operand(p, refs, at(o, "binary", "right"))
	op := textAt(o, "binary", "operator")
	if textAt(o, "mode") != "binary" || left == "" || right == "" || len(left)+len(right) > maxExpr || len(p.Queries) > maxColumns || !slices.Contains([]string{"+", "-", "*", "/", "%"}, op) {
		return false
	}
	name := cmp.Or(textAt(o, "alias"), op)
	p.Queries = append(p.Queries, dashboards.Query{Name: name, Expr: left + " " + op + " " + right})
	return true
}

// operand returns the query behind a column, or a number; empty: it is neither.
func operand(p *dashboards.Panel, refs map[string]string, v any) string {
	name := cmp.Or(textAt(v), textAt(v, "matcher", "options"), textAt(v, "fixed"))
	ours := column(p, refs, name)
	for i, q := range p.Queries[:min(len(p.Queries), maxColumns)] {
		if own := cmp.Or(q.Name, dashboards.QueryName(i)); own == ours || len(p.Queries) == 1 && name == "Value" {
			if len(q.Expr) > maxExpr {
				return ""
			}
			return "(" + q.Expr + ")"
		}
	}
	if numberAt(name) != nil {
		return name
	}
	return ""
}

// chosen returns the keys of an object that are true.
func chosen(o object) []string {
	return slices.DeleteFunc(keys(o), func(k string) bool { return !flagAt(o, k) })
}

// organize reads which columns there are, in which order, and how they are called.
func organize(p *dashboards.Panel, refs map[string]string, o object) dashboards.Transformation {
	x := dashboards.Transformation{Type: "organize"}
	seen := map[*[]string]map[string]bool{&x.Include: {}, &x.Exclude: {}, &x.Order: {}}
	add := func(list *[]string, name string) {
		if name = column(p, refs, name); name != "" && !seen[list][name] {
			seen[list][name] = true
			*list = append(*list, name)
		}
	}
	exclude, order, rename := objectAt(o, "excludeByName"), objectAt(o, "indexByName"), objectAt(o, "renameByName")
	for _, name := range append(chosen(objectAt(o, "includeByName")), textsAt(o, "include", "names")...) {
		add(&x.Include, name)
	}
	for _, name := range append(chosen(exclude), textsAt(o, "exclude", "names")...) {
		add(&x.Exclude, name)
	}
	names := keys(order)
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Compare(intAt(order, 0, 10_000, 0, a), intAt(order, 0, 10_000, 0, b))
	})
	for _, name := range names {
		if !flagAt(exclude, name) {
			add(&x.Order, name)
		}
	}
	for _, name := range keys(rename) {
		if to, from := textAt(rename, name), column(p, refs, name); to != "" && from != "" && !seen[&x.Exclude][from] {
			if x.Rename == nil {
				x.Rename = map[string]string{}
			}
			x.Rename[from] = to
		}
	}
	return x
}

// overrides converts the options of some fields.
func (c *converter) overrides(out *dashboards.Panel, p object, refs map[string]string, panel string) {
	defaults := objectAt(p, "fieldConfig", "defaults")
	renamed := map[string]bool{}
	for _, t := range out.Transformations {
		for _, to := range t.Rename {
			renamed[to] = true
		}
	}
	for _, o := range objectsAt(p, "fieldConfig", "overrides") {
		if o["__systemRef"] != nil { // what somebody had hidden by clicks in the legend
			c.note(panel, "the series that were hidden by clicking the legend are shown")
			continue
		}
		// Each name gets a copy of the properties, whose strings may be shared with other overrides.
		if !c.charge(size(o["properties"]) / 4 * max(1, len(listAt(o, "matcher", "options", "names")))) {
			return
		}
		x := c.override(out, o, defaults, panel)
		if isEmpty(&x) {
			continue
		}
		matcher, options := textAt(o, "matcher", "id"), textAt(o, "matcher", "options")
		switch matcher {
		case "byName":
			c.addOverride(out, x, dashboards.Override{Name: nameOf(out, refs, renamed, c.text(options))})
		case "byNames":
			var names []string
			for _, name := range textsAt(o, "matcher", "options", "names") {
				if name = nameOf(out, refs, renamed, c.text(name)); name != "" {
					names = append(names, name)
				}
			}
			for _, match := range byNames(names, textAt(o, "matcher", "options", "mode")) {
				c.addOverride(out, x, match)
			}
		case "byRegexp":
			c.addOverride(out, x, dashboards.Override{Regex: whole(c.text(options))})
		case "byFrameRefID":
			c.addOverride(out, x, dashboards.Override{Query: refs[options]})
		default:
			c.note(panel, "overrides for fields matched %s %q are omitted", cmp.Or(matcher, "by"), options)
		}
	}
}

// byNames returns the selectors that are equivalent to Grafana's byNames matcher.
func byNames(names []string, mode string) (matches []dashboards.Override) {
	if mode == "exclude" && len(names) == 0 {
		return []dashboards.Override{{Regex: ".*"}}
	} else if mode == "exclude" {
		return []dashboards.Override{{Except: names}}
	}
	for _, name := range names {
		matches = append(matches, dashboards.Override{Name: name})
	}
	return matches
}

// nameOf returns the name of a series or column as it is shown here. renamed has the columns whose names
// are the user's.
func nameOf(p *dashboards.Panel, refs map[string]string, renamed map[string]bool, name string) string {
	if p.Type == "table" && !renamed[name] {
		return column(p, refs, name)
	}
	return name
}

// addOverride adds x for what match has, if that is anything.
func (c *converter) addOverride(out *dashboards.Panel, x, match dashboards.Override) {
	x.Name, x.Regex, x.Query, x.Except = match.Name, match.Regex, match.Query, match.Except
	if x.Name+x.Regex+x.Query != "" || len(x.Except) > 0 {
		out.Overrides = append(out.Overrides, x)
	}
}

// maxPropertyDepth limits the objects that the ID of a property, such as custom.hideFrom, creates.
const maxPropertyDepth = 4

// override reads the properties of one.
func (c *converter) override(p *dashboards.Panel, o, defaults object, panel string) dashboards.Override {
	f := object{}
	for _, property := range objectsAt(o, "properties") {
		put(f, property["value"], strings.SplitN(textAt(property, "id"), ".", maxPropertyDepth)...)
	}
	x := dashboards.Override{Title: c.legend(textAt(f, "displayName"))}
	c.looks(&x.Looks, p, f, defaults, panel)
	if p.Type == "graph" {
		if textAt(f, "custom", "axisPlacement") == "right" {
			x.Axis = "right"
		}
		x.Negate = textAt(f, "custom", "transform") == "negative-Y"
	}
	if flagAt(f, "custom", "hideFrom", "viz") || at(f, "custom", "hidden") != nil {
		hidden := flagAt(f, "custom", "hideFrom", "viz") || flagAt(f, "custom", "hidden")
		x.Hidden = &hidden
	}
	switch from := objectAt(f, "custom", "hideFrom"); {
	case flagAt(from, "viz"):
		if textAt(from, "legend") == "false" || textAt(from, "tooltip") == "false" {
			c.note(panel, "series that an override hides from the graph are also hidden from the legend and the tooltip")
		}
	case p.Type == "graph":
		x.HideFromLegend, x.HideFromTooltip = flagAt(from, "legend"), flagAt(from, "tooltip")
	case flagAt(from, "legend") || flagAt(from, "tooltip"):
		c.note(panel, "hiding series from the legend or the tooltip is omitted: only graphs support it")
	}
	x.Links = c.links(panel, objectsAt(f, "links"))
	return x
}

func isEmpty(x *dashboards.Override) bool {
	l := &x.Looks
	return x.Title == "" && x.Axis == "" && !x.Negate && x.Hidden == nil && !x.HideFromLegend && !x.HideFromTooltip && len(x.Links) == 0 &&
		l.Unit == "" && l.Decimals == nil && l.Min == nil && l.Max == nil &&
		l.Stack == "" && l.Scale == "" && l.Draw == "" && l.Color == "" && len(l.Thresholds) == 0 && len(l.Mappings) == 0
}

// whole returns a regular expression that fits the whole text, as one does in Grafana unless it stands
// between slashes: that need only be found.
func whole(s string) string {
	m := slashed.FindStringSubmatch(s)
	if m == nil {
		return s
	}
	if s = unanchored(m[1]); s != "" && strings.Contains(m[2], "i") {
		return "(?i:" + s + ")"
	}
	return s
}

// unanchored returns a pattern that matches a whole string if s matches a part of it. Its groups
// capture the same text as in the leftmost match of s.
func unanchored(s string) string {
	if s == "" {
		return ""
	}
	prefix := ".*"
	if strings.Contains(s, "(") {
		prefix = ".*?" // a greedy prefix would consume the start of the first group
	}
	if strings.ContainsAny(s, "|") {
		return prefix + "(?:" + s + ").*"
	}
	if rest, ok := strings.CutPrefix(s, "^"); ok {
		s = rest
	} else if !strings.HasPrefix(s, ".*") {
		s = prefix + s
	}
	if rest, ok := strings.CutSuffix(s, "$"); ok && !strings.HasSuffix(rest, `\`) {
		return rest
	} else if !strings.HasSuffix(s, ".*") {
		s += ".*"
	}
	return s
}
