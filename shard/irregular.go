package shard

import (
	"math"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Only the head sees the writes of all nodes to a series, so it reports those that do not continue the previous sample.
// The report is a hint for ingestion, which looks for series with several senders. It depends on the samples that a
// replica has in memory, so it must never affect what Apply stores.

// Irregularity describes how the samples of a write fail to continue a series.
type Irregularity uint8

// The numbers are part of the cluster protocol.
const (
	// NotIncreasing means that a sample is lower than the previous one, or is not newer.
	NotIncreasing Irregularity = 1 << iota
	// StartChanged means that a sample has another start timestamp than the previous one.
	StartChanged
)

// Irregular is a series of a write operation, by its position, whose samples do not continue the stored ones.
type Irregular struct {
	Series int
	How    Irregularity
}

// lastDetails has what a series knows about its last in-order float, besides the timestamp and the value. If it is
// not 0, then lastV is not all there is at lastT. The lowest bit is set if the sample may have been replaced or removed.
// The other bits are the result of startTag.
type lastDetails uint8

const lastHidden lastDetails = 1

// hideLast records that the sample at lastT may have been replaced or removed.
func (s *series) hideLast() { s.last |= lastHidden }

// startTag returns a hash of a start timestamp, because a series has no space for all of it. It is 0 only if st is.
func startTag(st int64) lastDetails {
	if st == 0 {
		return 0
	}
	const fibonacci, tags = 0x9e3779b97f4a7c15, 127
	hash := uint64(st) * fibonacci >> 32
	return lastDetails(1+hash%tags) << 1
}

// floatIrregularity compares a float with the last one of the series.
func (s *series) floatIrregularity(t int64, v float64, st int64) (how Irregularity) {
	if t <= s.lastT || v < s.lastV {
		how = NotIncreasing
	}
	if st == 0 {
		return how
	}

	if temporality.IsDelta(st) { // Deltas have no order, and those of several senders add up.
		return 0
	}
	if last := s.last &^ lastHidden; last != 0 && last != startTag(st) {
		how |= StartChanged
	}
	return how
}

// histogramIrregularity compares a native histogram with the last one of the series. It uses the sum as the value,
// because that requires no decoding.
func (s *series) histogramIrregularity(b blob) (how Irregularity) {
	active := s.active()
	if !active.hasHistograms() || temporality.IsDelta(b.st) {
		return 0
	}

	previous := active.more.inOrder
	if b.t <= active.more.histMaxT || math.Float64frombits(sumBits(b.data)) < math.Float64frombits(previous.lastSum) {
		how = NotIncreasing
	}
	if b.st != 0 && previous.last.st != 0 && b.st != previous.last.st {
		how |= StartChanged
	}
	return how
}

// reportIrregular adds the irregular series of a result to res. It omits the decreases of gauges, which are normal.
func (o *Op) reportIrregular(r *Result, res *model.AppendResult) {
	for _, x := range r.Irregular {
		if x.Series >= len(o.items) { // The result can be from another node.
			return
		}

		key := o.items[x.Series].Key
		if x.How&StartChanged != 0 || o.counts[x.Series].Histograms > 0 || model.HasCounterName(key) {
			res.Irregular = append(res.Irregular, key)
		}
	}
}
