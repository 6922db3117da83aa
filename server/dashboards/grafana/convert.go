package grafana

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"strings"
	"unicode"

	"github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/server/dashboards"
)

// converter converts one dashboard.
type converter struct {
	budget
	noteList
	out       *dashboards.Imported
	inputs    map[string]string // constants that an export asks the user for
	sources   map[string]string // types of data sources, by the names of inputs and variables
	panels    map[string]object // by id, as others may show their queries
	shared    map[string]object // library panels, by uid
	known     map[string]bool   // variables, by name
	rules     map[string][]optionRule
	unapplied groups // titles of panels, by unapplied option
	left      int    // bytes that panels may still take
}

// Convert reads a dashboard of Grafana. The error wraps dashboards.ErrBadDashboard.
func Convert(data []byte) (*dashboards.Imported, error) {
	d, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", dashboards.ErrBadDashboard, err)
	}
	c := &converter{out: &dashboards.Imported{Dashboard: &dashboards.Dashboard{}},
		inputs: map[string]string{}, sources: map[string]string{}, panels: map[string]object{}, shared: map[string]object{},
		known: map[string]bool{}, rules: parseOptionRules(), noteList: newNoteList(), budget: budget{work: maxSize}, left: 2 * maxSize}
	c.dashboard(d)
	if err := c.err(); err != nil {
		return nil, err
	}
	// What is imported must be what can be saved.
	text, err := json.Marshal(c.out.Dashboard)
	if err != nil {
		return nil, err
	}
	if _, err = dashboards.Parse("", text); err != nil {
		return nil, err
	}
	c.reportInvalidQueries()
	c.out.Notes = c.mergedNotes()
	return c.out, nil
}

const (
	maxSize  = 4 << 20 // of the JSON, in bytes
	maxNotes = 1000
)

// spend reports whether v may be taken over: panels may stand for others, so that few bytes become
// many.
func (c *converter) spend(v any) bool {
	if c.left > 0 {
		c.left -= size(v)
	}
	if c.left <= 0 {
		c.note("", "some panels are omitted: the dashboard is too large after expanding library panels and other references")
	}
	return c.left > 0
}

var (
	errTooLarge     = errors.New("the dashboard is larger than 4 MiB: split it in Grafana")
	errNotJSON      = errors.New("the file is not valid JSON: export the dashboard from Grafana with Export > Export as JSON, and import that file")
	errNotDashboard = errors.New("this JSON is not a Grafana dashboard: it has no panels, rows or elements")
)

// decode finds the dashboard in what the HTTP API, grafana.com or Kubernetes wrap around it.
func decode(data []byte) (object, error) {
	if len(data) > maxSize {
		return nil, errTooLarge
	}
	if bytes.Count(data, []byte("{")) > maxObjects {
		return nil, errTooComplex
	}
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(data, []byte("\ufeff"))))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("%w (%w)", errNotJSON, err)
	}
	if list, ok := v.([]any); ok && len(list) == 1 {
		v = list[0]
	}
	for range 4 {
		o, _ := v.(object)
		if o["panels"] != nil || o["rows"] != nil || o["elements"] != nil {
			return o, nil
		}
		inner := objectAt(o, "dashboard")
		for _, key := range []string{"spec", "json", "model"} {
			if inner == nil {
				inner = objectAt(o, key)
			}
		}
		if inner == nil {
			if o["title"] != nil && (o["schemaVersion"] != nil || o["layout"] != nil) {
				return o, nil // it is empty
			}
			break
		}
		put(inner, textAt(o, "metadata", "name"), "uid")
		v = inner
	}
	return nil, errNotDashboard
}

func (c *converter) dashboard(d object) {
	for _, in := range objectsAt(d, "__inputs") {
		if textAt(in, "type") == "constant" {
			c.inputs[textAt(in, "name")] = textAt(in, "value")
		} else {
			c.sources[textAt(in, "name")] = textAt(in, "pluginId")
		}
	}
	c.library(d)
	out := c.out.Dashboard
	out.Title, out.Description, out.Tags = textAt(d, "title"), textAt(d, "description"), textsAt(d, "tags")
	if out.Title == "" {
		out.Title = "Imported"
	}
	c.out.ID = idOf(textAt(d, "uid"), out.Title)
	from := textAt(d, "time", "from") + textAt(d, "timeSettings", "from")
	if out.Range, out.From = timeRange(from); from != "" && out.Range == 0 && out.From == "" {
		c.note("", "the time range starting at %q is not imported: the default time range is the last hour", from)
	}
	c.reportOptions("dashboard", "dashboard options", d)
	c.variables(variablesOf(d))
	c.dashboardLinks(d)
	c.annotations(d)
	for _, s := range c.sections(d) {
		c.row(s)
	}
}

var (
	notInID   = regexp.MustCompile(`[^A-Za-z0-9]+`)
	usableUID = regexp.MustCompile(`^[A-Za-z0-9][\w-]*$`)
)

// idOf proposes an ID: the UID, which the links of other dashboards use, or one that is derived from the title.
func idOf(uid, title string) string {
	id := uid
	if !usableUID.MatchString(uid) {
		id = strings.Trim(notInID.ReplaceAllString(strings.ToLower(title), "-"), "-")

		// An ID has only ASCII characters, so titles in other scripts would all get the same one.
		if id == "" || strings.ContainsFunc(title, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsLetter(r) }) {
			return fmt.Sprintf("%.55s-%08x", cmp.Or(id, "imported"), crc32.ChecksumIEEE([]byte(uid+title)))
		}
	}

	if id == "import" { // the path of another route
		return "imported"
	}
	return id[:min(len(id), 64)]
}

// timeRange converts the start of a time range to a duration or, if it depends on the calendar, to a relative time.
// Both results are zero if it is neither.
func timeRange(from string) (model.Duration, string) {
	if d := interval(strings.TrimPrefix(from, "now-")); d > 0 || !dashboards.ValidFrom(from) {
		return d, ""
	}
	return 0, from
}

func (c *converter) dashboardLinks(d object) {
	for _, l := range objectsAt(d, "links") {
		if textAt(l, "type") == "dashboards" || textAt(l, "url") == "" {
			c.note("", "links to dashboards by tag are omitted: search for the tags in the dashboard list instead")
			continue
		}
		if link, ok := c.link("", l); ok {
			c.out.Dashboard.Links = append(c.out.Dashboard.Links, link)
		}
	}
}

// library learns the panels that others may stand for.
func (c *converter) library(d object) {
	elements := objectAt(d, "__elements")
	for _, k := range keys(elements) {
		c.shared[k] = objectAt(elements, k, "model")
	}
	for _, e := range objectsAt(d, "__elements") {
		if uid := textAt(e, "uid"); uid != "" {
			c.shared[uid] = objectAt(e, "model")
		}
	}
}

// row converts a group of panels.
func (c *converter) row(s section) {
	row := dashboards.Row{Title: c.text(s.title), Collapsed: s.collapsed && s.title != "", Repeat: c.repeat("", s.repeat)}
	free := false // panels follow each other
	for _, p := range s.panels {
		if panel, ok := c.panel(p); ok && c.charge(panelWork) {
			free = free || panel.Repeat != "" || panel.Left == nil
			row.Panels = append(row.Panels, panel)
		}
	}
	top := 1 << 30
	for _, p := range row.Panels {
		if p.Top != nil {
			top = min(top, *p.Top)
		}
	}
	for i := range row.Panels {
		if !free {
			*row.Panels[i].Top -= top
		}
	}
	if free || follow(row.Panels) {
		for i := range row.Panels {
			row.Panels[i].Left, row.Panels[i].Top = nil, nil
		}
	}
	if len(row.Panels) > 0 || row.Title != "" {
		c.out.Dashboard.Rows = append(c.out.Dashboard.Rows, row)
	}
}

// repeat returns the name of a variable that the dashboard has.
func (c *converter) repeat(panel, name string) string {
	if name == "" || c.known[name] {
		return name
	}
	c.note(panel, "not repeated: the repeat variable %q does not exist", name)
	return ""
}
