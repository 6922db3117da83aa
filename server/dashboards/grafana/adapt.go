package grafana

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// adapt copies a dashboard, and rewrites in the copy what Grafana has no word for, with a note where that
// changes what is seen.
func adapt(d *dashboards.Dashboard) (*exporter, error) {
	text, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	x := &exporter{budget: budget{work: maxExportWork}, noteList: newNoteList(), patterns: map[string]*regexp.Regexp{},
		variables: map[string]*dashboards.Variable{}, source: "datasource"}
	if x.d, err = dashboards.Parse("", text); err != nil {
		return nil, err
	}
	if !x.charge(exportWork(x.d)) {
		return nil, x.err()
	}
	for i := range x.d.Variables {
		v := &x.d.Variables[i]
		x.adaptVariable(v)
		x.variables[v.Name] = v
	}
	for x.variables[x.source] != nil {
		x.source += "_"
	}
	x.adaptLinks("", x.d.Links)
	x.adaptAnnotations()
	for i := range x.d.Rows {
		for j := range x.d.Rows[i].Panels {
			x.adaptPanel(&x.d.Rows[i].Panels[j])
		}
	}
	x.d.Interval = 0 // its queries have it now
	return x, x.err()
}

// adaptRegex replaces the keys that extract the values of a variable with the equivalent GrafanaRegex.
func (x *exporter) adaptRegex(v *dashboards.Variable) {
	if v.Query != "" && (v.Regex != "" || v.GrafanaRegex != "" && v.Label != "") {
		x.note("", "variable %q lists all values of its query: Grafana would apply its regex to the whole series", v.Name)
	}
	switch {
	case v.Query != "" && v.Label != "":
		v.GrafanaRegex, v.Label = `/[{,]`+v.Label+`="([^"]*)"/`, ""
	case v.Query != "":
		v.GrafanaRegex = cmp.Or(v.GrafanaRegex, `/(?:^|\} )(\S+)(?: \d+)?$/`) // the value of a scalar or a series
	case v.Label != "" && v.Regex != "":
		if r := x.compile(v.Regex); r != nil && r.NumSubexp() == 0 { // Grafana would keep the whole value
			v.Regex = "(" + v.Regex + ")"
		}
		v.GrafanaRegex = "/" + v.Regex + "/"
	}
	v.Regex = ""
}

func (x *exporter) adaptVariable(v *dashboards.Variable) {
	x.adaptRegex(v)
	if len(v.Texts) > 0 && len(v.Values) == 0 {
		x.note("", "variable %q shows its raw values: Grafana supports display names only for a fixed list of values", v.Name)
		v.Texts = nil
	}
	if i := slices.Index(v.Intervals, "auto"); i > 0 {
		x.note("", "variable %q lists auto first, as Grafana always does", v.Name)
		if len(v.Default) == 0 {
			v.Default = v.Intervals[:1:1]
		}
		v.Intervals = append([]string{"auto"}, slices.DeleteFunc(slices.Clone(v.Intervals), func(s string) bool { return s == "auto" })...)
	}
	if len(v.Values) == 1 && v.Values[0] == "" {
		return
	}
	v.Values = slices.DeleteFunc(v.Values, func(value string) bool {
		values, texts := choices(choice(v, value), nil)
		if len(values) == 1 && values[0] == value && texts[value] == v.Texts[value] {
			return false
		}
		x.note("", "value %q of variable %q is omitted: Grafana cannot parse it in a list", value, v.Name)
		return true
	})
}

func (x *exporter) adaptPanel(p *dashboards.Panel) {
	name := cmp.Or(p.Title, p.Type)
	p.Width, p.Height = cmp.Or(p.Width, sizes[p.Type][0]), cmp.Or(p.Height, sizes[p.Type][1])
	if p.Left != nil {
		*p.Left = min(*p.Left, dashboards.Columns-p.Width)
	}
	if n := dashboards.Columns / p.Width; p.Repeat != "" && n > 1 && n*p.Width != dashboards.Columns {
		x.note(name, "repeated panels are %d columns wide instead of %d: Grafana divides a row evenly", dashboards.Columns/n, p.Width)
		p.Width = dashboards.Columns / n
	}
	x.adaptLinks(name, p.Links)
	if p.Type == "text" {
		if fromHTML[len(fromHTML)-2].tag.MatchString(p.Text) {
			x.note(name, "Grafana treats the tags in the panel's text as HTML: enclose them in backticks")
		}
		return
	}
	if p.Calculation == "name" && p.Type != "number" {
		x.note(name, "the panel shows values instead of names: Grafana supports names only in stat panels")
		p.Calculation = ""
	}
	if scalesAutomatically(p) {
		x.note(name, gaugeScale)
	}
	if stepExceedsInterval(p) {
		x.note(name, "the step factor is omitted: Grafana would also multiply $__interval by it")
		p.StepFactor = 0
	}
	if p.Type == "table" {
		nameColumns(p)
	}
	for i := range p.Queries {
		q := &p.Queries[i]
		q.Interval = cmp.Or(q.Interval, x.d.Interval)
		q.Name = cmp.Or(q.Name, dashboards.QueryName(i))
	}
	x.units(p, name)
	for i := range p.Overrides {
		x.adaptOverride(p, &p.Overrides[i], name)
	}
	if p.Type == "table" {
		x.adaptTable(p, name)
		return
	}
	refs := nameQueries(p.Queries)
	for i := range p.Overrides {
		p.Overrides[i].Query = refs[p.Overrides[i].Query]
	}
}

func (x *exporter) adaptOverride(p *dashboards.Panel, o *dashboards.Override, panel string) {
	x.adaptLinks(panel, o.Links)
	target := cmp.Or(o.Query, o.Name, o.Regex, "all except "+strings.Join(o.Except, ", "))
	if p.Type != "graph" || o.Hidden != nil && *o.Hidden { // they have no effect
		o.HideFromLegend, o.HideFromTooltip = false, false
	}
	if o.Hidden != nil && (p.Type == "number" || p.Type == "gauge" || p.Type == "bar") {
		x.note(panel, "the override for %q hides nothing: Grafana cannot hide individual values; hide the query instead", target)
		o.Hidden = nil
	}
	if (p.Stack == "normal" || p.Stack == "percent") && o.Stack != "none" {
		if o.Stack != "" && o.Stack != p.Stack {
			x.note(panel, "the override for %q is stacked like the other series", target)
		}
		o.Stack = ""
	}
}

// adaptLinks gives links the ids that dashboards have in Grafana.
func (x *exporter) adaptLinks(panel string, links []dashboards.Link) {
	for i := range links {
		l := &links[i]
		if id := uid(l.Dashboard); id != l.Dashboard {
			x.note(panel, "link %q points to the ID %s, which is valid in Grafana", l.Title, id)
			l.Dashboard = id
		}
		if l.URL != "" && !strings.Contains(l.URL, "://") && !strings.HasPrefix(l.URL, "$") {
			x.note(panel, "link %q resolves to a Grafana page: use an absolute URL", l.Title)
		}
	}
}

// ofName finds a metric whose name has the unit that the page then shows.
var ofName = regexp.MustCompile(`\w[_:](bytes|seconds|ratio)(_total|_sum)?\b`)

// units rewrites dates in seconds: Grafana has them in milliseconds alone.
func (x *exporter) units(p *dashboards.Panel, panel string) {
	found := map[*dashboards.Looks]bool{&p.Looks: true}
	for i := range p.Queries {
		q := &p.Queries[i]
		looks := &p.Looks
		for j := range p.Overrides {
			if o := &p.Overrides[j]; o.Unit != "" && x.isFor(p, o, q) {
				looks = &o.Looks
				found[looks] = true
			}
		}
		if looks.Unit == "" && p.Calculation != "name" && ofName.MatchString(q.Expr) {
			x.note(panel, "query %s has no unit, and Grafana does not infer one from the metric: set a unit", q.Name)
		}
		if looks.Unit == "date" {
			x.note(panel, "query %s is multiplied by 1000: Grafana expects dates in milliseconds", q.Name)
			q.Expr = "1000 * (" + q.Expr + ")"
		}
	}
	all := []*dashboards.Looks{&p.Looks}
	for i := range p.Overrides {
		all = append(all, &p.Overrides[i].Looks)
	}
	for _, l := range all {
		if l.Unit != "date" {
			continue
		}
		if l.Unit = "date ms"; !found[l] {
			x.note(panel, "an override shows dates, which Grafana expects in milliseconds: multiply its query by 1000")
		}
		for _, v := range []*float64{l.Min, l.Max} {
			if v != nil {
				*v *= 1000
			}
		}
		for _, t := range l.Thresholds {
			if t.Value != nil {
				*t.Value *= 1000
			}
		}
	}
}

// isFor reports whether an override is for all results of a query, as far as that is known beforehand.
func (x *exporter) isFor(p *dashboards.Panel, o *dashboards.Override, q *dashboards.Query) bool {
	called := q.Legend
	if p.Type == "table" {
		called = afterAll(p, q.Name)
	}
	if o.Regex != "" {
		work := (len(called) + 1) * len(o.Regex)
		if strings.Contains(o.Regex, "{") {
			work *= 100 // for counted repetitions
		}
		if !x.charge(work) {
			return false
		}
		r, compiled := x.patterns[o.Regex]
		if !compiled {
			r = x.compile("^(?:" + o.Regex + ")$")
			x.patterns[o.Regex] = r
		}
		return r != nil && r.MatchString(called)
	}
	if len(o.Except) > 0 {
		return x.charge(len(o.Except)) && !slices.Contains(o.Except, called)
	}
	return o.Query == q.Name || o.Name != "" && o.Name == called
}
