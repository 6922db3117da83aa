package grafana

import (
	"bytes"
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/server/dashboards"
)

// What Export writes is of Grafana 11.6; later ones read it, and so do those from 11 on.
const (
	schema        = 41
	pluginVersion = "11.6.1"
)

// exporter writes one dashboard.
type exporter struct {
	budget
	noteList
	d         *dashboards.Dashboard     // a copy, in which all is what Grafana has words for
	patterns  map[string]*regexp.Regexp // compiled regexes of overrides; nil if invalid
	variables map[string]*dashboards.Variable
	source    string // the variable of the data source
	ids       int    // panels so far
}

// Export writes a dashboard as JSON that Grafana imports. id is its uid there, by which links find it;
// empty: Grafana gives one. The notes tell what Grafana does otherwise. The error wraps
// dashboards.ErrBadDashboard.
func Export(id string, d *dashboards.Dashboard) ([]byte, []dashboards.Note, error) {
	x, err := adapt(d)
	if err != nil {
		return nil, nil, err
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err = e.Encode(x.dashboard(id))
	return b.Bytes(), x.notes, err
}

func (x *exporter) dashboard(id string) object {
	variables := []any{object{"type": "datasource", "name": x.source, "label": "Data source", "query": "prometheus", "regex": "",
		"current": object{}, "options": []any{}, "refresh": 1, "hide": 0, "includeAll": false, "multi": false}}
	for i := range x.d.Variables {
		variables = append(variables, x.variable(&x.d.Variables[i]))
	}
	from := cmp.Or(x.d.From, "now-"+cmp.Or(span(x.d.Range), "1h"))
	out := object{"title": x.d.Title, "description": x.d.Description, "tags": append([]string{}, x.d.Tags...), "id": nil, "version": 0,
		"schemaVersion": schema, "editable": true, "graphTooltip": 1, "refresh": "30s", "timezone": "browser",
		"time": object{"from": from, "to": "now"}, "timepicker": object{}, "annotations": object{"list": x.annotations()},
		"links": x.dashboardLinks(), "templating": object{"list": variables}, "panels": x.rows()}
	put(out, uid(id), "uid")
	return out
}

// uid returns the id that a dashboard has in Grafana, which allows fewer signs.
func uid(id string) string {
	id = strings.ReplaceAll(id, ".", "-")
	return id[:min(len(id), 40)]
}

// span writes a duration with one unit, as Grafana reads it; empty: it is none.
func span(d model.Duration) string {
	for _, u := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}, {time.Millisecond, "ms"}} {
		if d := time.Duration(d); d > 0 && d%u.size == 0 {
			return strconv.FormatInt(int64(d/u.size), 10) + u.name
		}
	}
	return ""
}

// rows writes the panels, which in Grafana follow the header of their row. A closed one has them inside.
func (x *exporter) rows() []any {
	out := []any{}
	top, open := 0, false // a header is above, to which all that follows belongs
	for i := range x.d.Rows {
		r := &x.d.Rows[i]
		if r.Title == "" && r.Repeat == "" && !open {
			panels, bottom := x.panels(r.Panels, top)
			out, top = append(out, panels...), bottom
			continue
		}
		x.ids++
		header := object{"type": "row", "id": x.ids, "title": r.Title, "collapsed": false, "panels": []any{},
			"gridPos": object{"x": 0, "y": top, "w": dashboards.Columns, "h": 1}}
		put(header, r.Repeat, "repeat")
		top++
		panels, bottom := x.panels(r.Panels, top)
		out = append(out, header)
		if r.Collapsed && r.Title != "" {
			header["collapsed"], header["panels"] = true, panels
			open = len(panels) == 0
			continue
		}
		out, top, open = append(out, panels...), bottom, true
	}
	return out
}

// panels writes those of a row from a line on, and returns the one below them.
func (x *exporter) panels(panels []dashboards.Panel, top int) (out []any, bottom int) {
	out, bottom = []any{}, top
	place(panels)
	for i := range panels {
		p := &panels[i]
		o := x.panel(p)
		o["gridPos"] = object{"x": *p.Left, "y": top + *p.Top, "w": p.Width, "h": p.Height}
		out, bottom = append(out, o), max(bottom, top+*p.Top+p.Height)
	}
	return out, bottom
}
