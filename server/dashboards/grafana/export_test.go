package grafana

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/dashboards"
)

// back exports a dashboard, and imports what came out.
func back(t *testing.T, d *dashboards.Dashboard) (*dashboards.Dashboard, []dashboards.Note) {
	t.Helper()
	data, notes, err := Export("id", d)
	if err != nil {
		t.Fatal(err)
	}
	out, err := Convert(data)
	if err != nil {
		t.Fatalf("%v\n%s", err, data)
	}
	out.Notes = slices.DeleteFunc(out.Notes, func(n dashboards.Note) bool { // these describe the input, which is preserved
		return n.Text == differentSteps || n.Text == gaugeScale || strings.HasPrefix(n.Text, "instant queries run") || strings.Contains(n.Text, "not valid PromQL")
	})
	if out.ID != "id" || len(out.Notes) > 0 {
		t.Errorf("%s is not as it was: %v", out.ID, out.Notes)
	}
	return out.Dashboard, notes
}

var (
	anyReference = regexp.MustCompile(`\$(?:\{(\w+)(?::regex)?\}|(\w+))`)
	parentheses  = regexp.MustCompile(`\((\$\{\w+\})\)`)
)

// normal writes a dashboard with all defaults, and without what says nothing, so that two that show the
// same are equal.
func normal(t *testing.T, d *dashboards.Dashboard) string {
	t.Helper()
	d, err := dashboards.Parse("", []byte(asJSON(t, d)))
	if err != nil {
		t.Fatal(err)
	}
	if d.From != "" {
		d.Range = 0
	} else if d.Range == 0 {
		d.Range = model.Duration(3600e9)
	}
	for i := range d.Variables {
		normalVariable(&d.Variables[i])
	}
	d.Rows = slices.DeleteFunc(d.Rows, func(r dashboards.Row) bool { return r.Title == "" && len(r.Panels) == 0 })
	for i := range d.Rows {
		r := &d.Rows[i]
		r.Collapsed = r.Collapsed && r.Title != ""
		for j := range r.Panels {
			normalPanel(&r.Panels[j], d.Interval)
		}
		place(r.Panels)
		if slices.ContainsFunc(r.Panels, func(p dashboards.Panel) bool { return p.Repeat != "" }) { // the import has them follow each other
			for j := range r.Panels {
				r.Panels[j].Left, r.Panels[j].Top = nil, nil
			}
			slices.SortFunc(r.Panels, func(a, b dashboards.Panel) int { return cmp.Compare(asJSON(t, a), asJSON(t, b)) })
		}
	}
	d.Interval = 0
	out, err := dashboards.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	text := anyReference.ReplaceAllString(string(out), "$${$1$2}")
	return parentheses.ReplaceAllString(text, "$1")
}

func normalVariable(v *dashboards.Variable) {
	if v.Title == v.Name {
		v.Title = ""
	}
	(&exporter{noteList: newNoteList()}).adaptRegex(v)
	all := slices.Concat(v.Values, v.Intervals)
	if v.Constant != nil {
		v.Hidden = false
	}
	// The import takes no choice among values of data: it is there for who made it.
	if len(all) == 0 || v.All && slices.Equal(v.Default, []string{"$__all"}) || !v.All && slices.Equal(v.Default, all[:1]) {
		v.Default = nil
	}
}

func normalPanel(p *dashboards.Panel, interval model.Duration) {
	p.Width, p.Height = cmp.Or(p.Width, sizes[p.Type][0]), cmp.Or(p.Height, sizes[p.Type][1])
	if p.Left != nil {
		*p.Left = min(*p.Left, dashboards.Columns-p.Width)
	}
	p.Text = strings.TrimSpace(p.Text)
	if p.Calculation == "last" {
		p.Calculation = ""
	}
	if p.Legend == "bottom" {
		p.Legend = ""
	}
	for i := range p.Queries {
		q := &p.Queries[i]
		if q.Interval = cmp.Or(q.Interval, interval); q.IntervalVariable != "" {
			q.Interval = 0 // the variable replaces it
		}
		q.Name = cmp.Or(q.Name, dashboards.QueryName(i))
		if p.Type == "heatmap" {
			q.Legend = cmp.Or(q.Legend, "{{le}}")
		}
		q.Instant = q.Instant && p.Type != "table" // implied by the panel type
	}
	if p.Type == "bar" {
		p.SortBy = "" // Grafana has only the query order
	}
	refs := nameQueries(p.Queries) // a name that says nothing is none
	for i := range p.Overrides {
		p.Overrides[i].Query = refs[p.Overrides[i].Query]
	}
	for i := range p.Transformations {
		t := &p.Transformations[i]
		slices.Sort(t.Include)
		slices.Sort(t.Exclude)
		if t.Mode == "outer" {
			t.Mode = ""
		}
	}
	p.Transformations = slices.DeleteFunc(p.Transformations, func(t dashboards.Transformation) bool {
		return t.Type == "merge" || t.Type == "organize" && len(t.Include)+len(t.Exclude)+len(t.Order)+len(t.Rename) == 0
	})
	for i := range p.Overrides {
		o := &p.Overrides[i]
		normalLooks(&o.Looks)
		o.Regex = group.ReplaceAllString(o.Regex, "$1")
		if p.Type != "table" && o.Hidden != nil && !*o.Hidden { // Grafana always writes it, so the import passes over it
			o.Hidden = nil
		}
	}
	normalLooks(&p.Looks)
	p.Overrides = slices.DeleteFunc(p.Overrides, func(o dashboards.Override) bool { return isEmpty(&o) })
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var group = regexp.MustCompile(`^\(\?:(.*)\)$`)

func normalLooks(l *dashboards.Looks) {
	for i := range l.Mappings {
		l.Mappings[i].Regex = group.ReplaceAllString(l.Mappings[i].Regex, "$1")
	}
}

// same reports whether two dashboards show the same, and tells what differs.
func same(t *testing.T, name string, got, want *dashboards.Dashboard) {
	t.Helper()
	a, b := strings.Split(normal(t, got), "\n"), strings.Split(normal(t, want), "\n")
	for i := range max(len(a), len(b)) {
		if i >= len(a) || i >= len(b) || a[i] != b[i] {
			from := max(0, i-12)
			t.Errorf("%s: line %d: got\n%s\nwant\n%s", name, i+1, strings.Join(a[min(from, len(a)):min(len(a), i+5)], "\n"), strings.Join(b[min(from, len(b)):min(len(b), i+5)], "\n"))
			return
		}
	}
}

// TestExport: what comes back of all that is shipped, and of a dashboard with every key, is the same but
// for what the notes tell; those stand in testdata.
func TestExport(t *testing.T) {
	files, err := filepath.Glob("../shipped/*.yaml")
	if err != nil || len(files) < 5 {
		t.Fatal(files, err)
	}
	var told strings.Builder
	for _, file := range append(files, "../testdata/all.yaml") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		d, err := dashboards.Parse(file, text)
		if err != nil {
			t.Fatal(err)
		}
		out, notes := back(t, d)
		x, err := adapt(d)
		if err != nil {
			t.Fatal(err)
		}
		same(t, file, out, x.d)
		for _, n := range notes {
			fmt.Fprintf(&told, "%s: %s: %s\n", filepath.Base(file), n.Panel, n.Text)
		}
	}
	golden(t, "testdata/export.txt", told.String())
}

// shapes adds which kinds of values a dashboard has where. Keys that users write are one.
func shapes(all map[string]bool, path string, v any) {
	switch x := v.(type) {
	case object:
		path = strings.TrimPrefix(path, "panel[].fieldConfig.")
		users := strings.HasSuffix(path, "ByName") || strings.HasSuffix(path, "mappings[].options") && x["result"] == nil
		if id := textAt(x, "id"); strings.HasSuffix(path, "properties[]") {
			path = "defaults." + id // an override has the same values as all
			shapes(all, path, x["value"])
			return
		}
		all[path+" object"] = true
		for k, v := range x {
			if users {
				k = "*"
			}
			shapes(all, path+"."+k, v)
		}
	case []any:
		all[path+" list"] = true
		if strings.HasSuffix(path, ".panels") {
			path = "panel"
		}
		for _, v := range x {
			shapes(all, path+"[]", v)
		}
	default:
		all[fmt.Sprintf("%s %T", path, v)] = true
	}
}

// knownShapes returns the paths and JSON types that occur in Node Exporter Full and the dashboards of
// kube-prometheus. To update the list, run TestShape with -rewrite and -dashboards.
func knownShapes(t *testing.T) map[string]bool {
	const list = "testdata/known-shapes.txt"
	known := map[string]bool{}
	if *dashboardFiles == "" {
		data, err := os.ReadFile(list)
		require.NoError(t, err)
		for shape := range strings.Lines(string(data)) {
			known[strings.TrimSuffix(shape, "\n")] = true
		}
		return known
	}
	files, err := filepath.Glob(*dashboardFiles)
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		var d object
		require.NoError(t, json.Unmarshal(data, &d))
		shapes(known, "", d)
	}
	golden(t, list, strings.Join(slices.Sorted(maps.Keys(known)), "\n")+"\n")
	return known
}

// TestShape: each exported value has the JSON type that it has in dashboards that Grafana wrote. The golden
// file lists the values that those dashboards do not use.
func TestShape(t *testing.T) {
	theirs, ours := knownShapes(t), map[string]bool{}
	for seed := range uint64(30) {
		data, _, err := Export("id", generator{rand.New(rand.NewPCG(seed, 1))}.dashboard())
		if err != nil {
			t.Fatal(err)
		}
		var d object
		if err := json.Unmarshal(data, &d); err != nil {
			t.Fatal(err)
		}
		shapes(ours, "", d)
	}
	var more []string // that Grafana has, but none of those uses
	for shape := range ours {
		if !theirs[shape] {
			more = append(more, shape+"\n")
		}
	}
	slices.Sort(more)
	golden(t, "testdata/shapes.txt", strings.Join(more, ""))
}

// golden compares a text with a file, or writes that.
func golden(t *testing.T, file, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got {
		t.Errorf("%s: %v: got\n%s", file, err, got)
	}
}

// TestReferences: Grafana puts into a query what the page would.
func TestReferences(t *testing.T) {
	x := &exporter{variables: map[string]*dashboards.Variable{
		"data": {Label: "a", Multi: true}, "one": {Label: "a"}, "list": {Values: []string{"5.."}, All: true}, "words": {Values: []string{"a"}, All: true}}}
	for in, want := range map[string]string{
		`up{a=~"$data",b="$data", c != '${data}'}`:     `up{a=~"$data",b="${data:raw}", c != '${data:raw}'}`,
		"up{a=~`$data`,b=~`$list`}":                    "up{a=~`${data:regex}`,b=~`${list:pipe}`}",
		`sum by ($data, ${words}) (up)`:                `sum by (${data:csv}, ${words:csv}) (up)`,
		`up{a=~"$list",b=~"x$list",c=~"$words"}`:       `up{a=~"${list:pipe}",b=~"x(${list:pipe})",c=~"$words"}`,
		`up{a=~"${list:regex}",b=~"${one:regex}"}`:     `up{a=~"${list}",b=~"${one}"}`,
		`rate(a{b="$one\"$one"}[$__range]) + $1 + $no`: `rate(a{b="$one\"$one"}[$__range]) + $1 + $no`,
		`a{b="\\"} + $data + "$`:                       `a{b="\\"} + ${data:csv} + "$`,
	} {
		if got := x.expr(in); got != want {
			t.Errorf("%s became\n%s, want\n%s", in, got, want)
		}
	}
}

// TestUnits: each unit of ours has one in Grafana, which comes back as the same.
func TestUnits(t *testing.T) {
	seen := map[string]string{}
	for theirs, ours := range units {
		if other := seen[ours]; other != "" && preferred[ours] == "" && ours != "" {
			t.Errorf("%q is both %q and %q: say which is preferred", ours, theirs, other)
		}
		seen[ours] = theirs
		if back, _, _ := unit(unitOf(ours)); back != ours {
			t.Errorf("%q comes back as %q", ours, back)
		}
	}
}

// TestPlace: panels stand where the page puts them.
func TestPlace(t *testing.T) {
	for _, c := range []struct{ panels, want string }{
		{"12x8 12x8 24x3", "0,0 12,0 0,8"},
		{"4x4 4x4 12x8 12x8 4x4", "0,0 4,0 8,0 0,8 12,8"},
		{"12x8@12,0 12x8 6x2", "12,0 0,0 0,8"},
		{"24x2@0,5 24x2@0,9", "0,0 0,2"},
		{"8x4@0,0 8x4@4,2 8x2@16,9", "0,0 4,4 16,0"},
	} {
		var boxes []box
		fixed := map[int]bool{}
		for i, s := range strings.Fields(c.panels) {
			var b box
			n, _ := fmt.Sscanf(s, "%dx%d@%d,%d", &b.width, &b.height, &b.left, &b.top)
			fixed[i] = n == 4
			boxes = append(boxes, b)
		}
		arrange(boxes, func(i int) bool { return fixed[i] })
		var got []string
		for _, b := range boxes {
			got = append(got, fmt.Sprintf("%d,%d", b.left, b.top))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %s, want %s", c.panels, got, c.want)
		}
	}
}

// FuzzExport: whatever the server keeps can be exported, and Grafana's own import would find a dashboard.
func FuzzExport(f *testing.F) {
	files, err := filepath.Glob("../shipped/*.yaml")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range append(files, "../testdata/all.yaml") {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		d, err := dashboards.Parse("", text)
		if err != nil {
			return
		}
		data, _, err := Export("id", d)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Convert(data); err != nil && !strings.Contains(err.Error(), "MiB") {
			t.Errorf("%v\n%s", err, data)
		}
	})
}
