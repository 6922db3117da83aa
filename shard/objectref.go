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

// block returns the reference in the form of package block.
func (o *ObjectRef) block() block.Object {
	out := block.Object{Key: o.Key, Size: o.Size}
	sum, _ := hex.DecodeString(o.SHA256) // decoders have validated it
	copy(out.SHA256[:], sum)
	return out
}

// Local returns the manifest entry of the block when all of it is on the local disk. For a block of the
// object-store tier, that file is a copy of the object.
func (b BlockRef) Local() BlockRef {
	if b.Object != nil {
		b.Bytes, b.Object, b.RollupBytes = b.Object.Size, nil, 0
	}
	return b
}

// ObjectStats describe the part of a shard that is in the object store.
type ObjectStats struct {
	Blocks  int   // whose chunks are only in the object store
	Bytes   int64 // of their objects
	Samples int64 // in them; also counted in the cold tier
	Windows int   // that have an adopted seal, even if this replica has a local copy
	Pending int   // adopted seals whose objects have not replaced this replica's blocks yet
}

func (m *Manifest) objectStats() (st ObjectStats) {
	for _, b := range m.Blocks {
		if b.Object != nil {
			st.Blocks, st.Bytes, st.Samples = st.Blocks+1, st.Bytes+b.Object.Size, st.Samples+b.Samples
		}
	}
	for _, s := range m.Seals {
		if !s.open() {
			if st.Windows++; !m.settled(s) {
				st.Pending++
			}
		}
	}
	return st
}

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
	st := s.head.state()
	use := ObjectUse{Closed: st.applied}
	for _, seal := range st.seals {
		if seal.open() {
			use.Closed = min(use.Closed, seal.Index-1)
		}
	}
	objects := append(objectsOf(nil, st.seals), s.blocks.durable.Load().Objects()...)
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
