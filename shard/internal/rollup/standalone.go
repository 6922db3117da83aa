package rollup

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
