package grafana

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/server/dashboards"
)

// generator makes dashboards of all that may be written, as people would write it.
type generator struct{ *rand.Rand }

func (g generator) maybe() bool { return g.IntN(3) == 0 }

// one returns one of some values; mostly nothing.
func one[T any](g generator, values ...T) (v T) {
	if g.maybe() {
		v = values[g.IntN(len(values))]
	}
	return v
}

func some[T any](g generator, most int, make func(i int) T) []T {
	var out []T
	for i := range g.IntN(most + 1) {
		out = append(out, make(i))
	}
	return out
}

func (g generator) dashboard() *dashboards.Dashboard {
	d := &dashboards.Dashboard{Title: "x: \"é\" <b> & c", Description: one(g, "what", "two\nlines"), Tags: some(g, 2, func(i int) string { return fmt.Sprint("tag ", i) }),
		Range: g.duration(), Interval: g.duration(), Links: some(g, 2, g.link)}
	if d.Range == 0 {
		d.From = one(g, "now-6M", "now/d")
	}
	for i, v := range g.variables() {
		if v.Name = fmt.Sprint("v", i); g.IntN(4) > 0 {
			d.Variables = append(d.Variables, v)
		}
	}
	repeat := ""
	if len(d.Variables) > 0 {
		repeat = d.Variables[0].Name
	}
	d.Rows = some(g, 4, func(i int) dashboards.Row {
		title := "Row"
		if i%2 == 0 { // two without a title, which has no header, are like one
			title = one(g, "$v1")
		}
		return dashboards.Row{Title: title, Collapsed: g.maybe(), Repeat: one(g, repeat), Panels: some(g, 6, func(int) dashboards.Panel { return g.panel(repeat) })}
	})
	return d
}

func (g generator) duration() model.Duration {
	return model.Duration(one(g, 30*time.Second, 90*time.Minute, 5*time.Minute, 7*24*time.Hour))
}

func (g generator) link(int) dashboards.Link {
	if g.maybe() {
		return dashboards.Link{Title: "to $v1", URL: "https://example.org/a?b=$v1&c={{x}}"}
	}
	return dashboards.Link{Title: "Other {{x}}", Dashboard: "other-1", Variables: one(g, map[string]string{"ns": "{{ns}} a&b=ü", "v1": "${v2}"})}
}

func (g generator) variables() []dashboards.Variable {
	all, allValue, empty := g.maybe(), "", ""
	if all {
		allValue = one(g, ".*")
	}
	return []dashboards.Variable{
		{Label: "job", Match: one(g, "up", `up{a="x, y",job=~"$v0"}`), Regex: one(g, "a(.*)", "a/b|c"), Multi: g.maybe(), All: all, AllValue: allValue},
		{Query: "topk(5, sum by (a) (up))", Label: one(g, "a"), Sort: one(g, "descending", "query"), Title: one(g, "Title"), Hidden: g.maybe()},
		{Values: []string{"a", "5..", "b,c"}, Texts: one(g, map[string]string{"a": "The a", "b,c": "B, c : d"}), Multi: g.maybe(), Default: one(g, []string{"5.."})},
		{Values: []string{"x", "y"}, Multi: true, All: true, Default: one(g, []string{"x", "y"}, []string{"$__all"})},
		{Intervals: []string{"auto", "5m", "1h"}, Default: one(g, []string{"5m"})},
		{Constant: []*string{&empty, new("a b")}[g.IntN(2)]},
	}
}

func (g generator) panel(repeat string) dashboards.Panel {
	p := dashboards.Panel{Title: one(g, "T $v0", "Title"), Description: one(g, "what"), Width: one(g, 3, 8, 12, 24), Height: one(g, 2, 9), Links: some(g, 2, g.link)}
	p.Type = []string{"graph", "number", "gauge", "bar", "table", "heatmap", "text"}[g.IntN(7)]
	if g.maybe() {
		left, top := g.IntN(dashboards.Columns+1-max(p.Width, 1)), g.IntN(20)
		p.Left, p.Top = &left, &top
	} else {
		p.Repeat = one(g, repeat)
	}
	if p.Type == "text" {
		p.Text = "# Head\n\n- `a` $v1"
		return p
	}
	p.Looks = g.looks(p.Type)
	p.Queries = append(some(g, 2, g.query), g.query(3))
	if p.Type == "table" {
		p.Transformations = g.transformations()
	}
	p.Overrides = some(g, 3, func(int) dashboards.Override { return g.override(&p) })
	switch p.Type {
	case "graph":
		p.Legend, p.AxisLabel = one(g, "bottom", "right", "none"), one(g, "m/s")
	case "number":
		p.Calculation = one(g, "last", "first", "min", "max", "avg", "sum", "difference", "name")
	case "gauge", "bar":
		p.Calculation = one(g, "last", "first", "min", "max", "avg", "sum", "difference")
	}
	return p
}

func (g generator) query(i int) dashboards.Query {
	exprs := []string{`rate(a{x=~"$v0",y="$v2"}[$__rate_interval])`, `sum by ($v3) (b{c!~"a$v2"})`, "c{d=~`$v0`,e=~\"${v0:regex}\"}", `label_replace(up, "a", "$1", "job", "(.*)")`}
	return dashboards.Query{Name: one(g, fmt.Sprintf("Name %c", 'a'+i)), Expr: exprs[g.IntN(len(exprs))], Legend: one(g, "{{x}} of $v1", "plain"), Instant: g.maybe(), Interval: g.duration()}
}

func (g generator) looks(kind string) dashboards.Looks {
	l := dashboards.Looks{Unit: one(g, "bytes", "ratio", "requests/s", "apples", "date ms", "integer"), Decimals: one(g, new(0), new(2)), Min: one(g, new(-1.5), new(0.0)), Max: one(g, new(7.0))}
	low, high := 0.25, 1e9
	if kind != "heatmap" {
		l.Thresholds = one(g, []dashboards.Threshold{{Color: "green"}, {Value: &low, Color: "grey"}}, []dashboards.Threshold{{Value: &low, Color: "orange"}, {Value: &high, Color: "red"}})
	}
	if kind == "graph" || len(l.Thresholds) == 0 {
		l.Color = one(g, "yellow", "grey")
	}
	value, empty := "1", ""
	l.Mappings = some(g, 3, func(int) dashboards.Mapping {
		return []dashboards.Mapping{{Value: &value, Text: "one"}, {Value: &empty, Color: "red"}, {From: &low, Text: "more"}, {From: &low, To: &high, Text: "some", Color: "blue"},
			{Regex: "a|b.*", Text: "a"}, {Empty: true, Text: "none"}}[g.IntN(6)]
	})
	if kind == "graph" {
		l.Stack = one(g, "normal", "percent")
	}
	return l
}

func (g generator) override(p *dashboards.Panel) dashboards.Override {
	o := dashboards.Override{Looks: g.looks(p.Type), Title: one(g, "{{x}}", "Other"), Links: some(g, 1, g.link)}
	if o.Stack = ""; p.Stack != "" {
		o.Stack = one(g, "none")
	}
	switch g.IntN(3) {
	case 0:
		o.Name = afterAll(p, "a")
	case 1:
		o.Regex = []string{"a|b", "/x.*", ".* sent"}[g.IntN(3)]
	default:
		if o.Query = "A"; p.Queries[0].Name != "" {
			o.Query = p.Queries[0].Name
		}
	}
	if p.Type == "graph" {
		o.Axis, o.Negate = one(g, "right"), g.maybe()
	}
	if p.Type == "graph" || p.Type == "table" {
		o.Hidden = one(g, new(true), new(false))
	}
	return o
}

func (g generator) transformations() []dashboards.Transformation {
	var out []dashboards.Transformation
	if g.maybe() {
		out = append(out, dashboards.Transformation{Type: "joinByField", Field: "job", Mode: one(g, "outer", "inner")})
	}
	return append(out, some(g, 1, func(int) dashboards.Transformation {
		return dashboards.Transformation{Type: "organize", Include: one(g, []string{"job", "a", "Name a"}), Exclude: one(g, []string{"b", "Name b"}),
			Order: one(g, []string{"b", "a", "Name a"}), Rename: one(g, map[string]string{"a": "Load 15", "Name a": "zero"})}
	})...)
}

// TestExportAll: whatever a dashboard has comes back, or a note tells what Grafana does otherwise.
//
//tier:long
func TestExportAll(t *testing.T) {
	plain := 0
	for seed := range uint64(100) {
		d := generator{rand.New(rand.NewPCG(seed, 1))}.dashboard()
		out, notes := back(t, d)
		x, err := adapt(d)
		if err != nil {
			t.Fatal(err)
		}
		same(t, fmt.Sprint("seed ", seed), out, x.d)
		tables := false // whose columns have other names before they are renamed
		for _, r := range d.Rows {
			for _, p := range r.Panels {
				tables = tables || p.Type == "table"
			}
		}
		if len(notes) == 0 && !tables {
			plain++
			same(t, fmt.Sprint("seed ", seed, " without notes"), out, d)
		}
		if t.Failed() {
			return
		}
	}
	if plain < 5 {
		t.Errorf("only %d of 100 are without notes and tables", plain)
	}
}
