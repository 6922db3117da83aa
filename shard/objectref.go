package shard

import (
	"encoding/hex"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
)

// ObjectRef identifies a block file in the object store. The object is never overwritten.
type ObjectRef struct {
	Key    string `json:"key"`
	Size   int64  `json:"size"`   // in bytes
	SHA256 string `json:"sha256"` // of the whole object, in hexadecimal
	// Content is the hash of the block's samples that a quorum of replicas has confirmed.
	Content uint64 `json:"content"`
}

// block returns the reference in the form of package block. A malformed hash matches no object.
func (o *ObjectRef) block() block.Object {
	out := block.Object{Key: o.Key, Size: o.Size}
	sum, _ := hex.DecodeString(o.SHA256)
	copy(out.SHA256[:], sum)
	return out
}

// A Seal separates the samples that were written to one cold window up to a log entry from later
// ones, so that one object can replace them on every replica. See TIER.md.
type Seal struct {
	Index uint64 `json:"index"` // of the log entry
	MinT  int64  `json:"minT"`  // of the window in milliseconds, inclusive like MaxT
	MaxT  int64  `json:"maxT"`

	// Cutoffs are the retention rules at Index, followed by the shard's cutoff. Only an open seal has them.
	Cutoffs Cutoffs `json:"cutoffs,omitempty"`

	// Adopted is the log entry that named the object. The seal is open while it is 0.
	Adopted uint64 `json:"adopted,omitempty"`
	// Block describes the adopted object, and has no Name. It is nil if the window had no samples left.
	Block *BlockRef `json:"block,omitempty"`
}

// seals are in log order. They are replaced, never changed.
type seals []Seal

// Objects returns the objects that the manifest references, without duplicates: those that hold the
// chunks of its blocks, and adopted ones that have not replaced the local blocks yet.
func (m *Manifest) Objects() []ObjectRef { return objectsOf(m.Blocks, m.Seals) }

func objectsOf(blocks []BlockRef, ss seals) (out []ObjectRef) {
	add := func(b *BlockRef) {
		if b != nil && b.Object != nil && !slices.Contains(out, *b.Object) {
			out = append(out, *b.Object)
		}
	}
	for i := range blocks {
		add(&blocks[i])
	}
	for i := range ss {
		add(ss[i].Block)
	}
	return out
}

// ObjectUse describes the objects that one replica of a shard needs, or may come to need.
type ObjectUse struct {
	// Keys are the objects that the manifest, the applied log entries and unreleased offers reference.
	Keys []string `json:"keys,omitempty"`
	// Closed is a log index. An object that was uploaded for a seal at or below it, and is not in Keys,
	// can no longer be adopted. Objects of later seals may be.
	Closed uint64 `json:"closed"`
}

// ObjectUse returns the objects that this replica needs. An object is garbage only if no replica needs it.
func (s *Shard) ObjectUse() ObjectUse {
	// The head comes first, because references move from it to the manifest, and from there to offers.
	s.head.mu.RLock()
	use, ss := ObjectUse{Closed: s.head.mu.applied}, s.head.mu.seals
	s.head.mu.RUnlock()
	for _, seal := range ss {
		if seal.Adopted == 0 {
			use.Closed = min(use.Closed, seal.Index-1)
		}
	}
	objects := append(objectsOf(nil, ss), s.blocks.durable.Load().Objects()...)
	s.offers.mu.Lock()
	for _, o := range s.offers.mu.open {
		objects = append(objects, o.Manifest.Objects()...)
	}
	s.offers.mu.Unlock()
	for _, o := range objects {
		use.Keys = append(use.Keys, o.Key)
	}
	slices.Sort(use.Keys)
	use.Keys = slices.Compact(use.Keys)
	return use
}
