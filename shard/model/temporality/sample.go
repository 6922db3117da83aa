package temporality

// Kind is the temporality of a sample. Its values are stored.
type Kind uint8

const (
	// Unrecorded samples have no start timestamp, or were stored below feature level 10.
	Unrecorded Kind = iota
	// Delta samples are the change since their start.
	Delta
	// Cumulative samples are those of counters, gauges and any other type that is not added up.
	Cumulative
	// Unspecified samples have a start timestamp, but their sender has not reported a type.
	Unspecified
)

// startBits is the number of bits of a recorded start timestamp, which is enough until the year 3084.
const startBits = 45

// DownsampledStart is the start timestamp of a native histogram that an import has derived from downsampled data.
// Queries annotate the results of such histograms. PromQL ignores it otherwise, because it is after the sample.
const DownsampledStart = 1<<startBits - 1

// RemoteWriteField is the number of the protobuf field in which Strandline adds a result of Record to a Sample or
// Histogram message of remote write. Other receivers skip it.
const RemoteWriteField = 1001

// String returns the name of a kind in JSON lines.
func (k Kind) String() string {
	return [...]string{"unrecorded", "delta", "cumulative", "unspecified"}[k]
}

// Record returns the value to store as the start timestamp of a sample at t. All times are in milliseconds, and a
// start of 0 is unknown. A delta without a valid start gets t-1. Other samples remain Unrecorded without a start,
// and so do all that start before 1970.
func Record(k Kind, t, start int64) int64 {
	if k == Delta && (start <= 0 || start >= t) {
		start = t - 1
	}
	if start <= 0 || start >= 1<<startBits {
		return start
	}
	return k.Offset() + start
}

// Offset returns the number that Record adds to a start timestamp.
func (k Kind) Offset() int64 { return int64(k) << startBits }

// Of returns the temporality in a stored start timestamp.
func Of(stored int64) Kind {
	if k := uint64(stored) >> startBits; k <= uint64(Unspecified) {
		return Kind(k)
	}
	return Unrecorded
}

// Start returns the time in a stored start timestamp, in Unix milliseconds.
func Start(stored int64) int64 { return stored - Of(stored).Offset() }

// IsDelta reports whether a stored start timestamp is that of a Delta.
func IsDelta(stored int64) bool { return stored>>startBits == int64(Delta) }

// AppendStarts appends the Start of each stored start timestamp. dst may be stored[:0].
func AppendStarts(dst, stored []int64) []int64 {
	for _, st := range stored {
		dst = append(dst, Start(st))
	}
	return dst
}
