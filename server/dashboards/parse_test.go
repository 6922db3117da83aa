package dashboards

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
)

var rewrite = flag.Bool("rewrite", false, "write what is said of the files in testdata/faults.yaml anew")

// TestFaults: what is said of each file in testdata/faults.yaml stands below it.
func TestFaults(t *testing.T) {
	data, err := os.ReadFile("testdata/faults.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var now []string
	for part := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n---\n") {
		text, _, _ := strings.Cut(part, "\n# ")
		_, err := Parse("f.yaml", []byte(text))
		if !errors.Is(err, ErrBadDashboard) {
			t.Errorf("%s\ngot %v", text, err)
			continue
		}
		said := strings.TrimPrefix(err.Error(), ErrBadDashboard.Error()+": ")
		now = append(now, text+"\n# "+strings.ReplaceAll(said, "\n", "\n# "))
	}
	got := strings.Join(now, "\n---\n") + "\n"
	if *rewrite {
		err = os.WriteFile("testdata/faults.yaml", []byte(got), 0o644)
	} else if got != string(data) {
		t.Errorf("got\n%s", got)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestExamples: each YAML example in the manual that is a whole dashboard can be read.
func TestExamples(t *testing.T) {
	for _, name := range []string{"web-ui", "dashboard-format"} {
		page, err := os.ReadFile("../../cmd/strandline/manual/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		examples := regexp.MustCompile("(?s)```yaml\n(title:.*?)```").FindAllSubmatch(page, -1)
		if len(examples) == 0 {
			t.Errorf("%s has no example", name)
		}
		for _, m := range examples {
			if _, err := Parse("", m[1]); err != nil {
				t.Errorf("%s\n%v", m[1], err)
			}
		}
	}
}

// TestRoundTrip: a dashboard with every key comes back the same, as YAML and as JSON.
func TestRoundTrip(t *testing.T) {
	data, err := os.ReadFile("testdata/all.yaml")
	if err != nil {
		t.Fatal(err)
	}
	d, err := Parse("all.yaml", data)
	if err != nil {
		t.Fatal(err)
	}
	if missing := unset(reflect.ValueOf(d).Elem(), map[string]bool{}); len(missing) > 0 {
		t.Errorf("the file lacks %v", missing)
	}
	again, err := Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	if string(again) != string(data) {
		t.Errorf("written again it is\n%s", again)
	}
	asJSON, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	if d2, err := Parse("", asJSON); err != nil || !reflect.DeepEqual(d, d2) {
		t.Errorf("as JSON it is %s: %v", asJSON, err)
	}
}

// unset returns the keys that no value in v has, by type and key.
func unset(v reflect.Value, seen map[string]bool) (missing []string) {
	var walk func(reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Struct:
			for _, f := range reflect.VisibleFields(v.Type()) {
				if key := keyOf(&f); key != "" {
					key = v.Type().Name() + "." + key
					seen[key] = seen[key] || !v.FieldByIndex(f.Index).IsZero()
					walk(v.FieldByIndex(f.Index))
				}
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(v.Index(i))
			}
		}
	}
	walk(v)
	for key, set := range seen {
		if !set {
			missing = append(missing, key)
		}
	}
	return missing
}

// TestJSONCharacters: what JSON writes otherwise than YAML, or YAML has not, is read as it is meant.
func TestJSONCharacters(t *testing.T) {
	const odd = "\x7f\u0085\ufeff\uffff\u2028é"
	d, err := Parse("", []byte(`{"title": "\ud83d\ude00\/`+odd+`",`+"\n\t"+`"tags": "a"}`))
	if err != nil || d.Title != "😀/"+odd || len(d.Tags) != 1 {
		t.Fatalf("got %+v, %v", d, err)
	}
	text, err := Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Parse("", text); err != nil || again.Title != d.Title {
		t.Errorf("written as %q it is %+v, %v", text, again, err)
	}
}

// TestJSONPlace: in JSON a fault is found by its path.
func TestJSONPlace(t *testing.T) {
	_, err := Parse("", []byte(`{"title": "x", "rows": [{"panels": [{"type": "graph", "queries": [{"expr": "up", "legends": "x"}]}]}]}`))
	if err == nil || !strings.Contains(err.Error(), `rows[0].panels[0].queries[0]: unknown key "legends": use "legend"`) {
		t.Errorf("got %v", err)
	}
}

// TestSecondDocument: what would not be read is told.
func TestSecondDocument(t *testing.T) {
	if _, err := Parse("f.yaml", []byte("---\ntitle: x\n---\ntitle: y\n")); err == nil || !strings.Contains(err.Error(), "line 4: a second YAML document") {
		t.Errorf("got %v", err)
	}
	if _, err := Parse("f.yaml", []byte("---\ntitle: x\n---\n")); err != nil {
		t.Error(err)
	}
}

func TestCheckQueries(t *testing.T) {
	const file = `title: x
variables:
- {name: job, label: job}
- {name: n, values: ['5']}
- {name: w, intervals: [auto, 1h]}
rows:
- panels:
  - title: good
    type: graph
    queries:
    - expr: topk($n, rate(${job}_total{job=~"${job:regex}"}[$w]) * $__range_s)
    - expr: label_replace(avg_over_time(up[$__rate_interval]), "a", "$1", "b", "(.*)$")
  - title: bad
    type: graph
    queries:
    - expr: rate(up[$w]
    - expr: up{job="$jobs"}
`
	d, err := Parse("", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	err = d.CheckQueries(parser.NewParser(parser.Options{}))
	if got := strings.Split(fmt.Sprint(err), "\n"); len(got) != 2 || !strings.HasPrefix(got[0], `panel "bad": 1:12: parse error`) || got[1] != `panel "bad": unknown variable $jobs in up{job="$jobs"}` {
		t.Errorf("got %q", got)
	}
}

func TestAliases(t *testing.T) {
	if d, err := Parse("", []byte("title: x\nrows:\n- panels: &p\n  - &a {type: graph, queries: [{expr: up}]}\n  - *a\n- panels: *p\n")); err != nil || len(d.Rows[1].Panels) != 2 {
		t.Errorf("got %+v, %v", d, err)
	}
	bomb := "title: x\ntags: &t [" + strings.Repeat("a,", 1000) + "]\nrows:\n- panels:\n  - {type: graph, queries: [{expr: up}]}\n" +
		"variables:\n" + strings.Repeat("- {name: a, values: *t}\n", 1000)
	if _, err := Parse("", []byte(bomb)); err == nil || !strings.Contains(err.Error(), "aliases") {
		t.Errorf("got %v", err)
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{"testdata/all.yaml", "testdata/faults.yaml"} {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		for part := range strings.SplitSeq(string(data), "\n---\n") {
			f.Add([]byte(part))
		}
	}
	f.Add([]byte(`{"title": "x", "tags": ["\ud83d"]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := Parse("f", data)
		if err != nil {
			if !errors.Is(err, ErrBadDashboard) {
				t.Errorf("%v", err)
			}
			return
		}
		out, err := Marshal(d)
		if err != nil {
			t.Fatal(err)
		}
		if d2, err := Parse("f", out); err != nil || !reflect.DeepEqual(d, d2) {
			t.Errorf("written again it is\n%s\n%v", out, err)
		}
	})
}

func TestInvalidGrafanaJSON(t *testing.T) {
	_, err := Parse("f.json", []byte("{\"schemaVersion\": 39,\n\"panels\": [],}"))
	if err == nil || !strings.Contains(err.Error(), "f.json:2: this Grafana dashboard is not valid JSON") {
		t.Errorf("got %v", err)
	}
}
