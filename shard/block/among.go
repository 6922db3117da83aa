package block

import (
	"slices"
	"sort"

	"github.com/strandline-db/strandline/shard/internal/index"
)

// shortList is the mean length of postings lists up to which testing every ordinal is faster than visiting every value.
const shortList = 64

// Among returns the index for a caller that needs only the values of some series. Its Values method may skip
// other values. ords must be sorted and not empty. The result is not safe for concurrent use.
func (r *Reader) Among(ords []uint32) index.Source { return &among{Reader: r, ords: ords} }

type among struct {
	*Reader
	ords []uint32
	bits []uint64 // by ordinal; built on first use
}

// Values implements index.Source.
func (a *among) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	if prefix != "" {
		return a.Reader.Values(name, prefix, keep, emit)
	}
	return a.eachPostingsPage(name, "", a.postingsOf, func(p *postings) (bool, error) {
		for i := a.next(p, 0); i < p.len(); i = a.next(p, i+1) {
			if keep != nil && !keep(p.value(i)) {
				continue
			}
			if err := emit(p.value(i), p.list(i)); err != nil {
				return false, err
			}
		}
		return true, nil
	})
}

// next returns the first value of a page, starting at i, that one of the series may have, or p.len().
func (a *among) next(p *postings, i int) int {
	if len(p.ids) > shortList*p.len() || len(a.ords) > a.meta.Series/2 {
		return i
	}
	if a.bits == nil {
		a.bits = make([]uint64, a.meta.Series/64+1)
		for _, ord := range a.ords {
			a.bits[ord/64] |= 1 << (ord % 64)
		}
	}
	bits := a.bits
	start := p.starts[i].ids
	skipped := slices.IndexFunc(p.ids[start:], func(ord uint32) bool { return bits[ord/64]&(1<<(ord%64)) != 0 })
	if skipped < 0 {
		return p.len()
	}
	// Each value has at least one series.
	return i + sort.Search(min(skipped, p.len()-i), func(k int) bool { return p.starts[i+k+1].ids > start+skipped })
}
