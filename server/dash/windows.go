package dash

import (
	"fmt"
	"slices"
	"time"
	_ "time/tzdata" // The system may have no zone files, and this package is also part of embedded servers.
)

// windows are consecutive time ranges. As in PromQL, a window includes its end but not its start.
type windows struct {
	// edges are in Unix milliseconds. Window i extends from edges[i] to edges[i+1].
	edges []int64
	// complete is the number of windows that have ended. One open window can follow them.
	complete int
}

// newWindows returns the last n windows that have ended at until. With open, the rest of the time is another window.
func newWindows(c calendar, until int64, n int, open bool) *windows {
	edges := make([]int64, n+1, n+2)
	edges[n] = c.floor(until)
	for i := n - 1; i >= 0; i-- {
		edges[i] = c.floor(edges[i+1] - 1)
	}

	if open && until > edges[n] {
		edges = append(edges, until)
	}
	return &windows{edges: edges, complete: n}
}

func (w *windows) count() int { return len(w.edges) - 1 }

func (w *windows) length(i int) time.Duration {
	return time.Duration(w.edges[i+1]-w.edges[i]) * time.Millisecond
}

// indexOf returns the window that contains t.
func (w *windows) indexOf(t int64) int {
	end, _ := slices.BinarySearch(w.edges, t)
	return end - 1
}

// calendar places the edges of windows where the wall clock of a time zone reaches a multiple of the granularity.
type calendar struct {
	zone        *time.Location
	granularity length
}

// firstMonday is 1970-01-05 in Unix milliseconds.
const firstMonday = 4 * 24 * 60 * 60 * 1000

// floorWall returns the latest multiple of the granularity that is not after a wall clock time. Both are in milliseconds.
func (c calendar) floorWall(wall int64) int64 {
	g := c.granularity
	switch {
	case g.months > 0:
		year, month, _ := time.UnixMilli(wall).UTC().Date()
		months := floor(12*int64(year)+int64(month-time.January), int64(g.months))
		return time.Date(0, time.January+time.Month(months), 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	case g.duration%week == 0:
		return floor(wall-firstMonday, g.duration.Milliseconds()) + firstMonday
	}
	return floor(wall, g.duration.Milliseconds())
}

// floor returns the latest edge that is not after t.
//
// If the clock skips a multiple, the edge is at the moment of the change. If the clock shows a multiple twice, the
// second time is an edge only if a whole window fits into the repeated time. A day therefore never ends twice, whereas
// a repeated hour is a window of its own. time.Date cannot be used, because it leaves both cases unspecified.
func (c calendar) floor(t int64) int64 {
	for {
		offset := c.offsetAt(t)
		edge := c.floorWall(t+offset) - offset
		since, _ := time.UnixMilli(t).In(c.zone).ZoneBounds()
		if since.IsZero() {
			return edge
		}

		change := since.UnixMilli()
		shift := offset - c.offsetAt(change-1) // positive if the clock was set forward
		isNewTime := edge >= change-shift      // The clock had not reached the multiple before the change.
		switch {
		case isNewTime:
			return max(edge, change)
		case edge >= change && c.granularity.duration.Milliseconds() <= -shift:
			return edge
		}
		t = change - 1
	}
}

// offsetAt returns the milliseconds by which the zone is ahead of UTC.
func (c calendar) offsetAt(t int64) int64 {
	_, seconds := time.UnixMilli(t).In(c.zone).Zone()
	return int64(seconds) * 1000
}

func floor(t, g int64) int64 {
	if r := t % g; r < 0 {
		return t - r - g
	}
	return t - t%g
}

// loadZone returns the time zone with an IANA name. The zone of the server is rejected, because it can differ between nodes.
func loadZone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" || name == "localtime" {
		return nil, fmt.Errorf("%.64q is not an IANA time zone name such as Europe/Berlin or UTC", name)
	}
	return zone, nil
}
