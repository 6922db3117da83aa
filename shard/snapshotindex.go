package shard

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/postings"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
)

// snapshotIndex is the head's index as a snapshot reads it. It implements index.Source, and offers the compressed
// postings to index.Select. The lock is held to copy a list, but not to decode it or to evaluate matchers. No series is
// removed from the index while a snapshot searches it.
type snapshotIndex struct {
	h *head
	l *headSnapshot
}

// List returns the series that have a label.
func (x snapshotIndex) List(name, value string) postings.List {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.List(name, value)
}

// ListOfName returns the series that have a label name, provided that these are all series.
func (x snapshotIndex) ListOfName(name string) (_ postings.List, allHave bool) {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.ListOfName(name)
}

// allHave reports whether every series has a label.
func (x snapshotIndex) allHave(name string) bool {
	_, allHave := x.ListOfName(name)
	return allHave
}

// Names implements index.Source.
func (x snapshotIndex) Names() ([]string, error) {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.Names()
}

// All implements index.Source.
func (x snapshotIndex) All() ([]uint32, error) {
	x.h.mu.RLock()
	all := x.l.postings.ListOfAll()
	x.h.mu.RUnlock()
	return all.AppendTo(nil), nil
}

// Postings implements index.Source.
func (x snapshotIndex) Postings(name, value string) ([]uint32, error) {
	list := x.List(name, value)
	return list.AppendTo(nil), nil
}

// Has implements index.Source.
func (x snapshotIndex) Has(name string) ([]uint32, error) {
	return x.l.postings.SeriesWith(x.h.mu.RLocker(), name)
}

// Values implements index.Source.
func (x snapshotIndex) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	return x.l.postings.EachValue(x.h.mu.RLocker(), name, prefix, keep, serieskeys.Decoding(emit))
}

// ValueNames implements index.Source.
func (x snapshotIndex) ValueNames(name string, fn func(string)) error {
	return x.l.postings.EachValue(x.h.mu.RLocker(), name, "", nil, func(value string, _ postings.List) error {
		fn(value)
		return nil
	})
}

// countValues returns the number of values that a search of a label visits.
func (x snapshotIndex) countValues(name string) int {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.CountValues(name)
}

// eachValueOf calls fn for those of some series that have a label, with its value. It stops at the first error.
func (x snapshotIndex) eachValueOf(ctx context.Context, name string, numbers []uint32, fn func(no uint32, value string) error) error {
	var values [valueBatch]string
	for batch := range slices.Chunk(numbers, valueBatch) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		x.readValues(values[:], name, batch)
		for i, no := range batch {
			if values[i] == "" {
				continue
			}
			if err := fn(no, values[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// valueBatch is the number of series for which eachValueOf acquires the lock once.
const valueBatch = 128

// readValues stores the value that each of some series has for a label in dst. That of an unknown series is "".
func (x snapshotIndex) readValues(dst []string, name string, numbers []uint32) {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()

	reader := x.l.postings.ValueReader(name)
	for i, no := range numbers {
		dst[i] = ""
		if s := x.l.byNo.seen(no); s != nil {
			dst[i] = reader.In(s.key)
		}
	}
}
