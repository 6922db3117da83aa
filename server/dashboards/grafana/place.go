package grafana

import (
	"cmp"
	"slices"

	"github.com/strandline-db/strandline/server/dashboards"
)

// sizes are columns and lines of panels that do not say them.
var sizes = map[string][2]int{"graph": {12, 8}, "number": {4, 4}, "gauge": {4, 4}, "bar": {12, 8}, "table": {24, 8}, "heatmap": {12, 8}, "timeline": {12, 8}, "text": {24, 3}}

// maxFollow bounds the panels of a row that are placed on trial.
const maxFollow = 200

// box is where a panel stands in its row: columns and lines, from 0.
type box struct{ left, top, width, height int }

func (a box) meets(b box) bool {
	return a.left < b.left+b.width && b.left < a.left+a.width && a.top < b.top+b.height && b.top < a.top+a.height
}

// place gives all panels of a row the place that the page gives them, and orders them as they are read.
// One that repeats has its lines for itself, as in Grafana.
func place(panels []dashboards.Panel) {
	boxes := make([]box, len(panels))
	for i := range panels {
		p := &panels[i]
		boxes[i] = box{width: p.Width, height: p.Height}
		if p.Repeat != "" {
			boxes[i].width = dashboards.Columns
		}
		if p.Left != nil && p.Top != nil {
			boxes[i].left, boxes[i].top = *p.Left, *p.Top
		}
	}
	arrange(boxes, func(i int) bool { return panels[i].Left != nil })
	for i := range panels {
		panels[i].Left, panels[i].Top = &boxes[i].left, &boxes[i].top
	}
	slices.SortStableFunc(panels, func(a, b dashboards.Panel) int {
		return cmp.Or(cmp.Compare(*a.Top, *b.Top), cmp.Compare(*a.Left, *b.Left))
	})
}

// follow reports whether panels stand where the page puts them by itself. Then their file need not say
// it.
func follow(panels []dashboards.Panel) bool {
	if len(panels) > maxFollow {
		return false
	}
	boxes := make([]box, len(panels))
	for i := range panels {
		boxes[i] = box{width: panels[i].Width, height: panels[i].Height}
	}
	arrange(boxes, func(int) bool { return false })
	for i := range panels {
		if *panels[i].Left != boxes[i].left || *panels[i].Top != boxes[i].top {
			return false
		}
	}
	return true
}

// arrange places boxes as the page does (place.ts there): those that say where first, then the others,
// each at the next place after the one before.
func arrange(boxes []box, fixed func(i int) bool) {
	var taken []box
	for i := range boxes {
		if fixed(i) {
			taken = append(taken, boxes[i])
		}
	}
	at := cursor{}
	for i := range boxes {
		if !fixed(i) {
			boxes[i] = at.next(boxes[i], taken)
			taken = append(taken, boxes[i])
		}
	}
	settle(boxes)
}

// cursor is the place after the last panel that had none of its own.
type cursor struct{ left, top int }

// next returns b at the next free place.
func (c *cursor) next(b box, taken []box) box {
	for whole := false; ; { // the line was searched from its begin
		if c.left+b.width > dashboards.Columns {
			end := c.top + 1
			if whole { // nothing comes free before one of them ends
				end = endAfter(taken, c.top)
			}
			c.left, c.top, whole = 0, end, true
		}
		b.left, b.top = c.left, c.top
		i := slices.IndexFunc(taken, b.meets)
		if i < 0 {
			c.left += b.width
			return b
		}
		c.left = taken[i].left + taken[i].width
	}
}

// endAfter returns the first line after top at which a box has ended.
func endAfter(boxes []box, top int) int {
	end := 0
	for _, b := range boxes {
		if e := b.top + b.height; e > top && (end == 0 || e < end) {
			end = e
		}
	}
	return max(end, top+1)
}

// settle moves boxes that lie over others down, and then each up as far as there is room.
func settle(boxes []box) {
	order := make([]*box, len(boxes))
	for i := range boxes {
		order[i] = &boxes[i]
	}
	slices.SortStableFunc(order, func(a, b *box) int { return cmp.Or(cmp.Compare(a.top, b.top), cmp.Compare(a.left, b.left)) })
	for i, b := range order {
		done := order[:i]
		for {
			j := slices.IndexFunc(done, func(d *box) bool { return b.meets(*d) })
			if j < 0 {
				break
			}
			b.top = done[j].top + done[j].height
		}
		above := 0
		for _, d := range done {
			if end := d.top + d.height; end <= b.top && b.left < d.left+d.width && d.left < b.left+b.width {
				above = max(above, end)
			}
		}
		b.top = above
	}
}
