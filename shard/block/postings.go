package block

import (
	"slices"
	"sort"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/index"
	"github.com/strandline-db/strandline/wal/varint"
)

// Select returns the ordinals of the matching series, ascending.
func (r *Reader) Select(ms []*labels.Matcher) ([]uint32, error) { return index.Select(r, ms) }

// MayHave tells whether a series has the label; true while the block is not loaded. It does no I/O.
func (r *Reader) MayHave(name string) bool {
	if !r.loaded.Load() {
		return true
	}
	_, ok := slices.BinarySearch(r.names, name)
	return ok
}

// Names implements index.Source.
func (r *Reader) Names() ([]string, error) {
	if err := r.Load(); err != nil {
		return nil, err
	}
	return slices.Clone(r.names), nil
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
	err = r.eachValue(name, value, func(v string, ids func() ([]uint32, error)) (bool, error) {
		if v == value {
			out, err = ids()
		}
		return false, err
	})
	return out, err
}

// Has implements index.Source.
func (r *Reader) Has(name string) ([]uint32, error) {
	var all []uint32
	err := r.Values(name, "", nil, func(_ string, ids []uint32) error {
		all = append(all, ids...)
		return nil
	})
	slices.Sort(all)
	return all, err
}

// Values implements index.Source; the values ascend.
func (r *Reader) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	return r.eachValue(name, prefix, func(v string, ids func() ([]uint32, error)) (bool, error) {
		if !strings.HasPrefix(v, prefix) {
			return false, nil
		}
		if keep != nil && !keep(v) {
			return true, nil
		}
		list, err := ids()
		if err != nil {
			return false, err
		}
		return true, emit(v, list)
	})
}

// ValueNames implements index.Source.
func (r *Reader) ValueNames(name string, fn func(string)) error {
	return r.eachValue(name, "", func(v string, _ func() ([]uint32, error)) (bool, error) {
		fn(v)
		return true, nil
	})
}

// valueFunc is given a value, and what decodes its ordinals. It says whether more are wanted.
type valueFunc func(v string, ids func() ([]uint32, error)) (bool, error)

// eachValue calls fn with the values of a label, ascending, that are not less than from.
func (r *Reader) eachValue(name, from string, fn valueFunc) error {
	if err := r.Load(); err != nil {
		return err
	}
	i, ok := slices.BinarySearch(r.names, name)
	if !ok {
		return nil
	}
	pieces, err := r.piecesOf(r.postings[i])
	if err != nil {
		return err
	}
	first := sort.Search(len(pieces), func(k int) bool { return pieces[k].from > from }) - 1
	for k := max(0, first); k < len(pieces); k++ {
		b, err := r.readPiece(&pieces[k])
		if err != nil {
			return err
		}
		c := cursor{varint.Reader{B: b}}
		if k == 0 {
			c.Uvarint() // the number of all values
		}
		if more, err := r.eachValueIn(c, pieces[k].off, from, fn); err != nil || !more {
			return err
		}
	}
	return nil
}

// eachValueIn is eachValue for the piece at an offset.
func (r *Reader) eachValueIn(c cursor, off int64, from string, fn valueFunc) (more bool, _ error) {
	ids := func() ([]uint32, error) {
		list := c
		if ids := list.ids(r.meta.Series); !list.Bad {
			return ids, nil
		}
		return nil, r.corrupt(off, errFormat)
	}
	for ; len(c.B) > 0 && !c.Bad; c.skipIDs() {
		if v := c.Bytes(); !c.Bad && string(v) >= from {
			if more, err := fn(string(v), ids); err != nil || !more {
				return false, err
			}
		}
	}
	if c.Bad {
		return false, r.corrupt(off, errFormat)
	}
	return true, nil
}

func (c *cursor) ids(series int) []uint32 {
	n := c.Count()
	ids := make([]uint32, 0, n)
	var at uint64
	for i := range n {
		d := c.Uvarint()
		if at += d; d >= uint64(series) || at >= uint64(series) || (i > 0 && d == 0) {
			c.Bad = true
			return nil
		}
		ids = append(ids, uint32(at))
	}
	return ids
}

func (c *cursor) skipIDs() {
	for n := c.Count(); n > 0 && !c.Bad; n-- {
		c.Uvarint()
	}
}
