package rollup

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
)

// TableWriter builds and encodes a Table. The zero value is ready for use once Grid is set.
type TableWriter struct {
	Grid int64 // milliseconds

	depth  int
	times  [numRoles][]int64 // by role and row
	values [numRoles][]float64
	ints   [numInts][]int64

	enc               chunk.Encoder
	scaled            chunk.Scaled
	all               []float64
	column, distances []int64
	body              []byte
}

// Rows returns the number of rows.
func (w *TableWriter) Rows() int { return len(w.ints[Count]) }

// Reset removes all rows.
func (w *TableWriter) Reset() {
	w.depth = 0
	for role := range w.times {
		w.times[role], w.values[role] = w.times[role][:0], w.values[role][:0]
	}
	for i := range w.ints {
		w.ints[i] = w.ints[i][:0]
	}
}

// Shape is what a Table needs in order to hold some samples.
type Shape struct{ rows, depth int }

// ShapeOf returns the shape of samples in time order. The result is false if a Table cannot hold
// them, or would not be much smaller.
func ShapeOf(t []int64, v []float64, grid int64) (s Shape, ok bool) {
	if t[0] <= -farthest || t[len(t)-1] >= farthest ||
		slices.ContainsFunc(v, func(x float64) bool { return math.IsNaN(x) || math.Float64bits(x) == 1<<63 }) {
		return s, false
	}
	s.depth = 2
	for rest := t; len(rest) > 0; s.rows++ {
		line := Line(rest[0], grid)
		n := upTo(rest, line)
		s.depth, rest = max(s.depth, n-upTo(rest[:n], line-Tail)), rest[n:]
	}
	return s, s.depth <= maxDepth && s.rows <= maxRows && s.rows*(s.depth+2)*3 <= len(t)+24
}

// upTo returns the number of sorted timestamps that are at most t.
func upTo(ts []int64, t int64) int {
	n, _ := slices.BinarySearch(ts, t+1)
	return n
}

// Fits reports whether samples of this shape can be added without starting a new table.
func (w *TableWriter) Fits(s Shape) bool {
	return w.Rows() == 0 || s.depth <= w.depth && w.Rows()+s.rows <= maxRows
}

// Add appends a row for each bucket of the samples, which must be later than those added before, and
// whose shape must fit.
func (w *TableWriter) Add(t []int64, v []float64, s Shape) {
	w.depth = max(w.depth, s.depth)
	summed := worthSumming(v, s.rows)
	for len(t) > 0 {
		line := Line(t[0], w.Grid)
		n := upTo(t, line)
		w.addRow(t[:n], v[:n], upTo(t[:n], line-Recent), summed)
		t, v = t[n:], v[n:]
	}
}

// worthSumming reports whether values have exact sums, and are not a steadily increasing counter.
func worthSumming(v []float64, rows int) bool {
	limit, changes, decreases := 1<<52/float64(len(v)), 0, false
	for i, x := range v {
		if x != math.Trunc(x) || math.Abs(x) >= limit {
			return false
		}
		if i > 0 && x != v[i-1] {
			changes, decreases = changes+1, decreases || x < v[i-1]
		}
	}
	return decreases || changes <= rows/2+1
}

// addRow adds one bucket. recent is the index of its first sample after L-Recent.
func (w *TableWriter) addRow(t []int64, v []float64, recent int, summed bool) {
	last := len(t) - 1
	add := func(role Role, i int) {
		w.times[role], w.values[role] = append(w.times[role], t[i]), append(w.values[role], v[i])
	}
	for k := range w.depth {
		add(Last+Role(k), max(last-k, 0))
	}
	add(First, 0)
	add(RecentFirst, min(recent, last))
	var row [numInts]int64
	row[Count], row[RecentCount] = int64(len(v)), int64(len(v)-recent)
	least, most, excess := v[last], v[last], 0.0
	scan := func(part []float64, minRole, maxRole Role, sum IntColumn) {
		for _, x := range part {
			if excess += x - v[last]; x < least {
				least = x
			} else if x > most {
				most = x
			}
		}
		w.values[minRole], w.values[maxRole] = append(w.values[minRole], least), append(w.values[maxRole], most)
		if summed {
			row[HasSum], row[sum] = 1, int64(excess)
		}
	}
	scan(v[recent:], RecentMin, RecentMax, RecentExcess)
	scan(v[:recent], Min, Max, Excess)
	for i, x := range row {
		w.ints[i] = append(w.ints[i], x)
	}
}

// Encode appends the encoding of the table, which must not be empty.
func (w *TableWriter) Encode(dst []byte) []byte {
	rows, roles := w.Rows(), int(Last)+w.depth
	w.all = w.all[:0]
	for _, values := range w.values[:roles] {
		w.all = append(w.all, values...)
	}
	w.enc.Scale(&w.scaled, w.all)
	dst = append(dst, tableVersion, byte(w.scaled.Exponent), byte(w.depth))
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(w.Grid)), uint64(rows))
	for _, column := range w.ints {
		dst = w.appendColumn(dst, column)
	}
	scaled := func(role Role) []int64 { return w.scaled.Ints[int(role)*rows:][:rows] }
	for role := range Role(roles) {
		w.column = append(w.column[:0], scaled(role)...)
		if role != Last {
			role.addBase(w.column, scaled(role.base()), -1)
		}
		dst = w.appendColumn(dst, w.column)
		dst = w.appendColumn(dst, w.scaled.Corrections[int(role)*rows:][:rows])
		w.column = w.column[:0]
		for i, t := range w.times[role] {
			if role == Last {
				w.column = append(w.column, t-int64(i)*w.Grid)
			} else {
				w.column = append(w.column, t-Line(t, w.Grid))
			}
		}
		dst = w.appendColumn(dst, w.column)
	}
	return dst
}

// appendColumn appends a column in the smaller of its two forms, after its length in bytes. The
// length is 0 if all values are.
func (w *TableWriter) appendColumn(dst []byte, column []int64) []byte {
	if !slices.ContainsFunc(column, func(x int64) bool { return x != 0 }) {
		return append(dst, 0)
	}
	w.body = w.enc.Ints(append(w.body[:0], plain), column)
	// Most times and counts are one value, except for jitter, gaps and partial buckets.
	n, plainLen := len(column), len(w.body)
	some := [...]int64{column[n/6], column[n*2/6], column[n/2], column[n*4/6], column[n*5/6]}
	slices.Sort(some[:])
	if typical := some[2]; plainLen > 8 && (typical == some[1] || typical == some[3]) {
		w.distances = w.distances[:0]
		for _, x := range column {
			w.distances = append(w.distances, (x-typical)<<1^(x-typical)>>63)
		}
		w.body = w.enc.Ints(binary.AppendVarint(append(w.body, centered), typical), w.distances)
	}
	body := w.body[:plainLen]
	if other := w.body[plainLen:]; len(other) > 0 && len(other) < plainLen {
		body = other
	}
	return append(binary.AppendUvarint(dst, uint64(len(body))), body...)
}
