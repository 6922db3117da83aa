package dashboards

import (
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
)

// Columns is the width of the grid.
const Columns = 24

// Bounds of a dashboard.
const (
	maxPanels = 1000
	maxHeight = 200
)

// Upper limits of Panel.MaxPoints and Panel.StepFactor.
const (
	MaxPoints     = 2000
	MaxStepFactor = 100
)

// variableName is what a variable may be called: what begins with two underscores is the page's.
var variableName = regexp.MustCompile(`^(_?[A-Za-z0-9]\w*)$`)

// adHocFilter matches "label|operator|value", the form that Grafana uses in URLs.
var adHocFilter = regexp.MustCompile(`^[^|]+\|(=|!=|=~|!~)\|`)

var relativeTime = regexp.MustCompile(`^now(-[1-9]\d{0,3}[smhdwMy](/[smhdwMy])?|/[smhdwMy])$`)

// ValidFrom reports whether a relative time can be the start of a dashboard's or panel's time range.
func ValidFrom(from string) bool { return relativeTime.MatchString(from) }

func checkFrom(f *faults, from *string) {
	if *from != "" && !ValidFrom(*from) {
		f.of(from, "from: %.60q is not a relative time: use one such as now-6M, now/d or now-1w/w", *from)
	}
}

// check finds what is wrong beyond keys and kinds of values.
func (d *Dashboard) check(f *faults) {
	if d.Title == "" {
		f.of(d, `title is missing: add "title: ..."`)
	}
	checkFrom(f, &d.From)
	checkLinks(f, d.Links)
	d.checkAnnotations(f)
	known := map[string]bool{}
	for i := range d.Variables {
		v := &d.Variables[i]
		v.check(f)
		if known[v.Name] {
			f.of(&v.Name, "duplicate variable %q: rename one of them", v.Name)
		}
		known[v.Name] = true
	}
	panels := 0
	for i := range d.Rows {
		r := &d.Rows[i]
		checkRepeat(f, &r.Repeat, known)
		for j := range r.Panels {
			p := &r.Panels[j]
			p.check(f)
			checkRepeat(f, &p.Repeat, known)
			p.checkStep(f, known)
		}
		panels += len(r.Panels)
	}
	if panels > maxPanels {
		f.of(d, "the dashboard has %d panels, and the maximum is %d: split it into several dashboards", panels, maxPanels)
	}
}

func checkRepeat(f *faults, name *string, known map[string]bool) {
	if *name != "" && !known[*name] {
		f.of(name, "repeat: unknown variable %q: use a name defined under \"variables\"", *name)
	}
}

func (v *Variable) check(f *faults) {
	if !variableName.MatchString(v.Name) {
		f.of(&v.Name, "name: %q is not a valid variable name: use letters, digits and _, and do not start with __", v.Name)
	}
	kinds := 0
	for _, is := range []bool{v.Label != "" || v.Query != "", len(v.Values) > 0, len(v.Intervals) > 0, v.Constant != nil, v.Textbox != nil, v.Filters} {
		if is {
			kinds++
		}
	}
	if kinds != 1 {
		f.of(v, "variable %q: set exactly one of label, query, values, intervals, constant, textbox and filters as the source of its values", v.Name)
	}
	if v.Match != "" && (v.Label == "" || v.Query != "") {
		f.of(&v.Match, "variable %q: match can only be used together with \"label\"", v.Name)
	}
	if v.GrafanaRegex != "" && (v.Regex != "" || v.Label+v.Query == "") {
		f.of(&v.GrafanaRegex, "variable %q: grafanaRegex requires label or query, and cannot be combined with regex", v.Name)
	}
	checkWord(f, "sort", &v.Sort, "descending", "query")
	if v.Sort != "" && v.Label+v.Query == "" {
		f.of(&v.Sort, "variable %q: sort requires label or query: list other values in the order that you want", v.Name)
	}
	if v.AllValue != "" && !v.All {
		f.of(&v.AllValue, "variable %q: allValue requires the All option: add \"all: true\"", v.Name)
	}
	if (v.Textbox != nil || v.Filters) && (v.Multi || v.All) {
		f.of(v, "variable %q: multi and all do not apply to textbox and filters: remove them", v.Name)
	}
	for i, s := range v.Default {
		if v.Filters && !adHocFilter.MatchString(s) {
			f.of(&v.Default[i], "variable %q: %.60q is not a filter: use label|operator|value, such as job|=|api", v.Name, s)
		}
	}
	for i, s := range v.Intervals {
		if _, err := model.ParseDuration(s); err != nil && s != "auto" {
			f.of(&v.Intervals[i], "variable %q: %.60q is not a duration: use a value such as 5m, or auto", v.Name, s)
		}
	}
}

func (p *Panel) check(f *faults) {
	if p.Type == "" {
		f.of(p, "panel %q: type is missing: add one, such as \"type: graph\"", p.Title)
	}
	checkWord(f, "type", &p.Type, "graph", "number", "gauge", "table", "bar", "heatmap", "timeline", "text")
	reducers := []string{"last", "lastNotNull", "first", "min", "max", "avg", "sum", "difference", "range", "delta", "count"}
	for i := range p.LegendValues {
		checkWord(f, "legendValues", &p.LegendValues[i], reducers...)
	}
	checkWord(f, "calculation", &p.Calculation, append(reducers, "name")...)
	checkWord(f, "legend", &p.Legend, "bottom", "right", "none")
	p.checkPlace(f)
	checkFrom(f, &p.From)
	p.Looks.check(f)
	checkLinks(f, p.Links)
	if p.Type == "text" && len(p.Queries) > 0 || p.Type != "text" && p.Text != "" {
		f.of(p, "panel %q: a text panel cannot have queries, and other panels cannot have text: split it into two panels", p.Title)
	}
	if p.Type != "text" && len(p.Queries) == 0 {
		f.of(p, "panel %q: queries are missing: add \"queries:\" followed by \"- expr: ...\"", p.Title)
	}
	if p.Type != "table" && len(p.Transformations) > 0 {
		f.of(p, "panel %q: transformations require a table: remove them, or set \"type: table\"", p.Title)
	}
	for i := range p.Queries {
		q := &p.Queries[i]
		if strings.TrimSpace(q.Expr) == "" {
			f.of(q, `expr: must not be empty: use a PromQL expression, such as "expr: up"`)
		}
	}
	for i := range p.Transformations {
		p.Transformations[i].check(f)
	}
	names := p.names()
	known := make(map[string]bool, len(names))
	for _, name := range names {
		known[name] = true
	}
	for i := range p.Overrides {
		p.Overrides[i].check(f, names, known)
	}
}

// checkStep validates the options that determine the step. variables contains the defined names.
func (p *Panel) checkStep(f *faults, variables map[string]bool) {
	name, isVariable := strings.CutPrefix(p.MinStep, "$")
	if _, err := model.ParseDuration(p.MinStep); err != nil && p.MinStep != "" && (!isVariable || !variables[name]) {
		f.of(&p.MinStep, "minStep: %.60q is neither a duration nor a variable: use a value such as 1m or $interval", p.MinStep)
	}
	if p.MaxPoints < 0 || p.MaxPoints > MaxPoints {
		f.of(&p.MaxPoints, "maxPoints: %d is out of range: use 1 to %d", p.MaxPoints, MaxPoints)
	}
	if p.StepFactor < 0 || p.StepFactor > MaxStepFactor {
		f.of(&p.StepFactor, "stepFactor: %d is out of range: use 1 to %d", p.StepFactor, MaxStepFactor)
	}
	for i := range p.Queries {
		if name := &p.Queries[i].IntervalVariable; *name != "" && !variables[*name] {
			f.of(name, "intervalVariable: unknown variable %.60q: use a name defined under \"variables\"", *name)
		}
	}
}

func (p *Panel) checkPlace(f *faults) {
	if p.Width < 0 || p.Width > Columns {
		f.of(&p.Width, "width: %d is out of range: use 1 to %d grid columns", p.Width, Columns)
	}
	if p.Height < 0 || p.Height > maxHeight {
		f.of(&p.Height, "height: %d is out of range: use 1 to %d", p.Height, maxHeight)
	}
	if (p.Left == nil) != (p.Top == nil) {
		f.of(p, "panel %q: set both left and top, or neither", p.Title)
	}
	if p.Left != nil && p.Top != nil {
		if *p.Left < 0 || *p.Top < 0 || *p.Left+max(1, p.Width) > Columns {
			f.of(p, "panel %q: does not fit in the %d grid columns: reduce left (which starts at 0) or width", p.Title, Columns)
		}
		if p.Repeat != "" {
			f.of(p, "panel %q: repeated panels are positioned automatically: remove left and top, or remove repeat", p.Title)
		}
	}
}

func (l *Looks) check(f *faults) {
	checkWord(f, "stack", &l.Stack, "normal", "percent", "none")
	checkWord(f, "scale", &l.Scale, "linear", "log")
	checkWord(f, "draw", &l.Draw, "lines", "bars", "points")
	checkColor(f, &l.Color)
	if l.Decimals != nil && (*l.Decimals < 0 || *l.Decimals > 15) {
		f.of(l.Decimals, "decimals: %d is out of range: use 0 to 15", *l.Decimals)
	}
	if l.Min != nil && l.Max != nil && *l.Min >= *l.Max {
		f.of(l.Min, "min must be less than max: swap them, or remove one")
	}
	last := math.Inf(-1)
	for i := range l.Thresholds {
		t := &l.Thresholds[i]
		checkColor(f, &t.Color)
		switch {
		case t.Color == "":
			f.of(t, "a threshold requires a color: use {value: ..., color: ...}")
		case t.Value == nil && i > 0:
			f.of(t, "only the first threshold may omit its value: add a value")
		case t.Value != nil && *t.Value < last:
			f.of(t, "thresholds must be in ascending order: put the lower value first")
		case t.Value != nil:
			last = *t.Value
		}
	}
	for i := range l.Mappings {
		l.Mappings[i].check(f)
	}
}

func (m *Mapping) check(f *faults) {
	kinds := 0
	for _, is := range []bool{m.Value != nil, m.From != nil || m.To != nil, m.Regex != "", m.Empty} {
		if is {
			kinds++
		}
	}
	if kinds != 1 {
		f.of(m, "a mapping must specify the values it matches: set one of value, from and to, regex, or \"empty: true\"")
	}
	if m.Text == "" && m.Color == "" {
		f.of(m, "a mapping has no effect: set text or color")
	}
	checkColor(f, &m.Color)
}

func (t *Transformation) check(f *faults) {
	checkWord(f, "type", &t.Type, "joinByField", "merge", "organize")
	checkWord(f, "mode", &t.Mode, "outer", "inner")
	if (t.Type == "joinByField") != (t.Field != "") || t.Type != "joinByField" && t.Mode != "" {
		f.of(t, "field and mode apply only to joinByField, which requires a field: use {type: joinByField, field: ...}")
	}
	if t.Type != "organize" && len(t.Include)+len(t.Exclude)+len(t.Order)+len(t.Rename) > 0 {
		f.of(t, "include, exclude, order and rename apply only to organize: put them in {type: organize, ...}")
	}
}

func (o *Override) check(f *faults, queries []string, known map[string]bool) {
	kinds := min(len(o.Except), 1)
	for _, s := range []string{o.Query, o.Name, o.Regex} {
		if s != "" {
			kinds++
		}
	}
	if kinds != 1 {
		f.of(o, "an override must specify what it applies to: set one of query, name, regex and except")
	}
	switch {
	case o.Query == "" || known[o.Query]:
	case f.full():
		f.omitted++ // without listing all queries
	default:
		checkWord(f, "query", &o.Query, queries...)
	}
	checkWord(f, "axis", &o.Axis, "right")
	o.Looks.check(f)
	checkLinks(f, o.Links)
}

// names returns those of the panel's queries.
func (p *Panel) names() []string {
	names := make([]string, len(p.Queries))
	for i, q := range p.Queries {
		if names[i] = q.Name; q.Name == "" {
			names[i] = QueryName(i)
		}
	}
	return names
}

// QueryName is the name of a panel's nth query, from 0, if it has none: A to Z, then AA and so on.
func QueryName(i int) string {
	if i < 26 {
		return string(rune('A' + i))
	}
	return QueryName(i/26-1) + QueryName(i%26)
}

// checkWord judges a text that may be missing, or one of words.
func checkWord(f *faults, key string, word *string, words ...string) {
	if *word != "" && !slices.Contains(words, *word) {
		f.of(word, "%s: unknown value %.60q: use one of %s", key, *word, strings.Join(words, ", "))
	}
}

func checkColor(f *faults, color *string) {
	checkWord(f, "color", color, "green", "yellow", "orange", "red", "blue", "purple", "grey")
}

func checkLinks(f *faults, links []Link) {
	for i := range links {
		l := &links[i]
		if l.Title == "" || (l.URL == "") == (l.Dashboard == "") {
			f.of(l, "a link requires a title and either url or dashboard: use {title: ..., url: ...}")
		}
		if !ValidURL(l.URL) {
			f.of(&l.URL, "url: %.60q is not allowed: it must start with https://, http:// or /", l.URL)
		}
	}
}

// ValidURL reports whether a URL is relative, or of the web.
func ValidURL(s string) bool {
	scheme, _, ok := strings.Cut(s, ":")
	if !ok || strings.ContainsAny(scheme, "/?#") {
		return true
	}
	u, err := url.Parse(scheme + ":")
	return err == nil && (u.Scheme == "http" || u.Scheme == "https")
}
