package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/server/dashboards"
	"github.com/strandline-db/strandline/server/textfile"
)

// expression is an expression to compare, and its location.
type expression struct {
	where, expr string
}

// ruleFile distinguishes a rule file or a manifest from a dashboard.
var ruleFile = regexp.MustCompile(`(?m)^\s*"?(groups|kind)"?\s*:`)

// gather returns the expressions of the files, and those of the other server's rules if no file has
// any. After an error, the list has the expressions that could be read.
func (c *comparer) gather(ctx context.Context, files []string) (list []expression, notes []string, err error) {
	ruled := false
	var errs []error
	for _, file := range files {
		data, err := textfile.Read(file)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if ruleFile.Match(data) && !json.Valid(data) {
			ruled = true
			found, err := ruleExpressions(file, data, c.parser)
			list = append(list, found...)
			errs = append(errs, err)
			continue
		}
		d, err := ConvertDashboard(file, data)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		for _, n := range d.Notes {
			notes = append(notes, file+": "+strings.TrimPrefix(n.Panel+": "+n.Text, ": "))
		}
		found, err := c.ofDashboard(ctx, file, d.Text)
		list, errs = append(list, found...), append(errs, err)
	}
	if !ruled {
		found, err := c.ofServer(ctx)
		if err != nil && len(files) == 0 {
			errs = append(errs, err)
		} else if err != nil {
			notes = append(notes, "rules: "+err.Error())
		}
		list = append(list, found...)
	}
	return list, notes, errors.Join(errs...)
}

// ofServer returns the expressions of the other server's rules.
func (c *comparer) ofServer(ctx context.Context) (list []expression, err error) {
	var data struct {
		Groups []struct {
			Name, File string
			Rules      []struct{ Name, Query string }
		}
	}
	if err := c.Reference.Get(ctx, "/api/v1/rules", nil, &data); err != nil {
		return nil, err
	}
	for _, g := range data.Groups {
		for _, r := range g.Rules {
			list = append(list, expression{fmt.Sprintf("%s: group %s: %s", g.File, g.Name, r.Name), r.Query})
		}
	}
	return list, nil
}

// ofDashboard returns the expressions of a dashboard's panels, with the variables replaced by their
// values on the other server.
func (c *comparer) ofDashboard(ctx context.Context, file string, text []byte) (list []expression, err error) {
	d, err := dashboards.Parse(file, text)
	if err != nil {
		return nil, err
	}
	over, _ := model.ParseDuration(c.Times.Range) // the form of the request checks both
	step, _ := model.ParseDuration(c.Times.Step)
	seconds := strconv.Itoa(int(time.Duration(over).Seconds()))
	values := map[string]string{
		"__interval": c.Times.Step, "__interval_ms": strconv.Itoa(int(time.Duration(step).Milliseconds())),
		"__rate_interval": max(4*step, model.Duration(time.Minute)).String(),
		"__range":         c.Times.Range, "__range_s": seconds, "__range_ms": seconds + "000",
		"__from": strconv.FormatInt(c.end.Add(-time.Duration(over)).UnixMilli(), 10), "__to": strconv.FormatInt(c.end.UnixMilli(), 10),
	}
	for i := range d.Variables {
		v := &d.Variables[i]
		if values[v.Name], err = c.valueOf(ctx, v, values); err != nil {
			return nil, fmt.Errorf("%s: variable %s: %w", file, v.Name, err)
		}
	}
	var errs []error
	for _, r := range d.Rows {
		for _, panel := range r.Panels {
			for _, q := range panel.Queries {
				expr, err := dashboards.Fill(q.Expr, values)
				if err != nil {
					errs = append(errs, fmt.Errorf("%s: panel %q: %w", file, panel.Title, err))
					continue
				}
				list = append(list, expression{fmt.Sprintf("%s: panel %s", file, panel.Title), expr})
			}
		}
	}
	return list, errors.Join(errs...)
}

// valueOf returns a value of a variable: all values if it allows several, and otherwise the first.
func (c *comparer) valueOf(ctx context.Context, v *dashboards.Variable, values map[string]string) (string, error) {
	switch {
	case v.Constant != nil:
		return *v.Constant, nil
	case v.All || v.Multi:
		return cmp.Or(v.AllValue, ".*"), nil
	case len(v.Values) > 0:
		return v.Values[0], nil
	case len(v.Intervals) > 0:
		return strings.Replace(v.Intervals[0], "auto", values["__rate_interval"], 1), nil
	}
	match, err := dashboards.Fill(cmp.Or(v.Match, v.Query), values)
	if err != nil {
		return "", err
	}
	var found []string
	if v.Query != "" {
		a, err := c.Reference.Query(ctx, "/api/v1/query", url.Values{"query": {match}, "time": {client.FormatTime(c.end)}})
		if err != nil {
			return "", err
		}
		points, err := a.Series()
		if err != nil {
			return "", err
		}
		for _, s := range points {
			found = append(found, s.Metric[v.Label])
		}
	} else {
		form := url.Values{}
		if match != "" {
			form.Set("match[]", match)
		}
		name := model.EscapeName(v.Label, model.ValueEncodingEscaping) // a path segment cannot contain a slash
		if err := c.Reference.Get(ctx, "/api/v1/label/"+name+"/values", form, &found); err != nil {
			return "", err
		}
	}
	choose, err := regexp.Compile(strings.Trim(v.Regex, "/"))
	if err != nil {
		return "", err
	}
	for _, text := range found {
		if m := choose.FindStringSubmatch(text); len(m) > 1 {
			return m[1], nil
		} else if m != nil {
			return text, nil
		}
	}
	return "", nil
}

// externalLabels returns the labels that the other server adds to remote write and remote read, but not to
// query results. It returns nil if the server does not report them.
func (c *comparer) externalLabels(ctx context.Context) map[string]string {
	var data struct{ YAML string }
	if c.Reference.Get(ctx, "/api/v1/status/config", nil, &data) != nil {
		return nil
	}
	return remotedata.ExternalLabels(data.YAML)
}

// sums reports whether the last bits of an expression's values depend on the order in which series are
// added up.
func sums(p parser.Parser, expr string) bool {
	found := false
	e, err := p.ParseExpr(expr)
	if err != nil {
		return false
	}
	parser.Inspect(e, func(n parser.Node, _ []parser.Node) error {
		if a, ok := n.(*parser.AggregateExpr); ok {
			switch a.Op {
			case parser.SUM, parser.AVG, parser.STDDEV, parser.STDVAR:
				found = true
			}
		}
		return nil
	})
	return found
}
