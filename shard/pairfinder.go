package shard

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/keyrange"
	"github.com/strandline-db/strandline/shard/model"
)

// pairFinder finds the series that differ from given ones only in the replica label. They can be anywhere in a block,
// because that label is part of the sort order.
type pairFinder struct {
	label    string
	compare  func(a, b []byte) int
	tree     *keyrange.Tree // of the keys without the label
	maxBytes int
}

// newPairFinder returns a finder that is fastest if it is called with keys in the order of compare.
func newPairFinder(tables *seriesTables, label string, compare func(a, b []byte) int) (*pairFinder, error) {
	all, err := tables.all()
	if err != nil {
		return nil, err
	}
	var key []byte
	withoutLabel := func(set keyrange.Set, fn func(keyrange.Entry)) error {
		return tables.read(set, func(e keyrange.Entry) {
			key = model.AppendKeyWithout(key[:0], e.Key, label)
			e.Key = key
			fn(e)
		})
	}
	size := tables.owner.opts.pieceBytes
	return &pairFinder{label: label, compare: compare, tree: keyrange.New(withoutLabel, all, compare, size), maxBytes: 2 * size}, nil
}

// find returns the positions of the first n keys and of their partners, sorted by table and position. n is at least 1,
// and is less than len(keys) if there are too many partners.
func (p *pairFinder) find(keys [][]byte) (n int, _ keyrange.Set, _ error) {
	for {
		set, size, err := p.lookup(keys)
		if err != nil {
			return 0, nil, err
		}
		if size <= p.maxBytes || len(keys) == 1 {
			slices.SortFunc(set, func(a, b keyrange.Span) int {
				return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.From, b.From))
			})
			return len(keys), set, nil
		}
		keys = keys[:max(1, len(keys)/(1+size/p.maxBytes))]
	}
}

// lookup returns the positions of the keys and of their partners, and their size in bytes.
func (p *pairFinder) lookup(keys [][]byte) (set keyrange.Set, size int, err error) {
	common := make([][]byte, len(keys))
	for i, key := range keys {
		common[i] = model.AppendKeyWithout(make([]byte, 0, len(key)), key, p.label)
	}
	slices.SortFunc(common, p.compare)
	err = p.tree.Lookup(slices.CompactFunc(common, bytes.Equal), func(e keyrange.Entry) {
		if e.Bytes > 0 {
			set.Add(e.Table, e.Position)
			size += e.Bytes
		}
	})
	return set, size, err
}
