package chunk

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

// idHistograms is the columnar encoding of blobs that are native histograms.
const idHistograms byte = 2

// Flags in the first byte of a histogram blob.
const (
	BlobFloat  = 1 // counts are floats
	BlobCustom = 2 // custom bucket bounds follow the buckets
)

const (
	// maxCells limits the memory and time that one columnar chunk can require: see cellsOf.
	maxCells = 1 << 19
	// A run ends before its union layout has more than maxSparsity cells per byte of its blobs, apart
	// from the first freeCells. The work of the encoder is therefore linear in the size of its input.
	maxSparsity = 4
	freeCells   = 4096
	// minRun is the minimum number of samples for which columns are smaller than blobs.
	minRun = 3
	// exactBits is the size of the integers that a float64 represents exactly.
	exactBits = 53
)

// cellsOf returns the cost of n samples with a layout. extra is the number of bytes that each
// sample's blob has for spans and custom bounds.
func cellsOf(n, width, extra int) int { return n * (FirstBucketColumn + width + extra) }

// Effort trades the speed of encoding histograms for their size.
type Effort uint8

const (
	Fastest  Effort = iota // packs each column at one width
	Balanced               // chooses the smallest integer column
	Smallest               // also tries entropy coding, which is slower to decode
)

// histEncoder holds the buffers of Encoder.Histograms.
type histEncoder struct {
	run          Histograms
	rows         []blobRow
	size         int // of the blobs of rows
	own, grown   layout
	columns      []int32
	decreased    []bool
	steps, hints []int64
	floats       []float64
	buf, spans   []byte
	entropy      entropyEncoder
}

// blobRow is a histogram blob of which the fields up to the spans have been read.
type blobRow struct {
	zero, count int64
	spans       []byte
	buckets     []byte // up to the custom bounds
	newSpans    bool   // they differ from those of the previous row
}

// Histograms appends a chunk with the first n of the samples, which must be histogram blobs, and
// returns n. The rules for the arguments are those of Blobs, and Decoder.Blobs returns the same bytes.
//
// The chunk is columnar if it starts with a run of valid histograms of one type, schema, zero
// threshold and set of custom bounds. Otherwise, it has plain blobs up to the next such run.
// Stale markers are always plain, and so is a run that columns would enlarge.
func (e *Encoder) Histograms(dst []byte, ts, st []int64, blobs [][]byte, effort Effort) (_ []byte, n int) {
	checkLengths(len(ts), len(blobs), len(st))
	if e.hist == nil {
		e.hist = &histEncoder{}
	}
	plain := 0
	for plain < len(blobs) {
		if n = e.hist.findRun(blobs[plain:]); n >= minRun && e.hist.fill(ts[plain:plain+n]) {
			break
		}
		plain += max(n, 1)
	}
	if plain > 0 {
		return e.Blobs(dst, ts[:plain], st[:min(plain, len(st))], blobs[:plain]), plain
	}
	at, st := len(dst), st[:min(n, len(st))]
	dst = e.appendHistograms(e.appendTimes(dst, ts[:n], st), effort)
	if len(dst)-at > e.hist.size+n { // a few wide samples among narrow ones, for example
		return e.Blobs(dst[:at], ts[:n], st, blobs[:n]), n
	}
	if invariants {
		e.verifyBlobs(dst[at:], ts[:n], st, blobs[:n])
	}
	return dst, n
}

// findRun returns the number of leading blobs that fit into one columnar chunk. It reads their
// fields up to the spans, and computes the union layout.
func (x *histEncoder) findRun(blobs [][]byte) int {
	h := &x.run
	x.rows, x.hints, h.Sum, x.size = x.rows[:0], x.hints[:0], h.Sum[:0], 0
	if h.union.reset(); !x.readHeader(blobs[0]) {
		return 0
	}
	var spans []byte
	width, extra := 0, 0
	for i, b := range blobs {
		if len(b) < 2+len(h.scale)+len(h.bounds) || b[0] != h.flags || !bytes.HasPrefix(b[2:], h.scale) || !bytes.HasSuffix(b, h.bounds) {
			break
		}
		r := blobReader{b: b[:len(b)-len(h.bounds)], at: 2 + len(h.scale)}
		sum := math.Float64frombits(r.fixed64())
		if value.IsStaleNaN(sum) {
			break
		}
		row := blobRow{zero: r.count(h.Float), count: r.count(h.Float)}
		rest := r.b[r.at:]
		if row.newSpans = i == 0 || !bytes.HasPrefix(rest, spans); row.newSpans {
			if spans = rest[:x.own.parse(rest)]; len(spans) == 0 {
				break
			}
			x.grown.setUnion(&h.union, &x.own)
			width, extra = x.grown.width(), max(extra, len(spans)+len(h.bounds))
		}
		if r.bad || cellsOf(i+1, width, extra) > min(maxCells, freeCells+maxSparsity*(x.size+len(b))) {
			break
		}
		if row.newSpans {
			h.union, x.grown = x.grown, h.union
		}
		row.spans, row.buckets, x.size = spans, rest[len(spans):], x.size+len(b)
		x.rows, x.hints, h.Sum = append(x.rows, row), append(x.hints, int64(b[1])), append(h.Sum, sum)
	}
	return len(x.rows)
}

// readHeader reads the fields of a blob that all samples of its run share.
func (x *histEncoder) readHeader(b []byte) bool {
	h, r := &x.run, blobReader{b: b}
	if r.take(2) == nil || !h.readScale(&r, b[0]) {
		return false
	}
	if h.bounds = nil; h.flags&BlobCustom == 0 {
		return true
	}
	r.fixed64()
	r.count(h.Float)
	r.count(h.Float)
	r.take(uint64(x.own.parse(b[r.at:])))
	for range 2 {
		for n := r.uvarint(); n > 0 && !r.bad; n-- {
			r.count(h.Float)
		}
	}
	from := r.at
	h.readBounds(&r)
	return !r.bad && from+len(h.bounds) == len(b)
}

// fill reads the counts of the run into columns. It reports false if a sample is invalid, or has a
// count that a float64 cannot represent.
func (x *histEncoder) fill(ts []int64) bool {
	h, n := &x.run, len(ts)
	h.T, h.Columns = append(h.T[:0], ts...), FirstBucketColumn+h.union.width()
	h.cells = resize(h.cells, h.Columns*n)
	clear(h.cells)
	var all, zeros int64
	positive := 0
	for i := range x.rows {
		row := &x.rows[i]
		if row.newSpans {
			x.own.parse(row.spans)
			x.columns, _ = x.own.columnsIn(x.columns[:0], &h.union)
			positive = x.own.buckets(0)
		}
		h.cells[CountColumn*n+i], h.cells[ZeroCountColumn*n+i] = row.count, row.zero
		r := blobReader{b: row.buckets}
		all |= readBuckets(&r, h.cells[i:], n, x.columns[:positive], h.Float)
		all |= readBuckets(&r, h.cells[i:], n, x.columns[positive:], h.Float)
		if all, zeros = all|row.count|row.zero, zeros|row.zero; r.bad || r.at != len(r.b) {
			return false
		}
	}
	if histogram.IsCustomBucketsSchema(h.Schema) && (zeros != 0 || len(h.union[1]) > 0) {
		return false
	}
	return h.Float || uint64(all)>>exactBits == 0
}

// readBuckets stores the buckets of one side in a row of cells, and returns their bitwise OR.
func readBuckets(r *blobReader, row []int64, stride int, columns []int32, float bool) (all int64) {
	if r.uvarint() != uint64(len(columns)) {
		r.bad = true
		return 0
	}
	if float {
		for _, c := range columns {
			row[int(c)*stride] = int64(r.fixed64())
		}
		return 0
	}
	b, at, v := r.b, r.at, int64(0)
	for _, c := range columns {
		// Deltas of one and of two bytes alternate unpredictably, so they are read without a branch.
		if at+1 < len(b) {
			lo, hi := uint64(b[at]), uint64(b[at+1])
			long := lo >> 7
			if (hi-1)&-long < 0x7f {
				v += unzigzag(lo&0x7f | hi<<7&-long)
				row[int(c)*stride], all, at = v, all|v, at+1+int(long)
				continue
			}
		}
		r.at = at
		v += unzigzag(r.uvarint())
		row[int(c)*stride], all, at = v, all|v, r.at
	}
	r.at = at
	return all
}

// findDecreases lists the samples in which any count is lower than in the previous sample, or NaN.
func (x *histEncoder) findDecreases() {
	h := &x.run
	x.decreased = resize(x.decreased, len(h.T))
	clear(x.decreased)
	for c := range h.Columns {
		column := h.Column(c)
		if !h.Float && slices.IsSorted(column) {
			continue
		}
		for i := 1; i < len(column); i++ {
			if !(h.Value(column[i]) >= h.Value(column[i-1])) {
				x.decreased[i] = true
			}
		}
	}
	h.Decreases = h.Decreases[:0]
	for i, d := range x.decreased {
		if d {
			h.Decreases = append(h.Decreases, uint16(i))
		}
	}
}

func (e *Encoder) appendHistograms(dst []byte, effort Effort) []byte {
	x, h := e.hist, &e.hist.run
	dst = append(append(append(dst, idHistograms, h.flags), h.scale...), h.bounds...)
	dst = e.Ints(h.union.append(dst), x.hints)
	x.findDecreases()
	if dst = binary.AppendUvarint(dst, uint64(len(h.Decreases))); len(h.Decreases) > 0 {
		e.tmp = resize(e.tmp, len(h.Decreases))
		dst = appendPositions(dst, h.Decreases, len(h.T), e.tmp)
	}
	for c := 0; c < h.Columns && !h.Float; c++ {
		column := h.Column(c)
		dst = appendZigzag(binary.AppendUvarint(dst, uint64(column[0])), column[len(column)-1]-column[0])
	}
	dst = e.appendSizedValues(dst, h.Sum)
	for c := range h.Columns {
		column := h.Column(c)
		switch {
		case h.Float:
			x.floats = resize(x.floats, len(column))
			for i, v := range column {
				x.floats[i] = h.Value(v)
			}
			dst = e.appendSizedValues(dst, x.floats)
		case len(h.Decreases) > 0 || column[0] != column[len(column)-1]:
			dst = e.appendSteps(dst, column, effort)
		}
	}
	return x.appendSpanChanges(dst)
}

func (e *Encoder) appendSizedValues(dst []byte, vs []float64) []byte {
	e.hist.buf = e.appendValues(e.hist.buf[:0], vs)
	return append(binary.AppendUvarint(dst, uint64(len(e.hist.buf))), e.hist.buf...)
}

// appendSteps appends the increases of an integer column. After a decrease in any column, counts
// start from zero, which suits both counter resets and gauges.
func (e *Encoder) appendSteps(dst []byte, column []int64, effort Effort) []byte {
	x := e.hist
	x.steps = resize(x.steps, len(column)-1)
	steps := x.steps
	least, most, previous := int64(math.MaxInt64), int64(0), column[0]
	for i, v := range column[1:][:len(steps)] {
		steps[i], least, most, previous = v-previous, min(least, v-previous), max(most, v-previous), v
	}
	if len(x.run.Decreases) > 0 {
		for _, i := range x.run.Decreases {
			steps[i-1] = column[i]
		}
		least, most = slices.Min(steps), slices.Max(steps)
	}
	if effort == Fastest {
		return e.appendFrame(dst, steps, least, most)
	}
	plan := e.planInts(steps, otherColumn, 0)
	if effort == Smallest {
		if coded := x.entropy.append(dst, steps, least, most); len(coded)-len(dst) < plan.size {
			return coded
		}
	}
	return e.appendInts(dst, plan, 0)
}

// appendFrame appends an integer column with the frame transform and one layer. Small values, which
// are the rule, are packed eight at a time.
func (e *Encoder) appendFrame(dst []byte, xs []int64, least, most int64) []byte {
	width := bitLen(uint64(most - least))
	dst = append(appendZigzag(append(dst, idFrame), least), byte(width))
	for w := width & 15; width <= 8 && len(xs) >= 8; xs = xs[8:] {
		pair := func(a, b int64) int64 { return (a - least) | (b-least)<<w }
		word := pair(xs[0], xs[1]) | pair(xs[2], xs[3])<<(2*w) | (pair(xs[4], xs[5])|pair(xs[6], xs[7])<<(2*w))<<(4*w)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(word))[:len(dst)+int(width)]
	}
	e.tmp = resize(e.tmp, len(xs))
	for i, x := range xs {
		e.tmp[i] = uint64(x - least)
	}
	return appendPacked(dst, e.tmp, width)
}

// appendSpanChanges appends the spans of each sample in which they change.
func (x *histEncoder) appendSpanChanges(dst []byte) []byte {
	h, last := &x.run, 0
	for i := range x.rows {
		row := &x.rows[i]
		is := func(l *layout) bool {
			x.spans = l.append(x.spans[:0])
			return bytes.Equal(x.spans, row.spans)
		}
		if !row.newSpans || i == 0 && is(&h.union) {
			continue
		}
		modes := [...]int{spansBridged, spansCompact}
		k := slices.IndexFunc(modes[:], func(mode int) bool { x.own.setPopulated(h, i, mode); return is(&x.own) })
		if distance := uint64(i-last) << spansModeBits; k >= 0 {
			dst = binary.AppendUvarint(dst, distance|uint64(modes[k]))
		} else {
			dst = append(binary.AppendUvarint(dst, distance|spansVerbatim), row.spans...)
		}
		last = i
	}
	return dst
}
