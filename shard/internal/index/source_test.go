package index

import (
	"maps"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
)

// Mem is a Source for tests: the table of series keys that a head uses, with series addressed by their identifiers.
type Mem struct {
	*serieskeys.Table
	symbols serieskeys.Symbols
	keys    map[uint32]*serieskeys.Ref
}

// NewMem returns an empty index.
func NewMem() *Mem {
	m := &Mem{keys: map[uint32]*serieskeys.Ref{}}
	m.Table = serieskeys.NewTable(&m.symbols)
	return m
}

// Add adds a series under an unused identifier. It is slow unless that is higher than all others. The canonical key may
// be passed in parts.
func (m *Mem) Add(id uint32, key ...string) {
	var whole []byte
	for _, part := range key {
		whole = append(whole, part...)
	}
	m.keys[id] = new(m.Table.Add(id, whole, model.Fingerprint(whole)))
}

// Remove removes series, and ignores unknown identifiers. It is faster to remove many series together.
func (m *Mem) Remove(ids []uint32) {
	gone := slices.DeleteFunc(SortSet(slices.Clone(ids)), func(id uint32) bool { return m.keys[id] == nil })
	refs := make([]serieskeys.Ref, len(gone))
	for i, id := range gone {
		refs[i] = *m.keys[id]
		m.Table.Deactivate(refs[i])
		delete(m.keys, id)
	}

	m.Table.Remove(gone, refs)
	if m.Table.Sparse() {
		m.Table.Compact(maps.Values(m.keys))
	}
}

// Len returns the number of series.
func (m *Mem) Len() int { return len(m.keys) }

// Bytes returns the approximate memory usage.
func (m *Mem) Bytes() int64 {
	const keyEntryBytes = 32
	return m.symbols.Bytes() + m.Table.Bytes() + m.Table.IndexBytes() + keyEntryBytes*int64(len(m.keys))
}
