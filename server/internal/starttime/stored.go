package starttime

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/strandline-db/strandline/shard/model/temporality"
)

// FromMilliseconds returns the value to store with a cumulative sample that starts at a Unix time. It returns 0, which means no
// start, for a time that cannot be real, such as Go's zero time.
func FromMilliseconds(start int64) int64 {
	// The high bits of a later time would be read as a temporality.
	if start <= 0 || start >= temporality.DownsampledStart {
		return 0
	}
	return temporality.Cumulative.Offset() + start
}

// FromSeconds is FromMilliseconds for the value of a _created line.
func FromSeconds(start float64) int64 {
	// The conversion of NaN and of very large numbers depends on the CPU.
	if !(start > 0 && start < temporality.DownsampledStart) {
		return 0
	}
	return FromMilliseconds(int64(start * 1000))
}

// FromProtobuf is FromMilliseconds for the field created_timestamp, which may be nil.
func FromProtobuf(start *timestamppb.Timestamp) int64 {
	return FromMilliseconds(start.GetSeconds()*1000 + int64(start.GetNanos())/1e6)
}
