package block

import (
	"context"
	"slices"
	"sort"
	"strings"

	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/wal/varint"
)

// MayHave returns false if no series has the label. It does no I/O, and returns true if the label names are not cached.
func (r *Reader) MayHave(name string) bool {
	table := r.cachedLabels()
	if table == nil {
		return true
	}
	_, found := table.find(name)
	return found
}

// Names implements index.Source.
func (r *Reader) Names() ([]string, error) {
	table, err := r.labels()
	if err != nil {
		return nil, err
	}
	return slices.Clone(table.names), nil
}

// All implements index.Source.
func (r *Reader) All() ([]uint32, error) {
	if err := r.Load(); err != nil {
		return nil, err
	}
	all := make([]uint32, r.meta.Series)
	for i := range all {
		all[i] = uint32(i)
	}
	return all, nil
}

// Postings implements index.Source.
func (r *Reader) Postings(name, value string) (out []uint32, err error) {
	err = r.eachValue(name, value, func(v string, ids []uint32) (bool, error) {
		if v == value {
			out = ids
		}
		return false, nil
	})
	return out, err
}

// Has implements index.Source. The result is cached, because matchers such as container!="" are common.
func (r *Reader) Has(name string) ([]uint32, error) {
	table, err := r.labels()
	if err != nil {
		return nil, err
	}
	section, ok := table.find(name)
	if !ok {
		return nil, nil
	}
	return cached(r, section.off+unionKey, func() (all []uint32, _ int, _ error) {
		err := r.eachValue(name, "", func(_ string, ids []uint32) (bool, error) {
			all = append(all, ids...)
			return true, nil
		})
		return slices.Clip(index.SortSet(all)), 4 * cap(all), err
	})
}

// Values implements index.Source; the values ascend.
func (r *Reader) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	return r.eachValue(name, prefix, func(v string, ids []uint32) (bool, error) {
		if !strings.HasPrefix(v, prefix) {
			return false, nil
		}
		if keep != nil && !keep(v) {
			return true, nil
		}
		return true, emit(v, ids)
	})
}

// ValueNames implements index.Source.
func (r *Reader) ValueNames(name string, fn func(string)) error {
	_, err := r.AnyValue(name, func(v string) bool {
		fn(v)
		return false
	})
	return err
}

// AnyValue reports whether a value of a label satisfies match, which it calls in ascending order. Unlike Values, it caches no
// postings, which take four bytes for every series of the block.
func (r *Reader) AnyValue(name string, match func(string) bool) (found bool, _ error) {
	err := r.eachPostingsPage(name, "", r.valuesOf, func(p *postings) (bool, error) {
		for i := 0; i < p.len() && !found; i++ {
			found = match(p.value(i))
		}
		return !found, context.Cause(r.f.ctx)
	})
	return found, err
}

// eachValue calls fn with the values of a label that are not less than from, in ascending order, and
// with their ordinals. It stops if fn returns false.
func (r *Reader) eachValue(name, from string, fn func(v string, ids []uint32) (more bool, _ error)) error {
	return r.eachPostingsPage(name, from, r.postingsOf, func(p *postings) (bool, error) {
		for i := sort.Search(p.len(), func(i int) bool { return p.value(i) >= from }); i < p.len(); i++ {
			if more, err := fn(p.value(i), p.list(i)); err != nil || !more {
				return false, err
			}
		}
		return true, nil
	})
}

// eachPostingsPage is like eachValue for the pages that can contain those values. read is postingsOf or valuesOf.
func (r *Reader) eachPostingsPage(name, from string, read func(*piece, bool) (*postings, error), fn func(*postings) (more bool, _ error)) error {
	table, err := r.labels()
	if err != nil {
		return err
	}
	section, ok := table.find(name)
	if !ok {
		return nil
	}
	pieces, err := r.piecesOf(section)
	if err != nil {
		return err
	}
	first := sort.Search(len(pieces), func(k int) bool { return pieces[k].from > from }) - 1
	for k := max(0, first); k < len(pieces); k++ {
		p, err := read(&pieces[k], k == 0)
		if err != nil {
			return err
		}
		if more, err := fn(p); err != nil || !more {
			return err
		}
	}
	return nil
}

// postings is a decoded piece. It is immutable.
type postings struct {
	values string
	ids    []uint32
	starts []postingsStart // of each value, and the end of the last
}

type postingsStart struct{ value, ids int }

func (p *postings) len() int { return len(p.starts) - 1 }

// size returns the memory in bytes.
func (p *postings) size() int { return len(p.values) + 4*cap(p.ids) + 16*cap(p.starts) }

func (p *postings) list(i int) []uint32 { return slices.Clip(p.ids[p.starts[i].ids:p.starts[i+1].ids]) }

func (p *postings) value(i int) string { return p.values[p.starts[i].value:p.starts[i+1].value] }

// postingsOf returns the contents of a piece, which is the first of its label if first is set.
func (r *Reader) postingsOf(at *piece, first bool) (*postings, error) {
	return cached(r, at.off, func() (*postings, int, error) {
		p, err := r.readPostings(at, first)
		if err != nil {
			return nil, 0, err
		}
		return p, p.size(), nil
	})
}

// valuesOf is postingsOf for a caller that does not use postings.list.
func (r *Reader) valuesOf(at *piece, first bool) (*postings, error) {
	return cached(r, at.off+valuesKey, func() (*postings, int, error) {
		p, err := r.readPostings(at, first)
		if err != nil {
			return nil, 0, err
		}
		p.ids = nil
		return p, p.size(), nil
	})
}

// readPostings is postingsOf without the cache.
func (r *Reader) readPostings(at *piece, first bool) (*postings, error) {
	b, err := r.readPiece(at)
	if err != nil {
		return nil, err
	}
	c := cursor{varint.Reader{B: b}}
	if first {
		c.Uvarint() // the number of all values
	}
	p := c.postings(r.meta.Series)
	if c.Bad {
		return nil, r.corrupt(at.off, errFormat)
	}
	return p, nil
}

// postings decodes the rest of a piece in a block with the given number of series.
func (c *cursor) postings(series int) *postings {
	var values []byte
	p := &postings{starts: []postingsStart{{}}}
	for len(c.B) > 0 {
		values, p.ids = append(values, c.Bytes()...), c.appendIDs(p.ids, series)
		p.starts = append(p.starts, postingsStart{len(values), len(p.ids)})
	}
	p.values = string(values)
	return p
}

func (c *cursor) appendIDs(ids []uint32, series int) []uint32 {
	n := c.Count()
	ids = slices.Grow(ids, n)
	var at uint64
	for i := range n {
		d := c.Uvarint()
		if at += d; d >= uint64(series) || at >= uint64(series) || (i > 0 && d == 0) {
			c.Fail()
			return nil
		}
		ids = append(ids, uint32(at))
	}
	return ids
}
