package shard

import (
	"slices"

	"github.com/strandline-db/strandline/shard/index"
)

// snapshotIndex is the head's index as a snapshot reads it. The lock is held to read each postings
// list, but not to evaluate matchers. Lists are append-only while a snapshot searches them.
type snapshotIndex struct {
	h *head
	l *headSnapshot
}

// lockedFor calls fn with the index while the head's lock is held.
func lockedFor[T any](x snapshotIndex, fn func(*index.Mem) (T, error)) (T, error) {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return fn(x.l.postings)
}

// Names implements index.Source.
func (x snapshotIndex) Names() ([]string, error) { return lockedFor(x, (*index.Mem).Names) }

// All implements index.Source.
func (x snapshotIndex) All() ([]uint32, error) { return lockedFor(x, (*index.Mem).All) }

// Postings implements index.Source.
func (x snapshotIndex) Postings(name, value string) ([]uint32, error) {
	return lockedFor(x, func(m *index.Mem) ([]uint32, error) { return m.Postings(name, value) })
}

// Has implements index.Source.
func (x snapshotIndex) Has(name string) ([]uint32, error) {
	return lockedFor(x, func(m *index.Mem) ([]uint32, error) { return m.Has(name) })
}

// allHave reports whether every series has a label.
func (x snapshotIndex) allHave(name string) bool {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.AllHave(name)
}

// Values implements index.Source.
func (x snapshotIndex) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	values, err := lockedFor(x, func(m *index.Mem) ([]string, error) {
		var out []string
		err := m.Values(name, prefix, nil, func(v string, _ []uint32) error { out = append(out, v); return nil })
		return out, err
	})
	if err != nil {
		return err
	}
	if keep != nil {
		values = slices.DeleteFunc(values, func(v string) bool { return !keep(v) })
	}
	for some := range slices.Chunk(values, takeBatch) {
		lists, err := lockedFor(x, func(m *index.Mem) ([][]uint32, error) {
			lists := make([][]uint32, len(some))
			for i, v := range some {
				lists[i], _ = m.Postings(name, v) // an index in memory has no errors
			}
			return lists, nil
		})
		if err != nil {
			return err
		}
		for i, ids := range lists {
			if err := emit(some[i], ids); err != nil {
				return err
			}
		}
	}
	return nil
}

// ValueNames implements index.Source.
func (x snapshotIndex) ValueNames(name string, fn func(string)) error {
	return x.Values(name, "", nil, func(v string, _ []uint32) error { fn(v); return nil })
}
