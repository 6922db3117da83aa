package model

import "context"

// ChangesReader is a Reader that reports which time ranges have changed, so that a cache can
// determine which of its results are still valid. ChangesOf works with any Reader. To wrap a
// ChangesReader, use Wrap.
type ChangesReader interface {
	Reader
	// Changes returns the changes since a revision that are visible to reads with ctx. It returns
	// nil if they are unknown, for example because a node is unreachable. It is cheap and safe for
	// concurrent use.
	//
	// A read returns data that is at least as recent as its start. A result is therefore valid for
	// a revision obtained before the read, and remains valid until the data that it read changes.
	Changes(ctx context.Context, req *ChangesRequest) *Changes
}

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

// ChangesOf returns the changes of r, or nil if r cannot report them.
func ChangesOf(ctx context.Context, r Reader, req *ChangesRequest) *Changes {
	if c, ok := As[ChangesReader](r); ok {
		return c.Changes(ctx, req)
	}
	return nil
}
