package grafana

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// section is a group of panels in the form of schema 16 to 41, where each has a gridPos.
type section struct {
	title     string
	collapsed bool
	repeat    string
	panels    []object
}

// sections returns the panels of a dashboard of any schema.
func (c *converter) sections(d object) []section {
	var all []section
	switch {
	case d["elements"] != nil:
		all = c.arrange(objectAt(d, "elements"), objectAt(d, "layout"))
	case len(objectsAt(d, "panels")) == 0:
		all = oldRows(objectsAt(d, "rows"))
	default:
		all = flat(objectsAt(d, "panels"))
	}
	for _, s := range all {
		for _, p := range s.panels {
			c.panels[textAt(p, "id")] = p
		}
	}
	return all
}

// flat divides a list in which panels follow the row that they are in. A closed row has them inside.
func flat(panels []object) []section {
	slices.SortStableFunc(panels, func(a, b object) int {
		return cmp.Or(cmp.Compare(gridAt(a, "y", 0), gridAt(b, "y", 0)), cmp.Compare(gridAt(a, "x", 0), gridAt(b, "x", 0)))
	})
	all := []section{{}}
	for _, p := range panels {
		if isCopy(p) {
			continue
		}
		if textAt(p, "type") != "row" {
			last := &all[len(all)-1]
			last.panels = append(last.panels, p)
			continue
		}
		s := section{title: textAt(p, "title"), collapsed: flagAt(p, "collapsed"), repeat: textAt(p, "repeat")}
		s.panels = slices.DeleteFunc(objectsAt(p, "panels"), isCopy)
		all = append(all, s)
		if len(s.panels) > 0 {
			all = append(all, section{}) // what follows is below that row, and not in it
		}
	}
	return all
}

// isCopy reports whether a panel was saved while a variable repeated it: the first makes the others.
func isCopy(p object) bool {
	return p["repeatPanelId"] != nil || p["repeatRowId"] != nil
}

func gridAt(p object, key string, otherwise int) int {
	return intAt(p, 0, 100_000, otherwise, "gridPos", key)
}

// oldRows reads schemas before 16, whose rows have 12 columns and a height in pixels.
func oldRows(rows []object) []section {
	var all []section
	for _, r := range rows {
		if isCopy(r) {
			continue
		}
		s := section{title: textAt(r, "title"), collapsed: flagAt(r, "collapse"), repeat: textAt(r, "repeat")}
		if r["showTitle"] != nil && !flagAt(r, "showTitle") && !s.collapsed {
			s.title = ""
		}
		for _, p := range objectsAt(r, "panels") {
			if isCopy(p) {
				continue
			}
			height := strings.TrimSuffix(cmp.Or(textAt(p, "height"), textAt(r, "height"), "250"), "px")
			delete(p, "gridPos")
			put(p, jsonInt(2*intAt(p, 1, 12, 12, "span")), "gridPos", "w")
			put(p, jsonInt(intAt(height, 38, 3800, 250)/38+1), "gridPos", "h")
			s.panels = append(s.panels, p)
		}
		all = append(all, s)
	}
	return all
}

// arrange reads a layout of schema 2, which names its elements.
func (c *converter) arrange(elements, layout object) []section {
	spec := objectAt(layout, "spec")
	switch textAt(layout, "kind") {
	case "RowsLayout":
		return c.groups(elements, objectsAt(spec, "rows"))
	case "TabsLayout":
		c.note("", "tabs are converted to rows")
		return c.groups(elements, objectsAt(spec, "tabs"))
	case "AutoGridLayout", "ResponsiveGridLayout":
		height := map[string]int{"short": 5, "tall": 13}[textAt(spec, "rowHeightMode")]
		width := 24 / intAt(spec, 1, 24, 3, "maxColumnCount")
		s := section{}
		for _, item := range objectsAt(spec, "items") {
			s.panels = append(s.panels, c.place(elements, objectAt(item, "spec"), object{"w": jsonInt(width), "h": jsonInt(cmp.Or(height, 8))}))
		}
		return []section{s}
	}
	return c.grid(elements, objectsAt(spec, "items"))
}

// groups reads rows or tabs, each of which has a layout of its own.
func (c *converter) groups(elements object, groups []object) []section {
	var all []section
	for _, g := range groups {
		spec := objectAt(g, "spec")
		title := textAt(spec, "title")
		if flagAt(spec, "hideHeader") {
			title = ""
		}
		if spec["conditionalRendering"] != nil {
			c.note("", "row %q is always shown: its condition is omitted", textAt(spec, "title"))
		}
		inner := c.arrange(elements, objectAt(spec, "layout"))
		if len(inner) == 0 || inner[0].title != "" {
			inner = append([]section{{}}, inner...)
		}
		inner[0].title, inner[0].collapsed, inner[0].repeat = title, flagAt(spec, "collapse"), textAt(spec, "repeat", "value")
		if c.charge(len(inner)) { // Each level of nested groups copies the sections.
			all = append(all, inner...)
		}
	}
	return all
}

func (c *converter) grid(elements object, items []object) []section {
	all := []section{{}}
	for _, item := range items {
		spec := objectAt(item, "spec")
		if textAt(item, "kind") == "GridLayoutRow" {
			s := section{title: textAt(spec, "title"), collapsed: flagAt(spec, "collapsed"), repeat: textAt(spec, "repeat", "value")}
			for _, inner := range objectsAt(spec, "elements") {
				s.panels = append(s.panels, c.place(elements, objectAt(inner, "spec"), nil))
			}
			all = append(all, s, section{})
			continue
		}
		last := &all[len(all)-1]
		last.panels = append(last.panels, c.place(elements, spec, nil))
	}
	return all
}

// place returns the element of an item of a layout as a panel with a position; nil: that of the item.
func (c *converter) place(elements, item, position object) object {
	element := objectAt(elements, textAt(item, "element", "name"))
	if !c.spend(element) {
		return object{}
	}
	p := panelOf(element)
	if position == nil {
		position = object{"x": item["x"], "y": item["y"], "w": item["width"], "h": item["height"]}
	}
	p["gridPos"] = position
	put(p, textAt(item, "repeat", "value"), "repeat")
	put(p, at(item, "repeat", "maxPerRow"), "maxPerRow")
	put(p, textAt(item, "repeat", "direction"), "repeatDirection")
	if item["conditionalRendering"] != nil {
		c.note(textAt(p, "title"), "the panel is always shown: its condition is omitted")
	}
	return p
}

// panelOf rewrites an element of schema 2 as a panel of the one before.
func panelOf(element object) object {
	spec := objectAt(element, "spec")
	viz := objectAt(spec, "vizConfig")
	p := object{"type": cmp.Or(textAt(viz, "group"), textAt(viz, "kind"))}
	for _, key := range []string{"id", "title", "description", "links", "libraryPanel"} {
		put(p, spec[key], key)
	}
	put(p, at(viz, "spec", "options"), "options")
	put(p, at(viz, "spec", "fieldConfig"), "fieldConfig")
	data := objectAt(spec, "data", "spec")
	var targets, steps []any
	for _, q := range objectsAt(data, "queries") {
		q = objectAt(q, "spec")
		t := maps.Clone(objectAt(q, "query", "spec"))
		if t == nil {
			t = object{}
		}
		t["refId"], t["hide"] = q["refId"], q["hidden"]
		kind := textAt(q, "query", "group")
		if kind == "" {
			kind = textAt(q, "query", "kind")
		}
		t["datasource"] = object{"type": kind, "uid": cmp.Or(textAt(q, "query", "datasource", "name"), textAt(q, "datasource", "uid"))}
		targets = append(targets, t)
	}
	for _, t := range objectsAt(data, "transformations") {
		options := objectAt(t, "spec", "options")
		if options == nil {
			options = objectAt(t, "spec")
		}
		steps = append(steps, object{"id": cmp.Or(textAt(t, "spec", "id"), textAt(t, "group"), textAt(t, "kind")),
			"options": options, "disabled": at(t, "spec", "disabled")})
	}
	p["targets"], p["transformations"] = targets, steps
	for _, key := range keys(objectAt(data, "queryOptions")) {
		put(p, at(data, "queryOptions", key), key)
	}
	return p
}
