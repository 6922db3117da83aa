package grafana

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/dashboards"
)

//go:embed options.txt
var optionList string

// optionRule accepts an option without a report. An empty list of values or panel types accepts all.
type optionRule struct{ values, types []string }

// parseOptionRules returns the rules of options.txt by the full path of their option.
func parseOptionRules() map[string][]optionRule {
	rules := map[string][]optionRule{}
	for line := range strings.Lines(optionList) {
		prefix, options, ok := strings.Cut(line, ": ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		prefixes := []string{prefix}
		if prefix == "field" {
			prefixes = []string{"defaults", "override"}
		}
		for option := range strings.FieldsSeq(options) {
			var rule optionRule
			option, types, ok := strings.Cut(option, "@")
			if ok {
				rule.types = strings.Split(types, ",")
			}
			option, values, ok := strings.Cut(option, "=")
			if ok {
				rule.values = strings.Split(values, "|")
			}
			for _, p := range prefixes {
				rules[p+"."+option] = append(rules[p+"."+option], rule)
			}
		}
	}
	return rules
}

const (
	maxReported   = 50 // options that are reported per object
	maxTitles     = 5  // panels that a note on options names
	moreOptions   = "and more"
	maxOptionText = 40 // characters of a value in a note
)

// optionReport collects the options of one object that were not applied.
type optionReport struct {
	rules     map[string][]optionRule
	panelType string
	options   []string
}

// add records every option below v that is set and that no rule accepts. A false flag counts as unset
// unless a rule lists other values for it.
func (r *optionReport) add(path string, v any) {
	if len(r.options) > maxReported {
		return
	}
	text, rules := textAt(v), r.rules[path]
	restricted := false
	for _, rule := range rules {
		if rule.types != nil && !slices.Contains(rule.types, r.panelType) {
			continue
		}
		if rule.values == nil || slices.Contains(rule.values, text) {
			return
		}
		restricted = true
	}
	switch x := v.(type) {
	case object:
		for _, key := range keys(x) {
			if key != "$$hashKey" { // added by Grafana's old editor
				r.add(short(path+"."+short(key)), x[key])
			}
		}
	case []any:
		for _, item := range x {
			r.add(path, item)
		}
	default:
		option := fmt.Sprintf("%s=%.*s", strings.TrimPrefix(path, "panel."), maxOptionText, text)
		if text != "" && (text != "false" || restricted) && !slices.Contains(r.options, option) {
			r.options = append(r.options, option)
		}
	}
}

// list returns the options, with a marker at the end if there are too many.
func (r *optionReport) list() []string {
	if len(r.options) > maxReported {
		return append(r.options[:maxReported], moreOptions)
	}
	return r.options
}

// reportOptions reports the unapplied options of a dashboard, variable or annotation.
func (c *converter) reportOptions(kind, subject string, o object) {
	r := &optionReport{rules: c.rules}
	r.add(kind, o)
	if len(r.options) > 0 {
		c.add("", subject+" not applied: "+strings.Join(r.list(), ", "))
	}
}

// reportPanel reports the unapplied options of a panel, its queries and its fields.
func (c *converter) reportPanel(p object, panelType, name string) {
	r := &optionReport{rules: c.rules, panelType: panelType}
	r.add("panel", p)
	if panelType != "text" {
		r.add("query", p["targets"])
		r.add("defaults", at(p, "fieldConfig", "defaults"))
		for _, o := range objectsAt(p, "fieldConfig", "overrides") {
			for _, property := range objectsAt(o, "properties") {
				r.add("override."+short(textAt(property, "id")), property["value"])
			}
		}
	}
	for _, option := range r.list() {
		if len(c.unapplied.keys) >= maxNotes && c.unapplied.lists[option] == nil {
			option = moreOptions
		}
		c.unapplied.add(option, short(name))
	}
}

// groups collects lists of strings by key, and keeps the keys in order of first use.
type groups struct {
	keys  []string
	lists map[string][]string
}

func (g *groups) add(key, item string) {
	if g.lists == nil {
		g.lists = map[string][]string{}
	}
	if g.lists[key] == nil {
		g.keys = append(g.keys, key)
	}
	g.lists[key] = append(g.lists[key], item)
}

// mergedNotes returns each note once, with all panels that it applies to. The unapplied options of
// panels come last, because Grafana writes some of them into every panel.
func (c *converter) mergedNotes() []dashboards.Note {
	var byText, byPanels groups
	for _, n := range c.notes {
		byText.add(n.Text, n.Panel)
	}
	for _, option := range c.unapplied.keys {
		panels := c.unapplied.lists[option]
		titles := strings.Join(panels[:min(len(panels), maxTitles)], ", ")
		if len(panels) > maxTitles {
			titles += fmt.Sprintf(" and %d more", len(panels)-maxTitles)
		}
		byPanels.add(titles, option)
	}
	notes := []dashboards.Note{}
	for _, text := range byText.keys {
		panels := slices.DeleteFunc(byText.lists[text], func(title string) bool { return title == "" })
		notes = append(notes, dashboards.Note{Panel: strings.Join(panels, ", "), Text: text})
	}
	for _, titles := range byPanels.keys {
		notes = append(notes, dashboards.Note{Panel: titles, Text: "options not applied: " + strings.Join(byPanels.lists[titles], ", ")})
	}
	return notes
}

// maxChecked limits the PromQL that one conversion parses, in bytes.
const maxChecked = 1 << 20

// reportInvalidQueries reports the queries that do not parse. The values of some variables come from
// data, so a query is reported only if it fails with a name, a duration and a number in their place.
func (c *converter) reportInvalidQueries() {
	d := c.out.Dashboard
	var trials []map[string]string
	for _, unknown := range []string{"x", "5m", "1"} {
		values := d.ExampleValues(unknown)
		for name, value := range values {
			if len(value) > maxName {
				values[name] = unknown
			}
		}
		trials = append(trials, values)
	}
	parser, left := query.NewParser(&query.Options{}), maxChecked
	for _, row := range d.Rows {
		for _, p := range row.Panels {
			for i, q := range p.Queries {
				if left -= len(q.Expr) + strings.Count(q.Expr, "$")*maxName/16; left < 0 {
					c.note("", "some queries were not validated because the dashboard is too large: run strandline check dashboards")
					return
				}
				var first error
				valid := slices.ContainsFunc(trials, func(values map[string]string) bool {
					expr, unknown := dashboards.Fill(q.Expr, values)
					_, err := parser.ParseExpr(expr)
					first = cmp.Or(first, unknown, err)
					return unknown == nil && err == nil
				})
				if !valid {
					c.note(cmp.Or(p.Title, p.Type), "query %s is not valid PromQL: %s", cmp.Or(q.Name, dashboards.QueryName(i)), first.Error())
				}
			}
		}
	}
}
