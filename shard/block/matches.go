package block

import (
	"maps"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/index"
	"github.com/strandline-db/strandline/shard/model"
)

// matchResult is a cached result of matchers. It never becomes stale, because a block is immutable.
type matchResult[T any] struct {
	matchers string // encoded; the cache key has only their hash
	items    []T
}

// cachedMatch returns the cached result of matchers. Otherwise it calls compute.
func cachedMatch[T any](r *Reader, kind part, ms []*labels.Matcher, compute func() (_ []T, size int, _ error)) ([]T, error) {
	encoded := make([]byte, 0, 256)
	for _, m := range ms {
		encoded = model.AppendKeyLabel(append(encoded, byte(m.Type)), m.Name, m.Value)
	}
	key := r.partKey(kind, int(uint(HashKey(encoded))>>8)) // leaves bits for the kind
	if result, ok := r.cache.get(key).(*matchResult[T]); ok && result.matchers == string(encoded) {
		return result.items, nil
	}
	items, size, err := compute()
	if err != nil {
		return nil, err
	}
	result := &matchResult[T]{string(encoded), items}
	r.cache.put(newEntry(indexClass, key, result, int(unsafe.Sizeof(*result))+len(encoded)+size))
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
