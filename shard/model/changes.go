package model

// ChangesRequest specifies which changes to report.
type ChangesRequest struct {
	Since  Revision  // nil: report everything as changed
	Within TimeRange // changes to samples outside this range may be omitted
	Label  string    // see Changes.Labelled; "": none
}

// Changes describes the changes to a Reader's data.
type Changes struct {
	Revision Revision
	// Times are the time ranges in which samples were added, changed or deleted.
	Times []TimeRange
	// Labelled is false if no series with samples in the requested range has the requested label.
	Labelled bool
}

// Revision identifies a state of a Reader's data. Its layout is private to the Reader, and it is valid
// only for the Reader and process that returned it.
type Revision []uint64

// Since reports whether r is equal to or later than x in all shards. Revisions of different lengths are
// unrelated, because the number of shards has changed.
func (r Revision) Since(x Revision) bool {
	if len(x) > 0 && len(r) != len(x) {
		return false
	}
	for i := range x {
		if r[i] < x[i] {
			return false
		}
	}
	return true
}

// TimeRange is a range of time, both ends inclusive, in milliseconds.
type TimeRange struct{ MinT, MaxT int64 }
