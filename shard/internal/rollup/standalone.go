package rollup

import "encoding/binary"

// Version 1 of a table is in the rollup files of feature levels below 12. It has the same columns as version 2 in a
// different order, includes its times, and has no raw buckets.

// openStandalone reads the rest of a table of version 1.
func (t *Table) openStandalone(r *columns) {
	t.exponent = int(int8(r.Byte()))
	t.openShape(r)
	if r.Bad {
		return
	}
	t.firstRow = 0
	t.Rows = t.timeRows

	for i := range t.counts {
		t.counts[i].open(&r.Reader)
	}
	for i := range t.sums {
		t.sums[i].open(&r.Reader)
	}
	for i := range t.roles {
		t.roles[i].scaled.open(&r.Reader)
		t.roles[i].values.open(&r.Reader)
		t.times[i].open(&r.Reader)
	}
}

// AddStandalone is Add for EncodeStandalone. It adds nothing if the samples have a NaN or -0, or are too frequent for the
// depth. A chunk with counter resets is added, but cannot serve rates.
func (w *TableWriter) AddStandalone(t []int64, v []float64) {
	w.buckets = splitBuckets(w.buckets[:0], t, v, w.Grid)
	for _, b := range w.buckets {
		if b.needsRaw(w.depth) || isSpecial(b.v[0]) {
			return
		}
	}
	w.addRows(v)
}

// EncodeStandalone appends the table, which must not be empty, in version 1.
func (w *TableWriter) EncodeStandalone(dst []byte) []byte {
	w.scale()
	dst = append(dst, standaloneTable, byte(w.scaled.Exponent), byte(w.depth))
	dst = binary.AppendUvarint(dst, uint64(w.Grid))
	dst = binary.AppendUvarint(dst, uint64(w.Rows()))

	for _, column := range w.ints {
		dst = w.appendColumn(dst, column)
	}
	for role := range w.roles() {
		dst = w.appendValues(dst, role)
		dst = w.appendTimes(dst, role)
	}
	return dst
}
