package shard

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// maxPartitions limits the number of shards in a log entry or a manifest.
const maxPartitions = 1 << 16

// Partition is the set of series that belong to a shard after a split. A shard that has never taken part
// in a split has none, and accepts every series. See SPLIT.md.
type Partition struct {
	model.Layout        // directly after the split
	Shard        int    `json:"shard"`
	PairLabel    string `json:"pairLabel,omitempty"` // excluded from the hash
}

// has reports whether the series with a key belongs to the partition. p may be nil.
func (p *Partition) has(key []byte) bool {
	return p == nil || p.ShardOf(p.hash(key)) == p.Shard
}

// hash returns the hash that assigns the series with a key to a shard.
func (p *Partition) hash(key []byte) uint64 {
	hash := model.HashKey(key)
	if p.PairLabel != "" {
		hash = model.PairHash(key, hash, p.PairLabel)
	}
	return hash
}

// LastSplit returns p.Shards, or 0 if p is nil. Compare it with model.Layout.LastSplit.
func (p *Partition) LastSplit() int {
	if p == nil {
		return 0
	}
	return p.Shards
}

// Child returns the shard that the split created.
func (p *Partition) Child() int { return p.Shards - 1 }

func (p *Partition) valid() bool {
	return p == nil || p.Base >= 1 && p.Shards > p.Base && p.Shards <= maxPartitions && (p.Shard == p.Child() || p.Shard == p.Parent(p.Child()))
}

// restrict gives a manifest a partition. The other series remain in its blocks, and a tombstone hides them
// until the blocks are rewritten.
func (m *Manifest) restrict(p *Partition) {
	m.Shard, m.Partition, m.LastDelete = p.Shard, p, m.Applied
	m.Deletes = m.Deletes.join(deletes{{Index: m.Applied, MinT: math.MinInt64, MaxT: math.MaxInt64, Outside: p}})
}

// SplitPayload returns the log entry of the split that results in a layout. It belongs in the log of
// the parent of the layout's last shard, and must not be joined with other operations.
func SplitPayload(after model.Layout, pairLabel string) []byte {
	b := append(PayloadHeader(nil), opSplit)
	for _, n := range []int{after.Base, after.Shards, len(pairLabel)} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return append(append(b, pairLabel...), 1)
}

// WithoutFork returns a split that restricts the shard, but does not fill the child. It is for a child
// that already exists independently.
func WithoutFork(split []byte) []byte { return append(slices.Clone(split[:len(split)-1]), 0) }

// Forks reports whether a valid split fills the child.
func Forks(split []byte) bool { return split[len(split)-1] == 1 }

// IsSplit reports whether a log entry must be applied with Shard.Split instead of Shard.Apply.
func IsSplit(payload []byte) bool {
	return len(payload) > 1 && payload[0] == payloadVersion && payload[1] == opSplit
}

// ParseSplit is the inverse of SplitPayload. It returns the parent's partition after the split.
func ParseSplit(payload []byte) (*Partition, error) {
	if !IsSplit(payload) {
		return nil, fmt.Errorf("%w: not a split", ErrBadPayload)
	}
	r := newReader(payload[2:])
	p := &Partition{Layout: model.Layout{Base: int(r.Uvarint()), Shards: int(r.Uvarint())}, PairLabel: string(r.Bytes())}
	if p.Shard = p.Child(); r.Byte() > 1 || r.Bad || len(r.B) > 0 || !p.valid() {
		return nil, fmt.Errorf("%w: malformed split", ErrBadPayload)
	}
	p.Shard = p.Parent(p.Child())
	return p, nil
}

// OfferedPartition returns Manifest.Partition of an offer's data.
func OfferedPartition(data []byte) (*Partition, error) {
	m, _, err := splitOffer(data)
	if err != nil {
		return nil, err
	}
	return m.Partition, nil
}

// Partition returns the series that reads and writes currently see, or nil if the shard has never taken
// part in a split.
func (s *Shard) Partition() *Partition { return s.head.partition.Load() }

// Behind reports whether the shard lacks a split that a layout includes.
func (s *Shard) Behind(l model.Layout) bool {
	return l.Shards > l.Base && s.Partition().LastSplit() < l.LastSplit(s.ID())
}

// Partition returns the shard's partition at the time of the selection.
func (sel *Selection) Partition() *Partition { return sel.partition }

// PendingSplits returns the number of splits that a block has not been rewritten for. Each has given about
// half of the block's series to another shard, which has the same block.
func (m *Manifest) PendingSplits(block string) int {
	splits := m.Deletes.those(func(d *Delete) bool { return d.Outside != nil })
	for i := 0; i < len(m.Blocks) && len(splits) > 0; i++ {
		if b := &m.Blocks[i]; b.Name == block {
			return len(splits.those(func(d *Delete) bool { return d.reaches(b) }))
		}
	}
	return 0
}

// SharedBytes returns the size of the blocks and objects that still contain series of another shard.
func (s *Shard) SharedBytes() (bytes int64) {
	m := s.blocks.durable.Load()
	for i := range m.Blocks {
		if b := &m.Blocks[i]; m.toDelete(b).bySplit() {
			bytes += b.Local().Bytes
		}
	}
	return bytes
}
