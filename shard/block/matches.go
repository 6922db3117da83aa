package block

import (
	"maps"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
)

// matchResult is a cached result of matchers. It never becomes stale, because a block is immutable.
type matchResult[T any] struct {
	matchers string // encoded; the cache key has only their hash
	items    []T
}

// matchKey returns the cache key for the result of encoded matchers.
func (r *Reader) matchKey(kind part, encoded []byte) cacheKey {
	return r.partKey(kind, int(uint(HashKey(encoded))>>8)) // leaves bits for the kind
}

// findMatch returns the cached result of encoded matchers.
func findMatch[T any](r *Reader, key cacheKey, encoded []byte) (items []T, found bool) {
	result, ok := r.cache.get(key).(*matchResult[T])
	if !ok || result.matchers != string(encoded) {
		return nil, false
	}
	return result.items, true
}

// storeMatch caches the result of encoded matchers. size is the memory of the items in bytes.
func storeMatch[T any](r *Reader, key cacheKey, encoded []byte, items []T, size int) {
	result := &matchResult[T]{string(encoded), items}
	r.cache.put(newEntry(indexClass, key, result, int(unsafe.Sizeof(*result))+len(encoded)+size))
}

// maxCachedSelection is the number of series above which reading them takes so long that the search does not matter.
const maxCachedSelection = 256

// Select returns the ordinals of the series that all matchers accept, sorted. The slice is the caller's.
//
// Dashboards repeat selectors with many matchers and few series, which spend much of their time searching each block.
// Their results are cached from the second search on.
func (r *Reader) Select(ms []*labels.Matcher) ([]uint32, error) {
	if len(ms) < 2 {
		return r.search(ms)
	}

	encoded := index.AppendMatchers(make([]byte, 0, index.UsualMatcherBytes), ms...)
	key := r.matchKey(selectionPart, encoded)
	if ords, found := findMatch[uint32](r, key, encoded); found {
		return slices.Clone(ords), nil
	}

	ords, err := r.search(ms)
	isSmall := len(ords) <= maxCachedSelection && len(encoded) <= index.UsualMatcherBytes
	if err == nil && isSmall && r.cache.Repeated(key.hash()) {
		storeMatch(r, key, encoded, slices.Clone(ords), 4*len(ords))
	}
	return ords, err
}

// search is Select without the cache of selections.
func (r *Reader) search(ms []*labels.Matcher) ([]uint32, error) {
	// Only this copy of the reader is on the heap, so a cached selection need not allocate one.
	return index.Select(index.Cancelable(r.f.ctx, r.WithPlan(r.f.ctx, r.plan)), ms)
}

// cachedMatch returns the cached result of matchers. Otherwise it calls compute.
func cachedMatch[T any](r *Reader, kind part, ms []*labels.Matcher, compute func() (_ []T, size int, _ error)) ([]T, error) {
	encoded := index.AppendMatchers(make([]byte, 0, index.UsualMatcherBytes), ms...)
	key := r.matchKey(kind, encoded)
	if items, found := findMatch[T](r, key, encoded); found {
		return items, nil
	}

	items, size, err := compute()
	if err != nil {
		return nil, err
	}
	storeMatch(r, key, encoded, items, size)
	return items, nil
}

// CachedMatches implements index.MatchCache.
func (r *Reader) CachedMatches(m *labels.Matcher, search func() ([]uint32, error)) ([]uint32, error) {
	return cachedMatch(r, matchesPart, []*labels.Matcher{m}, func() ([]uint32, int, error) {
		ids, err := search()
		return ids, 4 * cap(ids), err
	})
}

// NamesOf returns the label names of the series that match, in any order. The result must not be modified.
func (r *Reader) NamesOf(ms []*labels.Matcher) ([]string, error) {
	return cachedMatch(r, namesPart, ms, func() (names []string, size int, err error) {
		names, err = r.searchNames(ms)
		for _, name := range names {
			size += len(name)
		}
		return names, size + cap(names)*int(unsafe.Sizeof("")), err
	})
}

// seriesPerPageRead is the number of series whose postings, for all labels, take as long to read as one series page.
const seriesPerPageRead = 4 * seriesPerPage

// searchNames reads the keys of the matching series if they are in few pages, as those of one metric usually are.
func (r *Reader) searchNames(ms []*labels.Matcher) ([]string, error) {
	src := index.Cancelable(r.f.ctx, r)
	ords, err := index.Select(src, ms)
	if err != nil || len(ords) == 0 {
		return nil, err
	}
	pages := min(len(ords), int(ords[len(ords)-1]-ords[0])/seriesPerPage+1)
	if pages > r.meta.Series/seriesPerPageRead {
		return index.LabelNames(src, ms)
	}
	names := map[string]bool{}
	scan := r.TransientScan()
	for _, ord := range ords {
		if err := scan.Locate(ord); err != nil {
			return nil, err
		}
		for name, _, rest, ok := model.NextKeyLabel(scan.Key); ok; name, _, rest, ok = model.NextKeyLabel(rest) {
			if !names[string(name)] {
				names[string(name)] = true
			}
		}
	}
	return slices.Collect(maps.Keys(names)), nil
}
