package migrate

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// lastBits is how far sums may differ by the order in which series were added up.
const lastBits = 1e-12

// Kinds of differences.
const (
	kindMissing = "missing" // the other server alone has the series
	kindMore    = "more"    // this server alone has it
	kindValue   = "value"   // some points differ
	kindError   = "error"   // one of them refuses
	kindInput   = "input"   // the results are equal, but this server lacks series that the expression reads
)

// difference is one series that differs, or an error. Got is what this server says, and Want what the
// other does, at the first time that differs; empty: nothing.
type difference struct {
	Kind   string `json:"kind"`
	Series string `json:"series,omitempty"`
	Time   string `json:"time,omitempty"`
	Got    string `json:"got,omitempty"`
	Want   string `json:"want,omitempty"`
	Points int    `json:"points,omitempty"` // that differ
	Of     int    `json:"of,omitempty"`
	// Selector is set for kindInput. Points and Of then count series, and Series is the first missing one.
	Selector string `json:"selector,omitempty"`
}

// compareSeries returns the differences, sorted by series.
func compareSeries(got, want []client.Series, ignore []string, tolerance float64) (diffs []difference) {
	a, b := byName(got, ignore), byName(want, ignore)
	names := map[string]bool{}
	for _, m := range []map[string]map[string]string{a, b} {
		for name := range m {
			names[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		d := difference{Kind: kindValue, Series: name}
		if a[name] == nil {
			d.Kind = kindMissing
		} else if b[name] == nil {
			d.Kind = kindMore
		}
		times := maps.Clone(a[name])
		if times == nil {
			times = map[string]string{}
		}
		maps.Copy(times, b[name])
		d.Of = len(times)
		for _, t := range slices.Sorted(maps.Keys(times)) {
			x, y := a[name][t], b[name][t]
			if sameValue(x, y, tolerance) {
				continue
			}
			d.Points++
			if d.Points == 1 {
				d.Time = t
				d.Got, d.Want = x, y
			}
		}
		if d.Points > 0 {
			diffs = append(diffs, d)
		}
	}
	return diffs
}

// byName returns values by the series' name and by time. Series that differ only in ignored labels
// are numbered.
func byName(list []client.Series, ignore []string) map[string]map[string]string {
	out := map[string]map[string]string{}
	for i := range list {
		s := &list[i]
		for _, l := range ignore {
			delete(s.Metric, l)
		}
		name := client.SeriesName(s.Metric)
		for n := 2; out[name] != nil; n++ {
			name = fmt.Sprintf("%s #%d", client.SeriesName(s.Metric), n)
		}
		out[name] = map[string]string{}
		for _, v := range s.Samples() {
			out[name][v.Time] = v.Value
		}
	}
	return out
}

// sameValue compares two values as the API writes them: numbers, or histograms in JSON.
func sameValue(a, b string, tolerance float64) bool {
	if a == b {
		return true
	}
	x, err1 := strconv.ParseFloat(a, 64)
	y, err2 := strconv.ParseFloat(b, 64)
	if err1 == nil && err2 == nil {
		return x == y || !math.IsInf(x-y, 0) && math.Abs(x-y) <= tolerance*max(math.Abs(x), math.Abs(y))
	}
	var h, k any
	return json.Unmarshal([]byte(a), &h) == nil && json.Unmarshal([]byte(b), &k) == nil && sameJSON(h, k, tolerance)
}

// sameJSON compares histograms, whose numbers are strings.
func sameJSON(a, b any, tolerance float64) bool {
	switch x := a.(type) {
	case map[string]any:
		y, ok := b.(map[string]any)
		return ok && maps.EqualFunc(x, y, func(v, w any) bool { return sameJSON(v, w, tolerance) })
	case []any:
		y, ok := b.([]any)
		return ok && slices.EqualFunc(x, y, func(v, w any) bool { return sameJSON(v, w, tolerance) })
	case string:
		y, ok := b.(string)
		return ok && sameValue(x, y, tolerance)
	}
	return reflect.DeepEqual(a, b)
}

// writeCompared writes what differs for people.
func writeCompared(w io.Writer, c *compared) error {
	for _, q := range slices.Concat(c.Differ, c.Rejected) {
		fmt.Fprintf(w, "%s\n  %s\n", q.Where, strings.ReplaceAll(q.Query, "\n", "\n  "))
		for _, d := range q.Differences {
			switch d.Kind {
			case kindError:
				fmt.Fprintf(w, "    error    this server:  %s\n             other server: %s\n", d.Got, d.Want)
			case kindInput:
				fmt.Fprintf(w, "    input    %s: %d of %d series only on the other server; first: %s\n", d.Selector, d.Points, d.Of, d.Series)
			case kindMissing:
				fmt.Fprintf(w, "    missing  %s: %d points only on the other server; first: %s at %s\n", d.Series, d.Points, d.Want, d.Time)
			case kindMore:
				fmt.Fprintf(w, "    extra    %s: %d points only on this server; first: %s at %s\n", d.Series, d.Points, d.Got, d.Time)
			default:
				fmt.Fprintf(w, "    value    %s: %d of %d points differ; first at %s: %s on this server, %s on the other\n", d.Series, d.Points, d.Of, d.Time, orNone(d.Got), orNone(d.Want))
			}
		}
	}
	_, err := fmt.Fprintf(w, "%d expressions: %d match, %d differ; %d have no data on either server, %d were rejected by both\n",
		c.Queries, c.Queries-len(c.Differ)-c.Empty-c.Failed, len(c.Differ), c.Empty, c.Failed)
	return err
}

func orNone(value string) string {
	if value == "" {
		return "no value"
	}
	return value
}
