package shard

import (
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

// valueReader returns a reader that requires the head's lock.
func (x snapshotIndex) valueReader(name string) *serieskeys.ValueReader {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.ValueReader(name)
}

// nameReader returns a reader that requires the head's lock.
func (x snapshotIndex) nameReader() *serieskeys.NameReader {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()
	return x.l.postings.NameReader()
}

// appendValues appends the value that each of some series has for a label. That of an unknown series is "".
func (x snapshotIndex) appendValues(dst []string, name string, numbers []uint32) []string {
	x.h.mu.RLock()
	defer x.h.mu.RUnlock()

	reader := x.l.postings.ValueReader(name)
	for _, no := range numbers {
		value := ""
		if s := x.l.byNo.seen(no); s != nil {
			value = reader.In(s.key)
		}
		dst = append(dst, value)
	}
	return dst
}
