package dashboards

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

var variable = regexp.MustCompile(`\$(?:\{(\w+)(?::\w+)?\}|(\w+))`)

// CheckQueries parses the PromQL of all panels and annotations, with one of its values in the place of each variable.
// The error names the panels.
func (d *Dashboard) CheckQueries(p parser.Parser) error {
	values := d.ExampleValues("x")
	var errs []error
	check := func(kind, name, text string) {
		expr, err := Fill(text, values)
		if err == nil {
			_, err = p.ParseExpr(expr)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %q: %w in %s", kind, name, err, expr))
		}
	}
	for _, a := range d.Annotations {
		if a.Alerts {
			check("annotation", a.Name, "ALERTS"+a.Match)
		} else {
			check("annotation", a.Name, a.Query)
		}
	}
	for _, r := range d.Rows {
		for _, panel := range r.Panels {
			for _, q := range panel.Queries {
				check("panel", panel.Title, q.Expr)
			}
		}
	}
	return errors.Join(errs...)
}

// ExampleValues returns a value for each variable, including the built-in ones. Variables whose
// values come from data get the value unknown.
func (d *Dashboard) ExampleValues(unknown string) map[string]string {
	values := map[string]string{}
	for _, name := range []string{"interval", "rate_interval", "range"} {
		values["__"+name] = "1m"
	}
	for _, name := range []string{"interval_ms", "range_s", "range_ms", "from", "to"} {
		values["__"+name] = "60"
	}
	for i := range d.Variables {
		values[d.Variables[i].Name] = d.Variables[i].example(unknown)
	}
	return values
}

// Fill puts values in the place of variables. What has digits alone is a group of label_replace.
func Fill(expr string, values map[string]string) (filled string, err error) {
	filled = variable.ReplaceAllStringFunc(expr, func(s string) string {
		m := variable.FindStringSubmatch(s)
		value, ok := values[m[1]+m[2]]
		switch {
		case ok:
			return value
		case strings.Trim(m[1]+m[2], "0123456789") != "":
			err = fmt.Errorf("unknown variable %s", s)
		}
		return s
	})
	return filled, err
}

// example returns a value that may stand in the place of a variable, inside quotes too.
func (v *Variable) example(unknown string) string {
	value := unknown
	switch {
	case v.Constant != nil:
		value = *v.Constant
	case v.Textbox != nil && *v.Textbox != "":
		value = *v.Textbox
	case len(v.Values) > 0:
		value = v.Values[0]
	case len(v.Intervals) > 0:
		value = "5m"
	}
	if strings.ContainsAny(value, "\\\"'`") {
		return unknown
	}
	return value
}
