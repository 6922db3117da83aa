package shard

import (
	"crypto/sha256"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxTimeColumns is the number of timestamp columns that a timeIndex remembers, as many as a block writer does.
	maxTimeColumns = 1 << 19
	// timeColumnBytes is the approximate memory of each, and timeColumnStep the number for which it is reserved at a time.
	timeColumnBytes, timeColumnStep = 112, 1 << 10
)

// timeColumn describes the chunks of a block that have the same timestamps.
type timeColumn struct {
	chunks int             // in the first attempt, so far
	ref    rollup.TimesRef // of their rows
	depth  int             // of the time table; 0 if there is none yet
}

// timeIndex finds the time table that already has the timestamps of a chunk. If its memory is exhausted, further timestamps
// are not shared.
type timeIndex struct {
	memory   *budget.Read
	reserved int // columns
	columns  map[timesDigest]*timeColumn
	counted  bool // timeColumn.chunks is complete
	buf      []byte
}

// timesDigest is a truncated SHA-256 of timestamps.
type timesDigest [16]byte

// digestOf returns the digest of the timestamps of an encoded chunk, combined with another digest.
func (x *timeIndex) digestOf(other timesDigest, data []byte) timesDigest {
	x.buf = append(append(x.buf[:0], other[:]...), data[:chunk.TimestampsLen(data)]...)
	sum := sha256.Sum256(x.buf)
	return timesDigest(sum[:])
}

// find returns the column of an encoded chunk, which the caller may update. Only chunks with the same scope share a column.
func (x *timeIndex) find(scope timesDigest, data []byte) *timeColumn {
	digest := x.digestOf(scope, data)
	if c := x.columns[digest]; c != nil {
		if !x.counted {
			c.chunks++
		}
		return c
	}

	c := &timeColumn{chunks: 1}
	if x.makeRoom() {
		x.columns[digest] = c
	}
	return c
}

// makeRoom reports whether another column fits.
func (x *timeIndex) makeRoom() bool {
	if len(x.columns) < x.reserved {
		return true
	}

	const stepBytes = timeColumnStep * timeColumnBytes
	leavesEnough := x.memory.Remaining()/4 > int64(x.reserved)*timeColumnBytes // for reading the block
	if x.reserved >= maxTimeColumns || !leavesEnough || !x.memory.TryReserve(stepBytes) {
		return false
	}
	x.reserved += timeColumnStep
	return true
}

// startOver forgets the time tables, but not how many chunks can share each.
func (x *timeIndex) startOver() {
	x.counted = true
	for _, c := range x.columns {
		c.depth = 0
	}
}

func (x *timeIndex) release() { x.memory.Release(int64(x.reserved) * timeColumnBytes) }
