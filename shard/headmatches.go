package shard

import (
	"context"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
)

// headIndex returns the index of the head in the selection's snapshot. Its searches fail once ctx is canceled.
func (sel *Selection) headIndex(ctx context.Context) index.Source {
	return index.Cancelable(ctx, &cachingIndex{snapshotIndex{sel.q.head, sel.snapshot}, ctx, sel.q})
}

// cachingIndex keeps the series that repeated regular expressions match in Options.IndexCache.
type cachingIndex struct {
	snapshotIndex
	ctx context.Context
	q   *querier
}

// headMatches is the cached result of one matcher. It is immutable. A series keeps its labels and new series have higher
// numbers, so the result is exact below end for as long as the index has the same version.
type headMatches struct {
	matcher string // see index.AppendMatchers
	version uint64
	end     uint32
	numbers []uint32
}

// CachedMatches implements index.MatchCache. The result may include series that are newer than the snapshot.
func (x *cachingIndex) CachedMatches(m *labels.Matcher, search func() ([]uint32, error)) (numbers []uint32, err error) {
	cache := x.q.opts.IndexCache
	matcher := index.AppendMatchers(make([]byte, 0, index.UsualMatcherBytes), m)
	key := x.q.derivedKey(derivedHeadMatches, model.Fingerprint(matcher))

	known, _ := cache.Derived(key).(*headMatches)
	isValid := known != nil && known.version == x.l.version && known.matcher == string(matcher)
	switch {
	case isValid && known.end >= x.l.end:
		return known.numbers, nil
	case isValid && int(x.l.end-known.end) <= x.countValues(m.Name):
		numbers, err = x.extend(known, m)
	default:
		numbers, err = search()
	}
	if err != nil {
		return nil, err
	}

	// A pattern that is used once, as in a search box, must not evict anything.
	if known != nil || cache.Repeated(key) {
		// The search may have seen only some of the series that were added meanwhile.
		complete, _ := slices.BinarySearch(numbers, x.l.end)
		entry := &headMatches{string(matcher), x.l.version, x.l.end, slices.Clone(numbers[:complete])}
		cache.PutDerived(key, entry, int(unsafe.Sizeof(*entry))+len(matcher)+matchBytes*cap(entry.numbers))
	}
	return numbers, nil
}

// extend returns the matches in the snapshot. It evaluates the matcher only for the series that known does not cover.
func (x *cachingIndex) extend(known *headMatches, m *labels.Matcher) ([]uint32, error) {
	numbers := slices.Clip(known.numbers)
	acceptsEmpty := m.Matches("")

	var values []string
	for batch := range slices.Chunk(appendRange(nil, known.end, x.l.end), takeBatch) {
		values = x.appendValues(values[:0], m.Name, batch)
		for i, value := range values {
			if x.ctx.Err() != nil { // A regular expression can be slow.
				return nil, context.Cause(x.ctx)
			}
			if m.Matches(value) != acceptsEmpty {
				numbers = append(numbers, batch[i])
			}
		}
	}
	return numbers, nil
}
