package rollup

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
)

// preferredRows is the number of rows after which a writer starts a new table. A reader decodes whole columns of a time
// table, even for a short-lived series that has only a few of its rows.
const preferredRows = 240

// TableWriter builds and encodes a Table and its time table. Set Grid, and call Reset before each table.
type TableWriter struct {
	Grid int64 // milliseconds

	depth  int
	times  [numRoles][]int64 // by role and row
	values [numRoles][]float64
	ints   [numInts][]int64
	varies bool // some chunk is not constant

	raw        []byte // the encoded raw buckets
	nextRawRow int    // after the last of them

	buckets           []chunkBucket // of the chunk that is being added
	enc               chunk.Encoder
	scaled            chunk.Scaled
	all               []float64
	column, distances []int64
	body              []byte
}

// Rows returns the number of rows.
func (w *TableWriter) Rows() int { return len(w.ints[Count]) }

// Reset starts an empty table with the depth of a Shape or of a time table.
func (w *TableWriter) Reset(depth int) {
	for role := range w.roles() {
		w.times[role] = w.times[role][:0]
		w.values[role] = w.values[role][:0]
	}
	for i := range w.ints {
		w.ints[i] = w.ints[i][:0]
	}
	w.depth = depth
	w.varies = false
	w.raw = w.raw[:0]
	w.nextRawRow = 0
}

// Depth returns the argument of Reset.
func (w *TableWriter) Depth() int { return w.depth }

func (w *TableWriter) roles() Role { return Last + Role(w.depth) }

// Shape is what a Table needs in order to hold some samples.
type Shape struct{ Rows, Depth int }

// ShapeOf returns the shape of sorted timestamps. The result is false if a Table cannot hold them.
func ShapeOf(t []int64, grid int64) (s Shape, ok bool) {
	if t[0] <= -farthest || t[len(t)-1] >= farthest {
		return s, false
	}

	s.Depth = 2
	for ; len(t) > 0; s.Rows++ {
		line := Line(t[0], grid)
		n := upTo(t, line)
		if tail := n - upTo(t[:n], line-Tail); tail <= maxDepth { // Otherwise, the bucket is raw.
			s.Depth = max(s.Depth, tail)
		}
		t = t[n:]
	}
	return s, s.Rows <= maxRows
}

// upTo returns the number of sorted timestamps that are at most t.
func upTo(ts []int64, t int64) int {
	n, _ := slices.BinarySearch(ts, t+1)
	return n
}

// Fits reports whether samples of this shape should be added without starting a new table.
func (w *TableWriter) Fits(s Shape) bool {
	return s.Depth <= w.depth && w.Rows()+s.Rows <= preferredRows
}

// Add appends a row for each bucket of a chunk, which must be later than those added before. The table must be empty or fit
// its shape. If its raw buckets would exceed maxRawBytes, the rows have only times, and the chunk has no rollup.
func (w *TableWriter) Add(t []int64, v []float64, maxRawBytes int) {
	w.buckets = splitBuckets(w.buckets[:0], t, v, w.Grid)
	for i := range w.buckets {
		w.buckets[i].raw = w.buckets[i].needsRaw(w.depth)
	}
	markResets(w.buckets)
	w.encodeRawBuckets(maxRawBytes)

	w.varies = w.varies || !isConstant(v)
	w.addRows(v)
}

// addRows adds w.buckets, whose values are v.
func (w *TableWriter) addRows(v []float64) {
	summed := worthSumming(v, len(w.buckets))
	for i := range w.buckets {
		b := &w.buckets[i]
		recent := upTo(b.t, b.line-Recent)
		w.addTimes(b.t, recent)
		if b.raw {
			w.addValues([]float64{w.filler(v)}, 0, summed)
		} else {
			w.addValues(b.v, recent, summed)
		}
	}
}

// filler returns a value for the row of a raw bucket that costs little space. v are the values of its chunk.
func (w *TableWriter) filler(v []float64) float64 {
	if last := w.values[Last]; len(last) > 0 {
		return last[len(last)-1]
	}
	if i := slices.IndexFunc(v, func(x float64) bool { return !isSpecial(x) }); i >= 0 {
		return v[i]
	}
	return 0
}

// isSummable reports whether a sum of count values like v is exact.
func isSummable(v float64, count int) bool {
	return v == math.Trunc(v) && math.Abs(v)*float64(count) < 1<<52 && !isSpecial(v)
}

// worthSumming reports whether values have exact sums, and are not a steadily increasing counter. It ignores stale markers.
func worthSumming(v []float64, rows int) bool {
	changes := 0
	decreases := false
	for i, x := range v {
		if !isSummable(x, len(v)) && !value.IsStaleNaN(x) {
			return false
		}
		if i > 0 && x != v[i-1] {
			changes++
			decreases = decreases || x < v[i-1]
		}
	}
	return decreases || changes <= rows/2+1
}

// appendSamples appends the element of a bucket that each role from First on has. recent is the index of the first sample
// after L-Recent.
func appendSamples[T any](roles *[numRoles][]T, bucket []T, recent, depth int) {
	last := len(bucket) - 1
	roles[First] = append(roles[First], bucket[0])
	roles[RecentFirst] = append(roles[RecentFirst], bucket[min(recent, last)])
	for k := range depth {
		role := Last + Role(k)
		roles[role] = append(roles[role], bucket[max(last-k, 0)])
	}
}

// addTimes adds the timestamps and counts of a row.
func (w *TableWriter) addTimes(t []int64, recent int) {
	appendSamples(&w.times, t, recent, w.depth)
	w.ints[Count] = append(w.ints[Count], int64(len(t)))
	w.ints[RecentCount] = append(w.ints[RecentCount], int64(len(t)-recent))
}

// addValues adds the values and sums of a row.
func (w *TableWriter) addValues(v []float64, recent int, summed bool) {
	appendSamples(&w.values, v, recent, w.depth)

	var row [numInts]int64
	last := v[len(v)-1]
	least, most := last, last
	excess := 0.0
	scan := func(part []float64, minRole, maxRole Role, sum IntColumn) {
		for _, x := range part {
			excess += x - last
			if x < least {
				least = x
			} else if x > most {
				most = x
			}
		}
		w.values[minRole] = append(w.values[minRole], least)
		w.values[maxRole] = append(w.values[maxRole], most)
		if summed {
			row[HasSum] = 1
			row[sum] = int64(excess)
		}
	}
	scan(v[recent:], RecentMin, RecentMax, RecentExcess)
	scan(v[:recent], Min, Max, Excess)

	for i := HasSum; i < numInts; i++ {
		w.ints[i] = append(w.ints[i], row[i])
	}
}

// EncodeTimes appends the time table of the rows, of which there must be at least one.
func (w *TableWriter) EncodeTimes(dst []byte) []byte {
	dst = append(dst, byte(w.depth))
	dst = binary.AppendUvarint(dst, uint64(w.Grid))
	dst = binary.AppendUvarint(dst, uint64(w.Rows()))

	for _, column := range w.ints[:HasSum] {
		dst = w.appendColumn(dst, column)
	}
	for role := First; role < w.roles(); role++ {
		dst = w.appendTimes(dst, role)
	}
	return dst
}

// EncodeHeader appends the start of the table, whose times are at ref. The result of EncodeValues must follow it.
func (w *TableWriter) EncodeHeader(dst []byte, ref TimesRef) []byte {
	dst = append(dst, sharingTable)
	dst = binary.AppendUvarint(dst, uint64(ref.Group))
	dst = binary.AppendUvarint(dst, uint64(ref.Offset))
	dst = binary.AppendUvarint(dst, uint64(ref.FirstRow))
	return binary.AppendUvarint(dst, uint64(w.Rows()))
}

// EncodeValues appends the rest of the table. That is nothing if the statistics of the chunks have all values.
func (w *TableWriter) EncodeValues(dst []byte) []byte {
	if !w.varies && len(w.raw) == 0 {
		return dst
	}

	w.scale()
	dst = append(dst, byte(w.scaled.Exponent))
	for _, column := range w.ints[HasSum:] {
		dst = w.appendColumn(dst, column)
	}
	for role := range w.roles() {
		dst = w.appendValues(dst, role)
	}
	return append(dst, w.raw...)
}

// scale sets w.scaled to the values of all roles.
func (w *TableWriter) scale() {
	w.all = w.all[:0]
	for _, values := range w.values[:w.roles()] {
		w.all = append(w.all, values...)
	}
	w.enc.Scale(&w.scaled, w.all)
}

// appendValues appends the scaled values and the corrections of a role.
func (w *TableWriter) appendValues(dst []byte, role Role) []byte {
	rows := w.Rows()
	part := func(all []int64, role Role) []int64 { return all[int(role)*rows:][:rows] }

	w.column = append(w.column[:0], part(w.scaled.Ints, role)...)
	if role != Last {
		role.addBase(w.column, part(w.scaled.Ints, role.base()), -1)
	}
	dst = w.appendColumn(dst, w.column)
	return w.appendColumn(dst, part(w.scaled.Corrections, role))
}

// appendTimes appends the timestamps of a role.
func (w *TableWriter) appendTimes(dst []byte, role Role) []byte {
	w.column = w.column[:0]
	for i, t := range w.times[role] {
		if role == Last {
			w.column = append(w.column, t-int64(i)*w.Grid)
		} else {
			w.column = append(w.column, t-Line(t, w.Grid))
		}
	}
	return w.appendColumn(dst, w.column)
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
