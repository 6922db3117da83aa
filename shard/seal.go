package shard

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/strandline-db/strandline/shard/objstore"
)

// A Seal separates the samples that were written to one cold window up to a log entry from later
// ones, so that one object can replace them on every replica. See TIER.md.
type Seal struct {
	Index uint64 `json:"index"` // of the log entry
	MinT  int64  `json:"minT"`  // of the window in milliseconds, inclusive like MaxT
	MaxT  int64  `json:"maxT"`

	// Cut and Rules are the retention cutoff and rules at Index. Only an open seal has them.
	Cut   int64   `json:"cut,omitempty"`
	Rules Cutoffs `json:"rules,omitempty"`

	// Adopted is the log entry that named the object. The seal is open while it is 0.
	Adopted uint64 `json:"adopted,omitempty"`
	// Block describes the adopted object, and has no Name. It is nil if the window had no samples left.
	Block *BlockRef `json:"block,omitempty"`
}

// seals are in log order, and are replaced, never changed. At most one is open, and a window has at
// most one that is adopted.
type seals []Seal

// AppendSealOp appends an operation that seals the cold window from minT to maxT (milliseconds,
// inclusive). It replaces the shard's open seal.
func AppendSealOp(dst []byte, minT, maxT int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(append(dst, opSeal), minT), maxT)
}

// AppendUnsealOp appends an operation that removes a seal. If s is open, the operation has no effect once
// the seal has been adopted.
func AppendUnsealOp(dst []byte, s Seal) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(append(dst, opUnseal), s.Index), s.Adopted)
}

// appendAdoptOp appends an operation that closes a seal with an object, or with none if b is nil.
func appendAdoptOp(dst []byte, seal uint64, b *BlockRef) []byte {
	dst = binary.AppendUvarint(append(dst, opAdopt), seal)
	if b == nil {
		return append(dst, 0)
	}
	for _, s := range []string{b.Object.Key, b.Object.SHA256} {
		dst = append(binary.AppendUvarint(dst, uint64(len(s))), s...)
	}
	for _, n := range []int64{b.Object.Size, b.MinT, b.MaxT, b.Samples, b.DedupedTo} {
		dst = binary.AppendVarint(dst, n)
	}
	for _, n := range []uint64{b.Object.Content, b.FromIndex, b.ToIndex, b.DeletedBy} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// adoption reads the operation that appendAdoptOp writes, after its letter.
func (r *reader) adoption() (seal uint64, b *BlockRef) {
	seal = r.Uvarint()
	o := &ObjectRef{Key: string(r.Bytes())}
	if o.Key == "" {
		return seal, nil
	}
	b = &BlockRef{Tier: Cold, Object: o, Seal: seal, DedupedBy: seal}
	o.SHA256, o.Size = string(r.Bytes()), r.Varint()
	b.MinT, b.MaxT, b.Samples, b.DedupedTo = r.Varint(), r.Varint(), r.Varint(), r.Varint()
	o.Content, b.FromIndex, b.ToIndex, b.DeletedBy = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
	if !o.valid() || b.MinT > b.MaxT || max(b.ToIndex, b.DeletedBy) > seal {
		r.Fail()
	}
	return seal, b
}

func (o *ObjectRef) valid() bool {
	sum, err := hex.DecodeString(o.SHA256)
	return err == nil && len(sum) == sha256.Size && o.Size > 0 && utf8.ValidString(o.Key) && objstore.CheckKey(o.Key) == nil
}

// sealOp reads a seal, adopt or unseal operation, after its letter. It returns the function that
// applies the operation at the end of the entry with the given index.
func (r *reader) sealOp(kind byte, index uint64) func(*head) {
	switch kind {
	case opSeal:
		s := Seal{Index: index, MinT: r.Varint(), MaxT: r.Varint()}
		if s.MinT > s.MaxT {
			r.Fail()
		}
		return func(h *head) { h.sealLocked(s) }
	case opAdopt:
		seal, b := r.adoption()
		return func(h *head) { h.adoptLocked(index, seal, b) }
	}
	seal, adopted := r.Uvarint(), r.Uvarint()
	return func(h *head) {
		h.mu.seals = h.mu.seals.without(func(s Seal) bool { return s.Index == seal && s.Adopted == adopted })
	}
}

// sealLocked opens a seal, unless its range differs from that of a window that it overlaps.
func (h *head) sealLocked(s Seal) {
	if slices.ContainsFunc(h.mu.seals, func(old Seal) bool {
		return old.Adopted > 0 && old.overlaps(s.MinT, s.MaxT) && (old.MinT != s.MinT || old.MaxT != s.MaxT || old.Index >= s.Index)
	}) {
		return
	}
	s.Cut, s.Rules = h.mu.cut, h.mu.retention.Current()
	h.mu.seals = append(slices.Clip(h.mu.seals.without(Seal.open)), s)
	for x := range h.mu.byNo.allSeen {
		if s.overlaps(x.lastT, x.lastT) {
			x.hideLast() // a replica that has restarted would store a retry, so all must
		}
		if x.hasActive() && s.overlaps(x.activeRange()) {
			h.endGenerationLocked(x, s.Index)
		}
	}
}

// adoptLocked closes a seal if it is still open. This check is the only fencing of uploads.
func (h *head) adoptLocked(index, seal uint64, b *BlockRef) {
	s := h.mu.seals.find(seal)
	if s == nil || !s.open() || b != nil && (b.MinT < s.MinT || b.MaxT > s.MaxT) {
		return
	}
	rest := h.mu.seals.without(func(old Seal) bool { return old.overlaps(s.MinT, s.MaxT) })
	h.mu.seals = append(slices.Clip(rest), Seal{Index: seal, MinT: s.MinT, MaxT: s.MaxT, Adopted: index, Block: b})
	h.expireSealsLocked(h.mu.cut, math.MaxInt64)
}

// expireSealsLocked removes the seals that have no samples from minT to maxT.
func (h *head) expireSealsLocked(minT, maxT int64) {
	h.mu.seals = h.mu.seals.without(func(s Seal) bool {
		if s.Block != nil {
			s.MinT, s.MaxT = s.Block.MinT, s.Block.MaxT
		}
		return !s.overlaps(minT, maxT)
	})
}

func (s Seal) open() bool { return s.Adopted == 0 }

func (s Seal) overlaps(minT, maxT int64) bool { return minT <= s.MaxT && maxT >= s.MinT }

// covers reports whether the seal's object replaces a block.
func (s Seal) covers(b *BlockRef) bool { return s.overlaps(b.MinT, b.MaxT) && b.ToIndex <= s.Index }

func (ss seals) without(drop func(Seal) bool) seals {
	if !slices.ContainsFunc(ss, drop) {
		return ss
	}
	return slices.DeleteFunc(slices.Clone(ss), drop)
}

// find returns the seal with a log index, or nil.
func (ss seals) find(index uint64) *Seal {
	if i := slices.IndexFunc(ss, func(s Seal) bool { return s.Index == index }); i >= 0 {
		return &ss[i]
	}
	return nil
}

// equal reports whether two lists, which result from the same log, describe the same state.
func (ss seals) equal(other seals) bool {
	return slices.EqualFunc(ss, other, func(a, b Seal) bool { return a.Index == b.Index && a.Adopted == b.Adopted })
}

// separate reports whether a seal lies between a generation of the head and later samples.
func (ss seals) separate(to uint64, minT, maxT int64) bool {
	return slices.ContainsFunc(ss, func(s Seal) bool { return s.Index >= to && s.overlaps(minT, maxT) })
}

// Seals returns the seals as of the last applied entry, in log order. The caller must not modify them.
func (s *Shard) Seals() []Seal { return s.head.state().seals }

// OpenSeal returns the open seal, if there is one.
func (s *Shard) OpenSeal() (Seal, bool) {
	if all := s.Seals(); len(all) > 0 && all[len(all)-1].open() {
		return all[len(all)-1], true
	}
	return Seal{}, false
}

// settled reports whether this replica has replaced its own blocks with those of an adopted seal.
func (m *Manifest) settled(s Seal) bool {
	found := false
	for i := range m.Blocks {
		if b := &m.Blocks[i]; s.covers(b) {
			if found || b.Seal != s.Index {
				return false
			}
			found = true
		}
	}
	return !s.open() && found == (s.Block != nil)
}

// sources returns the blocks, and a placeholder for each object that may yet replace some of them.
// Deletes, retention and deduplications must be remembered for as long as they apply to a source.
func (m *Manifest) sources() []BlockRef {
	out := slices.Clip(m.Blocks)
	for _, s := range m.Seals {
		if !m.settled(s) {
			out = append(out, BlockRef{MinT: s.MinT, MaxT: s.MaxT, ToIndex: s.Index, DeletedBy: s.Index, DedupedBy: s.Index, DedupedTo: math.MinInt64})
		}
	}
	return out
}
