package grafana

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/server/dashboards"
)

// variablesOf returns those of any schema in the form of the first.
func variablesOf(d object) []object {
	list := objectsAt(d, "templating", "list")
	for _, v := range objectsAt(d, "variables") {
		old := maps.Clone(objectAt(v, "spec"))
		if old == nil {
			continue
		}
		kind, _ := strings.CutSuffix(textAt(v, "kind"), "Variable")
		old["type"] = strings.ToLower(kind)
		if q := objectAt(old, "query", "spec"); q != nil {
			old["query"] = q
		}
		list = append(list, old)
	}
	return list
}

var variableName = regexp.MustCompile(`^_?[A-Za-z0-9]\w*$`)

func (c *converter) variables(list []object) {
	for _, v := range list {
		if name := textAt(v, "name"); textAt(v, "type") == "datasource" {
			c.sources[name] = cmp.Or(textAt(v, "pluginId"), textAt(v, "query"), "prometheus")
		}
	}
	out := c.out.Dashboard
	for _, v := range list {
		name, kind := textAt(v, "name"), textAt(v, "type")
		if kind == "datasource" { // all ask this server
			continue
		}
		x := dashboards.Variable{Name: name, Title: textAt(v, "label"), Multi: flagAt(v, "multi"), All: flagAt(v, "includeAll")}
		if x.Title == name {
			x.Title = ""
		}
		if hide := textAt(v, "hide"); hide == "2" || hide == "hideVariable" {
			x.Hidden = true
		}
		if x.All {
			// Grafana inserts it into a PromQL string unchanged, so its backslashes are already escaped.
			x.AllValue = strings.ReplaceAll(c.text(textAt(v, "allValue")), `\\`, `\`)
		}
		if kind == "groupby" {
			c.note("", "group by variable %q is omitted", cmp.Or(x.Title, name))
			continue
		}
		if c.known[name] || !variableName.MatchString(name) || !c.values(&x, v, kind) {
			c.note("", "variable %q of type %q is omitted: queries that use it show no data until you remove it from them", name, kind)
			continue
		}
		if !flagAt(v, "auto") { // these apply only to the auto interval
			delete(v, "auto_count")
			delete(v, "auto_min")
		}
		c.reportOptions("variable", "options of variable "+short(name), v)
		x.Default = defaultOf(&x, v)
		c.known[name] = true
		out.Variables = append(out.Variables, x)
	}
}

// values says where the values of a variable are from; false: nothing here does the same.
func (c *converter) values(x *dashboards.Variable, v object, kind string) bool {
	query := c.text(textAt(v, "query"))
	current := strings.Join(textsAt(v, "current", "value"), "|")
	switch kind {
	case "query":
		if !asksPrometheus(c.sourceOf(v)) {
			return false
		}
		return c.queried(x, v)
	case "custom":
		x.Values, x.Texts = choices(query, v)
		if len(x.Values) == 0 {
			x.Values = []string{""}
		}
		if i := slices.IndexFunc(x.Values, isPattern); i >= 0 && (x.Multi || x.All) {
			c.note("", "values of variable %q such as %q are regular expressions: write ${%[1]s:regex} to escape them, as Grafana does by default",
				x.Name, short(x.Values[i]))
		}
	case "interval":
		values, _ := choices(query, v)
		if flagAt(v, "auto") {
			values = append([]string{"auto"}, values...)
		}
		for _, s := range values {
			if strings.HasPrefix(s, "$__auto") {
				s = "auto"
			}
			if _, err := model.ParseDuration(s); err == nil || s == "auto" && !slices.Contains(x.Intervals, s) {
				x.Intervals = append(x.Intervals, s)
			}
		}
		x.Multi, x.All, x.AllValue = false, false, ""
		return len(x.Intervals) > 0
	case "constant":
		value := cmp.Or(query, current)
		x.Constant = &value
		x.Hidden = false // a constant is never displayed
	case "textbox", "text":
		value := cmp.Or(current, query)
		x.Textbox, x.Multi, x.All, x.AllValue = &value, false, false, ""
	case "adhoc":
		x.Filters, x.Multi, x.All, x.AllValue = true, false, false, ""
		if !asksPrometheus(c.sourceOf(v)) {
			return false
		}
		x.Default = c.importFilters(x.Name, v)
		delete(v, "filters") // importFilters reports those that it omits
	case "switch":
		x.Values = []string{cmp.Or(textAt(v, "enabledValue"), "true"), cmp.Or(textAt(v, "disabledValue"), "false")}
	default:
		return false
	}
	return true
}

// isPattern reports whether a value does not match itself as a regular expression, or matches very different strings.
func isPattern(value string) bool { return strings.ContainsAny(value, `\+*?()[]^$|`) }

// comma divides the choices of a custom variable; one after a backslash is a part of it.
var comma = regexp.MustCompile(`((?:\\.|[^,\\])*)(?:,|$)`)

// choices reads "a, b : c", in which c is shown as b.
func choices(query string, v object) (values []string, texts map[string]string) {
	if strings.TrimSpace(query) == "" {
		for _, o := range objectsAt(v, "options") {
			if value := textAt(o, "value"); value != "$__all" && value != "" {
				values = append(values, value)
			}
		}
		return values, nil
	}
	seen := map[string]bool{"": true}
	for _, m := range comma.FindAllStringSubmatch(query, -1) {
		value := strings.TrimSpace(strings.ReplaceAll(m[1], `\,`, ","))
		if i := strings.LastIndex(value, " : "); i >= 0 {
			text := value[:i]
			value = strings.TrimSpace(value[i+3:])
			if texts == nil {
				texts = map[string]string{}
			}
			texts[value] = strings.TrimSpace(text)
		}
		if !seen[value] {
			seen[value] = true
			values = append(values, value)
		}
	}
	return values, texts
}

// defaultOf returns the initially selected values.
func defaultOf(x *dashboards.Variable, v object) []string {
	if x.Filters || x.Textbox != nil {
		return x.Default
	}
	chosen := textsAt(v, "current", "value")
	if slices.Contains(chosen, "$__all") || x.Constant != nil {
		return nil // so it is without saying
	}
	if x.Label != "" || x.Query != "" {
		return chosen // the web UI ignores values that do not exist
	}
	there := map[string]bool{}
	for _, s := range slices.Concat(x.Values, x.Intervals) {
		there[s] = true
	}
	chosen = slices.DeleteFunc(chosen, func(s string) bool { return !there[s] })
	if !x.All && len(chosen) == 1 && (len(x.Values) > 0 && chosen[0] == x.Values[0] || len(x.Intervals) > 0 && chosen[0] == x.Intervals[0]) {
		return nil
	}
	return chosen
}

var (
	call = regexp.MustCompile(`(?s)^\s*(label_values|query_result|metrics|label_names)\s*\((.*)\)\s*$`)
	// slashed matches a regular expression between slashes, and captures its pattern and flags.
	slashed = regexp.MustCompile(`(?s)^/(.*)/([a-z]*)$`)
)

// queried reads a variable's query: label_values(match, label), query_result(expr) and so on. The regex
// is not translated, because the web UI applies it as Grafana does.
func (c *converter) queried(x *dashboards.Variable, v object) bool {
	query := textAt(v, "query")
	if o := objectAt(v, "query"); o != nil {
		query = cmp.Or(textAt(o, "query"), textAt(o, "expr"), textAt(o, "__legacyStringValue"))
	}
	query = c.expr(cmp.Or(query, textAt(v, "definition")), "")
	x.GrafanaRegex = brackets.ReplaceAllString(textAt(v, "regex"), "$${$1$2}")
	m := call.FindStringSubmatch(query)
	if m == nil {
		m = []string{"", "series", query}
	}
	arg := strings.TrimSpace(m[2])
	switch m[1] {
	case "label_values":
		x.Match, x.Label = splitLast(arg)
	case "metrics": // the pattern is not anchored
		x.Label, x.Match = "__name__", "{__name__=~"+strconv.Quote(".*(?:"+arg+").*")+"}"
	case "query_result": // without a regex, each option is a whole series with its value and timestamp
		x.Query, x.GrafanaRegex = arg, cmp.Or(x.GrafanaRegex, "/.*/")
	case "series":
		if x.Query, x.GrafanaRegex = arg, cmp.Or(x.GrafanaRegex, `/(.*\})/`); arg != "" {
			c.note("", "the series query of variable %q runs as query_result: it lists only current series, and its regex also receives their values", x.Name)
		}
	}
	switch sort := textAt(v, "sort"); {
	case slices.Contains([]string{"2", "4", "6", "8"}, sort) || strings.HasSuffix(sort, "Desc"):
		x.Sort = "descending"
	case x.Query != "" && (sort == "" || sort == "0" || sort == "disabled"): // unsorted label values are in ascending order
		x.Sort = "query"
	}
	return x.Label != "" || x.Query != ""
}

// splitLast divides "match, label", or returns a label alone.
func splitLast(arg string) (match, label string) {
	i := strings.LastIndexByte(arg, ',')
	if i < 0 || strings.ContainsAny(arg[i:], `})"`) {
		return "", strings.Trim(arg, `" `)
	}
	return strings.TrimSpace(arg[:i]), strings.Trim(arg[i+1:], `" `)
}
