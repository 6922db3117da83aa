package model

// Windows are the time ranges in which a query examines the samples of a series. The first window
// ends at First, and each of the others ends Step later than the previous one. A window starts Width
// before its end, and includes its end but not its start. All times are in milliseconds.
type Windows struct {
	First, Step, Width int64
	Count              int
	Need               Need
	Starts             Starts
	// Counted makes NeedLast include the samples before the last in its count, which is slower.
	Counted bool
}

// Starts specifies which start timestamps ReadWindows must return. Unless it is NoStarts, each entry has the start
// timestamp of the samples that it represents, NeedCounter includes both sides of every change of the start timestamp,
// and no delta is omitted. The start timestamp of a stale marker is unspecified.
type Starts uint8

// The values are sent to other nodes. Version 0.8.0 also sends 1, which is read as CounterStarts.
const (
	NoStarts Starts = 0
	// AllStarts checks the start timestamps of every chunk.
	AllStarts Starts = 2
	// CounterStarts may omit the start timestamp of a counter that has started before the first window. It also
	// assumes that a start timestamp does not return once it has changed, and so checks only a few of the chunks
	// that it does not decode.
	CounterStarts Starts = 3
)

// Need specifies what a query requires of the float samples in each window. [HistogramColumns]
// describes what it means for native histograms.
type Need uint8

// Every need includes the number of samples. All but NeedLast ignore stale markers.
const (
	NeedEnds    Need = iota + 1 // the first and the last sample
	NeedCounter                 // the same, and both sides of every decrease
	NeedLeast                   // NeedMin, and the first and last timestamp; served from raw samples
	NeedMost                    // NeedMax, and the first and last timestamp; served from raw samples
	NeedMin                     // the minimum
	NeedMax                     // the maximum
	NeedLast                    // only the last sample, which may be a stale marker; the count is approximate
	NeedLastTwo                 // the last two samples
	NeedSum                     // the sum, which is computed in advance only if no rounding can occur
	NeedAll                     // every sample
)

// MergeableSeries is a Series of a local shard, which can deduplicate itself with the series of other HA senders
// without decoding the time ranges in which only one sender has samples.
type MergeableSeries interface {
	// ReadMerged is ReadWindows for the samples that package pair selects from senders. These are in
	// the order of the replica label and include the receiver. If the result is not OK, dst is
	// unchanged, and the caller must read and merge the series. The selection must include the whole
	// buckets of the windows, and the samples around them that pair.Margin describes. It counts as a
	// read of every sender, so no other goroutine may read one of them.
	ReadMerged(dst *Columns, w *Windows, senders []Series) (Merged, error)
}

// Merged is the outcome of ReadMerged.
type Merged struct {
	OK                bool
	Dropped, Switches int // as in pair.Outcome, for the samples that were decoded
}
