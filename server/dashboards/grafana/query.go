package grafana

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/server/dashboards"
)

// queries converts those of a panel that ask a Prometheus. refs has their names by those in Grafana.
func (c *converter) queries(p object, panel string) (out []dashboards.Query, refs map[string]string) {
	targets := objectsAt(p, "targets")
	for range 3 { // a panel may show the results of another
		if len(targets) == 0 || c.sourceOf(p) != "-- Dashboard --" && c.sourceOf(targets[0]) != "-- Dashboard --" {
			break
		}
		p = c.panels[textAt(targets[0], "panelId")]
		if !c.spend(p["targets"]) {
			return nil, nil
		}
		targets = objectsAt(p, "targets")
	}
	for i, t := range targets {
		put(t, dashboards.QueryName(i), "refId")
		if source := cmp.Or(c.sourceOf(t), c.sourceOf(p)); !asksPrometheus(source) {
			c.note(panel, "query %s is omitted: its data source is %s", textAt(t, "refId"), source)
			continue
		}
		q := dashboards.Query{Name: textAt(t, "refId"), Expr: strings.TrimSpace(c.expr(textAt(t, "expr"), panel)), Legend: c.legend(textAt(t, "legendFormat")),
			Hidden: flagAt(t, "hide"), Instant: flagAt(t, "instant") && !flagAt(t, "range")}
		q.Interval, q.IntervalVariable = interval(textAt(t, "interval")), c.intervalVariable(textAt(t, "interval"), panel)
		if q.Expr != "" {
			out = append(out, q)
		}
	}
	return out, nameQueries(out)
}

// nameQueries leaves out the names that queries have by their place, and makes the others differ. It
// returns those that are in force, by the old ones.
func nameQueries(queries []dashboards.Query) map[string]string {
	refs, used := map[string]string{}, map[string]bool{}
	next := 0 // all names by place before it are used
	for i := range queries {
		q := &queries[i]
		name := q.Name
		if len(queries) == 1 {
			name = dashboards.QueryName(0)
		}
		for ; used[name]; next++ {
			name = dashboards.QueryName(next)
		}
		used[name] = true
		if refs[q.Name] == "" {
			refs[q.Name] = name
		}
		if q.Name = name; name == dashboards.QueryName(i) {
			q.Name = ""
		}
	}
	return refs
}

// sourceOf returns what a panel or query asks: the type of a data source, or its name.
func (c *converter) sourceOf(v any) string {
	source := textAt(v, "datasource")
	if o := objectAt(v, "datasource"); o != nil {
		source = textAt(o, "type")
		if source == "" || source == "datasource" {
			source = textAt(o, "uid")
		}
	}
	source = short(source)
	if name := strings.Trim(source, "${}"); name != source {
		return short(cmp.Or(c.sources[name], "prometheus"))
	}
	return source
}

// others are parts of the names of data sources that ask something else than PromQL.
var others = []string{"loki", "tempo", "jaeger", "zipkin", "elasticsearch", "opensearch", "influx", "graphite", "mysql", "postgres", "mssql", "cloudwatch",
	"stackdriver", "azure", "testdata", "__expr__", "opentsdb", "alertmanager", "infinity", "clickhouse", "zabbix", "-- grafana --", "pyroscope", "parca"}

func asksPrometheus(source string) bool {
	source = strings.ToLower(source)
	return strings.Contains(source, "prom") || !slices.ContainsFunc(others, func(o string) bool { return strings.Contains(source, o) })
}

func interval(s string) model.Duration {
	d, err := model.ParseDuration(strings.TrimPrefix(short(s), ">"))
	if err != nil {
		return 0
	}
	return d
}

var (
	brackets = regexp.MustCompile(`\[\[(\w+)(:\w+)?\]\]`)
	braces   = regexp.MustCompile(`\$\{(\w+)(?:\.\w+)?(?::([\w:-]+))?\}`)
	auto     = regexp.MustCompile(`\$__auto_interval_(\w+)|\$\{__auto_interval_(\w+)\}`)
	builtin  = regexp.MustCompile(`\$\{?(__\w+)`)
	labels   = regexp.MustCompile(`\{\{\s*([^{}]*?)\s*\}\}`)
)

// text takes over the variables in a text.
func (c *converter) text(s string) string {
	if !c.charge(len(s)) {
		return ""
	}
	s = brackets.ReplaceAllString(s, "$${$1$2}")
	s = auto.ReplaceAllString(s, "$$$1$2")
	return braces.ReplaceAllStringFunc(s, func(all string) string {
		m := braces.FindStringSubmatch(all)
		if value, ok := c.inputs[m[1]]; ok && c.charge(len(value)) {
			return value
		}
		if m[2] == "regex" {
			return "${" + m[1] + ":regex}"
		}
		return "${" + m[1] + "}"
	})
}

// ours are the variables that the page has.
var ours = []string{"__interval", "__interval_ms", "__rate_interval", "__range", "__range_s", "__range_ms", "__from", "__to"}

// expr takes over a query.
func (c *converter) expr(s, panel string) string {
	if !c.charge(len(s) / 4) {
		return ""
	}
	for _, m := range braces.FindAllStringSubmatch(s, -1) {
		if !slices.Contains([]string{"", "regex", "pipe", "csv", "raw"}, m[2]) {
			c.note(panel, "the variable format in %s is omitted: check the query", m[0])
		}
	}
	s = c.text(s)
	for _, m := range builtin.FindAllStringSubmatch(s, -1) {
		if !slices.Contains(ours, m[1]) {
			c.note(panel, "the variable $%s is not supported: change the query", m[1])
		}
	}
	return s
}

// legend takes over a format of names.
func (c *converter) legend(s string) string {
	if s == "__auto" {
		return ""
	}
	return labels.ReplaceAllString(c.fields(s), "{{$1}}")
}

var (
	labelField = regexp.MustCompile(`\$\{__(?:field\.labels|data\.fields)(?:\.|\[\\?["']?)([^\]}"'\\]+)[^}]*\}`)
	valueField = regexp.MustCompile(`\$\{?__(?:value(?:\.\w+)?|cell(?:_\d+)?)(?::\w+)?\}?`)
	otherField = regexp.MustCompile(`\$\{__(?:field|series|data)\b[^}]*\}`)
)

// fields takes over a text that may stand for labels and values of a series, too.
func (c *converter) fields(s string) string {
	if !c.charge(len(s)) {
		return ""
	}
	s = labelField.ReplaceAllString(s, "{{$1}}")
	s = valueField.ReplaceAllString(s, "{{value}}")
	return c.text(otherField.ReplaceAllString(s, ""))
}
