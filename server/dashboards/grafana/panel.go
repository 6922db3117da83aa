package grafana

import (
	"cmp"
	"html"
	"regexp"
	"strings"

	"github.com/strandline-db/strandline/server/dashboards"
)

// types are ours of the panels that are taken over.
var types = map[string]string{"timeseries": "graph", "stat": "number", "gauge": "gauge", "bargauge": "bar", "table": "table",
	"heatmap": "heatmap", "state-timeline": "timeline", "text": "text"}

// similar are ours of panels that look otherwise, but show the same numbers.
var similar = map[string]string{"barchart": "bar", "piechart": "bar", "grafana-piechart-panel": "bar", "histogram": "bar",
	"grafana-polystat-panel": "number", "briangann-gauge-panel": "gauge", "status-history": "timeline", "flant-statusmap-panel": "heatmap"}

// panel converts one; false: it is left out.
func (c *converter) panel(p object) (dashboards.Panel, bool) {
	p, ok := c.fromLibrary(p)
	if !ok || len(p) == 0 {
		return dashboards.Panel{}, false
	}
	c.reportLegacy(p)
	modernise(p)
	kind := textAt(p, "type")
	out := dashboards.Panel{Title: c.text(textAt(p, "title")), Description: c.text(textAt(p, "description")), Type: types[kind]}
	name := cmp.Or(out.Title, kind)
	var refs map[string]string
	if out.Type != "text" {
		out.Queries, refs = c.queries(p, name)
		if len(out.Queries) == 0 {
			c.note(name, "the panel is omitted: it has no PromQL query")
			return out, false
		}
	}
	if out.Type == "" {
		out.Type = cmp.Or(similar[kind], "graph")
		c.note(name, "a panel of type %q is shown as a %s", kind, out.Type)
	}
	out.Width, out.Height = max(1, min(gridAt(p, "w", 12), dashboards.Columns)), max(1, min(gridAt(p, "h", 8), 200))
	c.position(&out, p, name)
	out.Links = c.links(name, objectsAt(p, "links"))
	c.reportPanel(p, out.Type, name)
	if out.Type == "text" {
		out.Text = c.markdown(p, name)
		return out, out.Text+out.Title != ""
	}
	c.options(&out, p, name)
	defaults := objectAt(p, "fieldConfig", "defaults")
	c.looks(&out.Looks, &out, defaults, nil, name)
	if links := c.links(name, objectsAt(defaults, "links")); links != nil {
		out.Overrides = append(out.Overrides, dashboards.Override{Regex: ".*", Links: links})
	}
	if title := textAt(defaults, "displayName"); title != "" {
		for i := range out.Queries {
			out.Queries[i].Legend = c.legend(title)
		}
	}
	c.transformations(&out, p, refs, name)
	c.overrides(&out, p, refs, name)
	c.tableSort(&out, p, refs, name)
	c.timeOptions(&out, p, name)
	if scalesAutomatically(&out) {
		c.note(name, gaugeScale)
	}
	if p["alert"] != nil {
		c.note(name, "the panel's alert is omitted: add it to a rule file")
	}
	return out, true
}

// fromLibrary returns the panel that a library panel stands for, in its place; false: it is not in
// the file.
func (c *converter) fromLibrary(p object) (object, bool) {
	ref := objectAt(p, "libraryPanel")
	if ref == nil {
		return p, true
	}
	model := c.shared[textAt(ref, "uid")]
	if model == nil {
		model = objectAt(ref, "model")
	}
	if model == nil {
		model = p // some exports have it in its place
	}
	if !c.spend(model) {
		return nil, false
	}
	if len(objectsAt(model, "targets")) == 0 && textAt(model, "type") != "text" {
		c.note(cmp.Or(textAt(p, "title"), textAt(ref, "name")), "the library panel is omitted because the file does not contain it; export the dashboard for sharing externally to include it")
		return nil, false
	}
	out, _ := clone(model).(object)
	for _, key := range []string{"gridPos", "repeat", "maxPerRow", "repeatDirection"} {
		if p[key] != nil {
			out[key] = p[key]
		}
	}
	put(out, textAt(p, "title"), "title")
	return out, true
}

// position places a panel. One that repeats is as wide as its copies were.
func (c *converter) position(out *dashboards.Panel, p object, name string) {
	if out.Repeat = c.repeat(name, textAt(p, "repeat")); out.Repeat != "" {
		if n := intAt(p, 1, dashboards.Columns, 0, "maxPerRow"); n > 0 && textAt(p, "repeatDirection") != "v" {
			out.Width = dashboards.Columns / n
		}
		return
	}
	if at(p, "gridPos", "x") == nil || at(p, "gridPos", "y") == nil {
		return
	}
	left, top := min(gridAt(p, "x", 0), dashboards.Columns-out.Width), gridAt(p, "y", 0)
	out.Left, out.Top = &left, &top
}

// fromHTML lists the replacements for HTML in a text, in order. As in a browser, an unclosed comment,
// style or script extends to the end; searching for its end again at every match would be quadratic.
var fromHTML = []struct {
	tag *regexp.Regexp
	to  string
}{
	{regexp.MustCompile(`(?is)<!--.*?(?:-->|$)|<style\b.*?(?:</style>|$)|<script\b.*?(?:</script>|$)`), ""},
	{regexp.MustCompile(`(?is)<a\b[^>]*?href="(https?:[^"]*)"[^>]*>(.*?)</a>`), "[$2]($1)"},
	{regexp.MustCompile(`(?i)<h[1-6]\b[^>]*>`), "\n\n## "},
	{regexp.MustCompile(`(?i)<li\b[^>]*>`), "\n- "},
	{regexp.MustCompile(`(?i)<br\b[^>]*>|</(p|div|h[1-6]|tr|ul|ol|table)>`), "\n\n"},
	{regexp.MustCompile(`</?[A-Za-z][A-Za-z0-9]*(\s[^<>]*)?/?>`), ""},
	{regexp.MustCompile(`\n\s*\n\s*`), "\n\n"},
}

// markdown returns the text of a panel, without HTML.
func (c *converter) markdown(p object, name string) string {
	text := textAt(p, "options", "content")
	if !c.charge(2 * len(text)) {
		return ""
	}
	if last := len(fromHTML) - 2; textAt(p, "options", "mode") == "html" || fromHTML[last].tag.MatchString(text) {
		c.note(name, "HTML markup is removed; only the text is imported")
		for _, x := range fromHTML {
			text = x.tag.ReplaceAllString(text, x.to)
		}
		text = html.UnescapeString(text)
	}
	return strings.TrimSpace(c.text(text))
}
