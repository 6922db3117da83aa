package shard

import (
	"cmp"
	"iter"
	"math"
	"slices"
)

// tailWindow is the width of the windows of Tail.NextSorted, in milliseconds.
const tailWindow = 15 * 60 * 1000

// TailWindowStart returns the first timestamp of the 15-minute window of Tail.NextSorted that contains t.
func TailWindowStart(t int64) int64 { return t - (t%tailWindow+tailWindow)%tailWindow }

// tailPosition locates a record in the buffer of a Tail.
type tailPosition struct {
	t      int64 // for an exemplar, that of the preceding sample, with which it must stay
	no     uint32
	offset uint32
}

// inLogOrder yields the records of a buffer in the order of Tail.Next.
func inLogOrder(buffer []byte) iter.Seq[[]byte] { return slices.Values([][]byte{buffer}) }

// inTimeOrder yields the records of a buffer in the order of Tail.NextSorted. Each part is valid until the next one.
func inTimeOrder(buffer []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if !needsSorting(buffer) {
			yield(buffer)
			return
		}
		positions := sortedPositions(buffer)
		var part []byte
		for i, p := range positions {
			r := newReader(buffer[p.offset:])
			r.tailRecord()
			part = append(part, buffer[p.offset:len(buffer)-len(r.B)]...)
			continues := i+1 < len(positions) && TailWindowStart(positions[i+1].t) == TailWindowStart(p.t)
			if continues && (i+1)%tailBatch != 0 {
				continue
			}
			if !yield(part) {
				return
			}
			part = part[:0]
		}
	}
}

// needsSorting reports whether the samples of a buffer span more than a window, or those of a series are out of order.
func needsSorting(buffer []byte) bool {
	minT := int64(math.MaxInt64)
	maxT := int64(math.MinInt64)
	latest := map[uint32]int64{}
	for r := newReader(buffer); len(r.B) > 0; {
		x := r.tailRecord()
		if x.kind == tailExemplar {
			continue
		}
		minT = min(minT, x.t)
		maxT = max(maxT, x.t)
		if maxT-minT > tailWindow {
			return true
		}
		if x.t < maxT {
			if previous, ok := latest[x.no]; ok && x.t < previous {
				return true
			}
		}
		latest[x.no] = x.t
	}
	return false
}

// sortedPositions sorts by window, series and time. Of two samples with the same timestamp, the later write stays last.
func sortedPositions(buffer []byte) (positions []tailPosition) {
	var t int64
	for r := newReader(buffer); len(r.B) > 0; {
		offset := len(buffer) - len(r.B)
		x := r.tailRecord()
		if x.kind != tailExemplar || offset == 0 {
			t = x.t
		}
		positions = append(positions, tailPosition{t: t, no: x.no, offset: uint32(offset)})
	}
	slices.SortFunc(positions, func(a, b tailPosition) int {
		if c := cmp.Compare(TailWindowStart(a.t), TailWindowStart(b.t)); c != 0 {
			return c
		}
		return cmp.Or(cmp.Compare(a.no, b.no), cmp.Compare(a.t, b.t), cmp.Compare(a.offset, b.offset))
	})
	return positions
}
