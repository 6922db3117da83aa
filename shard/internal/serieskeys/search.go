package serieskeys

import (
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/postings"
	"github.com/strandline-db/strandline/shard/model"
)

// The methods in this file read the inverted index. They implement index.Source, and fail only if a callback does. A
// postings.List that they return is a snapshot, which requires no lock.

// List returns the series that have a label.
func (k *Table) List(name, value string) postings.List {
	if n, known := k.find(name, value); known {
		return k.listOf(n)
	}
	return postings.List{}
}

// ListOfAll returns all series.
func (k *Table) ListOfAll() postings.List { return k.all }

// ListOfName returns the series that have a label name, provided that these are all series.
func (k *Table) ListOfName(name string) (_ postings.List, allHave bool) {
	if series := k.name(name).series; series == 0 || series != k.all.Len() {
		return postings.List{}, false
	}
	return k.all, true
}

// name returns the zero value for an unknown name.
func (k *Table) name(text string) labelName {
	if position, known := k.byName[text]; known {
		return k.names[position]
	}
	return labelName{}
}

// HasName reports whether any series has a label name.
func (k *Table) HasName(name string) bool { return k.name(name).series > 0 }

// CountValues returns the number of values that a search of a label name visits.
func (k *Table) CountValues(name string) int { return len(k.name(name).values) }

// SeriesByName yields the label names in use, each with the number of series that have it.
func (k *Table) SeriesByName(yield func(string, int) bool) {
	for _, name := range k.names[noName+1:] {
		if name.series > 0 && !yield(name.text, name.series) {
			return
		}
	}
}

// Excludes reports whether the equality matchers alone show that no series matches. It takes little time for any
// number of series, and reports false where it would need more.
func (k *Table) Excludes(matchers []*labels.Matcher) bool {
	const maxCandidates = 128
	lists := make([]postings.List, 0, postings.UsualLists)
	fewCandidates := false
	for _, m := range matchers {
		if m.Type != labels.MatchEqual || m.Value == "" || len(lists) == cap(lists) {
			continue
		}
		list := k.List(m.Name, m.Value)
		if list.Len() == 0 {
			return true
		}
		lists = append(lists, list)
		fewCandidates = fewCandidates || list.Len() <= maxCandidates
	}
	if len(lists) < 2 || !fewCandidates {
		return false
	}

	var buf [maxCandidates]uint32
	return len(postings.Intersect(buf[:], lists)) == 0
}

// Names implements index.Source.
func (k *Table) Names() (names []string, _ error) {
	for name := range k.SeriesByName {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}

// All implements index.Source.
func (k *Table) All() ([]uint32, error) { return k.all.AppendTo(nil), nil }

// Postings implements index.Source.
func (k *Table) Postings(name, value string) ([]uint32, error) {
	list := k.List(name, value)
	return list.AppendTo(nil), nil
}

// Has implements index.Source.
func (k *Table) Has(name string) ([]uint32, error) { return k.SeriesWith(noLock{}, name) }

// SeriesWith returns the series that have a label name. It locks like EachValue, so it decodes nothing under the lock.
func (k *Table) SeriesWith(lock sync.Locker, name string) ([]uint32, error) {
	lock.Lock()
	all, allHave := k.ListOfName(name)
	series := k.name(name).series
	lock.Unlock()
	if allHave {
		return all.AppendTo(nil), nil
	}

	numbers := slices.Grow([]uint32(nil), series)
	err := k.EachValue(lock, name, "", nil, func(_ string, list postings.List) error {
		numbers = list.AppendTo(numbers)
		return nil
	})
	return postings.SortSet(numbers), err
}

// ValueNames implements index.Source.
func (k *Table) ValueNames(name string, fn func(string)) error {
	return k.EachValue(noLock{}, name, "", nil, func(value string, _ postings.List) error {
		fn(value)
		return nil
	})
}

// Values implements index.Source.
func (k *Table) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	return k.EachValue(noLock{}, name, prefix, keep, Decoding(emit))
}

// Decoding adapts the callback of index.Source.Values to EachValue.
func Decoding(emit func(string, []uint32) error) func(string, postings.List) error {
	var numbers []uint32
	return func(value string, list postings.List) error {
		numbers = list.AppendTo(numbers[:0])
		return emit(value, numbers)
	}
}

// EachValue copies a batch of postings lists while it holds the lock. The first batches are small, because many callers
// stop after the first value.
const (
	minValueBatch = 4
	maxValueBatch = 1024
)

// EachValue is like index.Source.Values, but does not decode the postings. It acquires the table's read lock itself, and
// does not hold it while it calls keep or emit. Series may be added concurrently, but Compact must not be called.
func (k *Table) EachValue(lock sync.Locker, name, prefix string, keep func(string) bool, emit func(string, postings.List) error) error {
	lock.Lock()
	texts, rest := k.labels, k.name(name).values
	lock.Unlock()

	var matches []uint32
	var lists []postings.List
	for batch := minValueBatch; len(rest) > 0; batch = min(4*batch, maxValueBatch) {
		matches = matches[:0]
		for ; len(rest) > 0 && len(matches) < batch; rest = rest[1:] {
			value := valueOf(texts[rest[0]], name)
			if strings.HasPrefix(value, prefix) && (keep == nil || keep(value)) {
				matches = append(matches, rest[0])
			}
		}

		lists = slices.Grow(lists[:0], len(matches))
		lock.Lock()
		for _, n := range matches {
			lists = append(lists, k.listOf(n))
		}
		lock.Unlock()

		for i, list := range lists {
			if list.Len() == 0 {
				continue
			}
			if err := emit(valueOf(texts[matches[i]], name), list); err != nil {
				return err
			}
		}
	}
	return nil
}

// valueOf returns the value of a well-formed label with the given name.
func valueOf(label, name string) string {
	// Each of the three lengths follows a tag, and takes one byte in a short label.
	const maxShortLabel, shortOverhead = 2 + 127, 6
	if len(label) <= maxShortLabel {
		return label[shortOverhead+len(name):]
	}

	_, value, _, _ := model.NextKeyLabel(model.KeyBytes(label))
	return label[len(label)-len(value):]
}

// noLock is the lock of a caller that already holds it.
type noLock struct{}

// Lock implements sync.Locker.
func (noLock) Lock() {}

// Unlock implements sync.Locker.
func (noLock) Unlock() {}
