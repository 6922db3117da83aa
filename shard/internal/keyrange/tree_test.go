package keyrange

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTreeAgainstSorting(t *testing.T) {
	const entryBytes, maxEntries = 1000, 20
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 1))
		tables := make([][]string, 1+random.IntN(5))
		var all Set
		var want []string
		for i := range tables {
			for _, n := range random.Perm(5000)[:random.IntN(3000)] {
				tables[i] = append(tables[i], fmt.Sprint(n))
			}
			all = append(all, Span{Table: uint32(i), To: uint32(len(tables[i]))})
			want = append(want, tables[i]...)
		}
		slices.Sort(want)
		source := func(s Set, fn func(Entry)) error {
			for _, span := range s {
				for at := span.From; at < span.To; at++ {
					fn(Entry{Table: span.Table, Position: at, Key: []byte(tables[span.Table][at]), Bytes: entryBytes})
				}
			}
			return nil
		}
		tree := New(source, all, bytes.Compare, maxEntries*entryBytes)

		var got []string
		require.NoError(t, tree.Each(func(piece Set) error {
			require.LessOrEqual(t, piece.Len(), maxEntries, "size of a piece")
			start := len(got)
			err := source(piece, func(e Entry) { got = append(got, string(e.Key)) })
			slices.Sort(got[start:])
			if start > 0 && start < len(got) {
				require.Less(t, got[start-1], got[start], "keys of consecutive pieces")
			}
			return err
		}))
		require.Equal(t, want, got, "seed %d", seed)

		for range 20 {
			keys := []string{fmt.Sprint(random.IntN(5000)), fmt.Sprint(random.IntN(5000))}
			slices.Sort(keys)
			var found []string
			require.NoError(t, tree.Lookup([][]byte{[]byte(keys[0]), []byte(keys[1])}, func(e Entry) { found = append(found, string(e.Key)) }))
			require.ElementsMatch(t, slices.DeleteFunc(slices.Clone(want), func(key string) bool { return !slices.Contains(keys, key) }), found)
		}
	}
}

func TestEqualKeysFormOnePiece(t *testing.T) {
	source := func(s Set, fn func(Entry)) error {
		for _, span := range s {
			for at := span.From; at < span.To; at++ {
				fn(Entry{Position: at, Key: []byte("key"), Bytes: 100})
			}
		}
		return nil
	}
	var pieces []Set
	require.NoError(t, New(source, Set{{To: 50}}, bytes.Compare, 10).Each(func(piece Set) error {
		pieces = append(pieces, piece)
		return nil
	}))
	require.Equal(t, []Set{{{To: 50}}}, pieces)
}
