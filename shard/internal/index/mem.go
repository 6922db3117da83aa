package index

import (
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
)

// Mem is an inverted index in memory. It implements Source. It has no lock: Add and Remove require exclusive access, and
// all other methods may run concurrently.
//
// Deprecated: Shards no longer use it, because the table of their keys is also their index. Mem wraps such a table.
type Mem struct {
	symbols serieskeys.Symbols
	table   *serieskeys.Table
	keys    map[uint32]*serieskeys.Ref
}

// NewMem returns an empty index.
//
// Deprecated: See [Mem].
func NewMem() *Mem {
	m := &Mem{keys: map[uint32]*serieskeys.Ref{}}
	m.table = serieskeys.NewTable(&m.symbols)
	return m
}

// Add adds a series under an unused identifier. It is slow unless that is higher than all others. The canonical key may
// be passed in parts.
func (m *Mem) Add(id uint32, key ...string) {
	var whole []byte
	for _, part := range key {
		whole = append(whole, part...)
	}
	m.keys[id] = new(m.table.Add(id, whole, model.Fingerprint(whole)))
}

// Remove removes series, and ignores unknown identifiers. It is faster to remove many series together.
func (m *Mem) Remove(ids []uint32) {
	gone := slices.DeleteFunc(SortSet(slices.Clone(ids)), func(id uint32) bool { return m.keys[id] == nil })
	refs := make([]serieskeys.Ref, len(gone))
	for i, id := range gone {
		refs[i] = *m.keys[id]
		m.table.Deactivate(refs[i])
		delete(m.keys, id)
	}

	m.table.Remove(gone, refs)
	if m.table.Sparse() {
		m.table.Compact(maps.Values(m.keys))
	}
}

// Len returns the number of series.
func (m *Mem) Len() int { return len(m.keys) }

// Bytes returns the approximate memory usage.
func (m *Mem) Bytes() int64 {
	const keyEntryBytes = 32
	return m.symbols.Bytes() + m.table.Bytes() + m.table.IndexBytes() + keyEntryBytes*int64(len(m.keys))
}

// SeriesByName yields the label names, each with the number of series that have it.
func (m *Mem) SeriesByName(yield func(string, int) bool) { m.table.SeriesByName(yield) }

// Excludes reports whether the equality matchers alone show that no series matches. It takes little time for any
// number of series, and reports false where it would need more.
func (m *Mem) Excludes(matchers []*labels.Matcher) bool { return m.table.Excludes(matchers) }

// HasName reports whether any series has the label.
func (m *Mem) HasName(name string) bool { return m.table.HasName(name) }

// AllHave reports whether every series has the label.
func (m *Mem) AllHave(name string) bool {
	_, allHave := m.table.ListOfName(name)
	return allHave
}

// Names implements Source.
func (m *Mem) Names() ([]string, error) { return m.table.Names() }

// All implements Source.
func (m *Mem) All() ([]uint32, error) { return m.table.All() }

// Postings implements Source.
func (m *Mem) Postings(name, value string) ([]uint32, error) { return m.table.Postings(name, value) }

// Has implements Source.
func (m *Mem) Has(name string) ([]uint32, error) { return m.table.Has(name) }

// Values implements Source.
func (m *Mem) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	return m.table.Values(name, prefix, keep, emit)
}

// ValueNames implements Source.
func (m *Mem) ValueNames(name string, fn func(string)) error { return m.table.ValueNames(name, fn) }
