package block

import (
	"context"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/index"
)

// exemplarIndex lists the series of a block that have exemplars. The file records that only in the series pages, so the
// index grows as searches need those pages. A cached index is immutable.
type exemplarIndex struct {
	examined []bool   // by series page
	complete bool     // all pages have been examined
	ords     []uint32 // sorted; those in the examined pages
}

// SelectWithExemplars is Select for only the series that have exemplars. It reads a series page only once for as long as
// the cache holds what it has learned.
func (r *Reader) SelectWithExemplars(ms []*labels.Matcher) ([]uint32, error) {
	if err := r.Load(); err != nil {
		return nil, err
	}

	key := r.partKey(exemplarsPart, 0)
	known, cached := r.cache.get(key).(*exemplarIndex)
	if !cached {
		known = &exemplarIndex{examined: make([]bool, (r.meta.Series+seriesPerPage-1)/seriesPerPage)}
	}
	if known.complete {
		return index.SelectAmong(index.Cancelable(r.f.ctx, r), ms, known.ords)
	}

	ords, err := r.Select(ms)
	if err != nil {
		return nil, err
	}
	if pages := known.unexaminedPages(ords); len(pages) > 0 {
		if known, err = r.examine(known, pages); err != nil {
			return nil, err
		}
		r.cache.store(newEntry(indexClass, key, known, int(unsafe.Sizeof(*known))+cap(known.examined)+4*cap(known.ords)))
	}
	return index.Intersect(ords, known.ords), nil
}

// unexaminedPages returns the pages that must be examined for some sorted ordinals. If that would leave fewer unexamined
// pages than it examines, it returns those too, because searches are faster with a complete index.
func (x *exemplarIndex) unexaminedPages(ords []uint32) []int {
	var needed []int
	for _, ord := range ords {
		page := int(ord / seriesPerPage)
		if !x.examined[page] && (needed == nil || needed[len(needed)-1] != page) {
			needed = append(needed, page)
		}
	}
	if needed == nil {
		return nil
	}

	var all []int
	for page, examined := range x.examined {
		if !examined {
			all = append(all, page)
		}
	}
	if len(all) <= 2*len(needed) {
		return all
	}
	return needed
}

// examine returns a copy of an index that also covers some pages.
func (r *Reader) examine(known *exemplarIndex, pages []int) (*exemplarIndex, error) {
	examined := slices.Clone(known.examined)
	ords := slices.Clone(known.ords)

	var scratch seriesPage
	for _, n := range pages {
		if r.f.ctx.Err() != nil {
			return nil, context.Cause(r.f.ctx)
		}
		page, err := r.peekSeriesPage(n, &scratch)
		if err != nil {
			return nil, err
		}

		examined[n] = true
		for i := range page.series {
			if page.series[i].exemplars {
				ords = append(ords, page.first+uint32(i))
			}
		}
	}
	return &exemplarIndex{examined: examined, complete: !slices.Contains(examined, false), ords: index.SortSet(ords)}, nil
}
