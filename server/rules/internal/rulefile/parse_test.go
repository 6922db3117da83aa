package rulefile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
)

// flatten returns the groups and the errors of all parts.
func flatten(parts []Part) (groups []rulefmt.RuleGroup, err error) {
	for _, part := range parts {
		groups = append(groups, part.Groups...)
		err = errors.Join(err, part.Err)
	}
	return groups, err
}

// parse parses a file with the name f.
func parse(text string) ([]rulefmt.RuleGroup, error) {
	return flatten(Parse("f", []byte(text), parser.NewParser(parser.Options{})))
}

// TestErrorsWithoutPosition covers the errors for which rulefmt reports no line.
func TestErrorsWithoutPosition(t *testing.T) {
	const good = "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: up\n"
	for text, want := range map[string]string{
		good + "  - alert: B": `f:6: group "g", rule 2, "B": field 'expr'`,
		good + "  - expr: up": `f:6: group "g", rule 2, "": one of`,
		good + "  - {alert: line 9, expr: up, labels: {a: '{{'}}":          `f:6: group "g", rule 2, "line 9"`,
		good + "  labels: {__name__: x}":                                   `f:6: group "g": invalid label name`,
		good + "    for: 5\n- name: h\n  rules: 3":                         `f:6: group "g", rule 1, "A": not a valid duration`,
		good + "    labels: *x":                                            "f:6: yaml: unknown anchor",
		good + "- rules: []":                                               "f:6: Groupname",
		"kind: PrometheusRule\n\nspec: {groups: [{name: g, interval: 5}]}": `f:3: group "g"`,
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v", text, err)
		}
	}
}

func TestErrorsNameFileAndLine(t *testing.T) {
	const recording = "groups:\n- name: g\n  rules:\n  - record: n\n    expr: count(up)\n"
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a.yml", recording)
	write("b.yml", "groups:\n- name: g\n  rules:\n  - record: x\n    expr: sum(\n  - alert: y\n    expr: up\n    labels: {a: '{{ $x }}'}\n  - alert: z\n    expr: up\n    annotations:\n      a-b: x\n- name: g\n")
	write("c.yml", "groups:\n- nam: g\n")
	write("d.yml", "groups:\n- name: g\n  rules:\n  - record: x\n    expr: up\n  - alert: Down\n    expr: up\n    for: 5\n")
	write("e.yml", "groups:\n- name: g\n  interval: 5\n  rules: []\n")
	write("f.yml", "groups:\n- name: g\n  rules:\n  - alert: Down\n    expr: up\n    labels: [a]\n")
	write("g.yml", recording+"---\n"+recording)

	p := parser.NewParser(parser.Options{})
	_, err := flatten(Load([]string{filepath.Join(dir, "*.yml"), filepath.Join(dir, "none.yml"), filepath.Join(dir, "none-*.yml")}, p))
	for _, want := range []string{"b.yml:5:11: ", "b.yml:6: ", "b.yml:13: groupname", "c.yml:2: ", "none.yml",
		`d.yml:8: group "g", rule 2, "Down": not a valid duration`, `e.yml:3: group "g": not a valid duration`, `f.yml:6: group "g", rule 1, "Down": yaml`,
		"g.yml: line 7: a second YAML document"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in %v", want, err)
		}
	}
	if n := strings.Count(err.Error(), "d.yml"); n != 1 {
		t.Errorf("an error is reported %d times", n)
	}
	if strings.Contains(err.Error(), "a.yml") || strings.Contains(err.Error(), "none-") {
		t.Errorf("got %v", err)
	}

	groups, err := flatten(Load([]string{filepath.Join(dir, "a*.yml"), filepath.Join(dir, "a.yml")}, p))
	if err != nil || len(groups) != 1 {
		t.Errorf("got %+v, %v", groups, err)
	}
}
