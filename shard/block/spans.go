package block

import (
	"math/bits"
	"unsafe"
)

// span summarizes the times of a series' chunks.
type span struct {
	minT, maxT int64
	gapBits    uint8 // see pageEntry
}

func (e *pageEntry) span() span { return span{e.minT, e.maxT, e.gapBits} }

// overlaps reports whether a chunk overlaps a time range. certain is false if the range may fall within a gap between chunks.
func (s span) overlaps(minT, maxT int64) (overlaps, certain bool) {
	if s.maxT < minT || s.minT > maxT || s.minT > s.maxT {
		return false, true
	}
	return true, minT <= maxT && (minT <= s.minT || maxT >= s.maxT || bits.Len64(uint64(maxT-minT)) > int(s.gapBits))
}

// pageSpans are the spans of the series of one page.
type pageSpans [seriesPerPage]span

// spanGroup has the spans of consecutive pages. Those that have not been needed are nil.
type spanGroup [pagesPerSpanGroup]*pageSpans

const pagesPerSpanGroup = 32

// RangeFilter reports which series have a chunk in a time range. It is not safe for concurrent use.
//
// Series pages consist mostly of labels, so it caches only the spans of the pages that it reads.
type RangeFilter struct {
	r          *Reader
	minT, maxT int64
	groups     []*spanGroup // allocated on first use, like each group
	pages      int          // the number of pages in groups
	decoded    seriesPage   // scratch space
}

// RangeFilter returns a filter for a time range.
func (r *Reader) RangeFilter(minT, maxT int64) *RangeFilter {
	return &RangeFilter{r: r, minT: minT, maxT: maxT}
}

// Bytes returns the size of the spans that the filter holds. They stay in memory even if the cache evicts them.
func (f *RangeFilter) Bytes() int { return f.pages * int(unsafe.Sizeof(pageSpans{})) }

// Overlaps is like Scan.Overlaps for the series ord.
func (f *RangeFilter) Overlaps(ord uint32) (bool, error) {
	page, err := f.r.pageOf(ord)
	if err != nil {
		return false, err
	}
	spans, err := f.spansOf(page)
	if err != nil {
		return false, err
	}
	if overlaps, certain := spans[ord%seriesPerPage].overlaps(f.minT, f.maxT); certain {
		return overlaps, nil
	}
	scan := f.r.CachedScan()
	if err := scan.Peek(ord); err != nil {
		return false, err
	}
	return scan.Overlaps(f.minT, f.maxT), nil
}

func (f *RangeFilter) spansOf(page int) (_ *pageSpans, err error) {
	if f.groups == nil {
		f.groups = make([]*spanGroup, f.r.meta.Series/seriesPerPage/pagesPerSpanGroup+1)
	}
	group := &f.groups[page/pagesPerSpanGroup]
	if *group == nil {
		*group = &spanGroup{}
	}
	spans := &(*group)[page%pagesPerSpanGroup]
	if *spans == nil {
		*spans, err = load(f.r.f.ctx, f.r.cache, f.r.partKey(spansPart, page), func() (*pageSpans, int, error) { return f.readSpans(page) })
		f.pages++
	}
	return *spans, err
}

// readSpans returns the spans of a page, and their size in bytes.
func (f *RangeFilter) readSpans(n int) (*pageSpans, int, error) {
	page, err := f.r.peekSeriesPage(n, &f.decoded)
	if err != nil {
		return nil, 0, err
	}

	spans := &pageSpans{}
	for i := range page.series {
		spans[i] = page.series[i].span()
	}
	return spans, int(unsafe.Sizeof(*spans)), nil
}
