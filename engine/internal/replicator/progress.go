package replicator

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// The backup of a new shard continues that of its parent, so it needs no state of its own and is restorable
// from the start. See Splits in ../bucket/FORMAT.md.

// metaStream is the number of the metadata's stream. Those of the shards have the shards' numbers.
const metaStream = -1

// shards returns the number of shards in the record, which may be higher or lower than this node's.
func (s *objectState) shards() int { return len(s.Streams) - 1 }

// stream returns the progress of a stream. That of a shard that the record lacks is empty, and changes to it
// are lost; see grow.
func (s *objectState) stream(i int) *streamProgress {
	switch {
	case i == metaStream:
		return &s.Streams[s.shards()]
	case i >= s.shards():
		return &streamProgress{}
	}
	return &s.Streams[i]
}

// grow adds empty streams until there are at least count shards. It invalidates the results of stream.
func (s *objectState) grow(count int) {
	if n := s.shards(); count > n {
		s.Streams = slices.Insert(s.Streams, n, make([]streamProgress, count-n)...)
	}
}

// covering returns the stream whose backup covers the series of shard i. That is an ancestor's while the
// split that creates the shard has not been shipped, and the shard's own log must wait until then.
func (s *objectState) covering(l model.Layout, i int) int {
	if i < l.Base || s.stream(i).Shipper != "" {
		return i
	}
	ancestor := s.covering(l, l.Parent(i))
	if p := s.stream(ancestor); p.Shipper != "" && (ancestor != l.Parent(i) || p.LastSplit <= i) {
		return ancestor
	}
	return i
}

// passSplits records that the stream of shard i has shipped or skipped its splits, up to the one that results
// in count shards. A child continues the parent's chain, or starts after the same gap.
func (s *objectState) passSplits(l model.Layout, i, count int, shipped bool) {
	s.grow(count)
	p := s.stream(i)
	for child := max(p.LastSplit, l.Base); child < count; child++ {
		switch c := s.stream(child); {
		case l.Parent(child) != i || c.Shipper != "":
		case shipped:
			*c = *p
			c.Limit, c.LastSplit = c.Shipped, child+1
		case p.State != nil: // The chain is incomplete until begin sets its start.
			*c = streamProgress{Start: math.MaxUint64, Broken: p.Broken, Uploader: p.Uploader, State: p.State}
		}
	}
	p.LastSplit = max(p.LastSplit, count)
}

// streamProgress describes the backup of one shard. The metadata has only Shipper, Shipped, Time and Base, and
// uses the revision of the records as its index. Times are Unix milliseconds.
type streamProgress struct {
	Shipper string `json:"shipper,omitempty"` // the node that uploads the log; "" before the first attempt
	Start   uint64 `json:"start,omitempty"`   // the bucket has all entries above Start, up to Shipped
	Shipped uint64 `json:"shipped,omitempty"`
	Time    int64  `json:"time,omitempty"`  // no entry above Shipped was acknowledged before it
	Limit   uint64 `json:"limit,omitempty"` // the bucket has no entry or state above it
	// LastSplit is that of the shard's partition at Shipped; see model.Layout.LastSplit.
	LastSplit int `json:"lastSplit,omitempty"`
	// The counters of objectState that the last section of this shard follows.
	segmentCounts
	// Broken is the recovery point while the chain is incomplete, or 0 if there has never been one.
	Broken int64 `json:"broken,omitempty"`

	Uploader string          `json:"uploader,omitempty"` // the node that uploads states
	State    *publishedState `json:"state,omitempty"`    // the last one, or the parent's last before the split

	Base *metaBase `json:"base,omitempty"` // nil if the next Meta must be full
}

type publishedState struct {
	Index  uint64 `json:"index"`
	Time   int64  `json:"time"`
	Blocks string `json:"blocks"` // see blocksDigest
}

// complete reports whether the shard can be restored up to Shipped.
func (p *streamProgress) complete() bool { return p.State != nil && p.State.Index >= p.Start }
