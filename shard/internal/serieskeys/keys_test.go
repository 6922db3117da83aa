package serieskeys

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func keyOf(pairs ...string) (key []byte) {
	for i := 0; i < len(pairs); i += 2 {
		key = model.AppendKeyLabel(key, pairs[i], pairs[i+1])
	}
	return key
}

// add adds a key under the next number. The table must not have lost any series.
func add(table *Table, key []byte) Ref {
	return table.Add(uint32(table.all.Len()), key, model.Fingerprint(key))
}

// TestSharedLabels checks that tables share one copy of a label for as long as any of them uses it.
func TestSharedLabels(t *testing.T) {
	symbols := &Symbols{}
	tableOf := func(pods int) *Table {
		table := NewTable(symbols)
		for i := range pods {
			add(table, keyOf("pod", fmt.Sprint("p", i)))
		}
		return table
	}
	first, second := tableOf(1000), tableOf(100)
	first.Replace()
	require.Len(t, symbols.mu.labels, 100)
	third := tableOf(100)
	for n, label := range second.labels {
		require.Same(t, unsafe.StringData(label), unsafe.StringData(third.labels[n]), "%q is stored twice", label)
	}
	second.Replace()
	third.Replace()
	require.Zero(t, symbols.Bytes())
}

// TestCompare checks Equal and Order against the bytes of the keys, which need several ranks and include
// duplicates and prefixes of other keys.
func TestCompare(t *testing.T) {
	rng, table := rand.New(rand.NewPCG(1, 1)), NewTable(&Symbols{})
	keys, refs := make([][]byte, 200), make([]Ref, 200)
	for i := range keys {
		for n := range 1 + rng.IntN(30) {
			keys[i] = model.AppendKeyLabel(keys[i], fmt.Sprintf("l%02d", n), strings.Repeat("a", 1+rng.IntN(12)/11))
		}
		refs[i] = add(table, keys[i])
	}
	order := table.Order()
	for i, a := range refs {
		for j, b := range refs {
			depth := 0
			for order.Rank(a, depth) == order.Rank(b, depth) && order.Rank(a, depth) != 0 {
				depth++
			}
			want := bytes.Compare(keys[i], keys[j])
			require.Equal(t, want, cmp.Compare(order.Rank(a, depth), order.Rank(b, depth)))
			require.Equal(t, want == 0, table.Equal(a, keys[j]))
		}
	}
}

func TestReadsDoNotAllocate(t *testing.T) {
	table, key := NewTable(&Symbols{}), keyOf("a", "b")
	ref := add(table, key)
	buf := make([]byte, 0, len(key))
	require.Zero(t, testing.AllocsPerRun(10, func() {
		if !table.Equal(ref, table.Append(buf, ref)) || table.CountActive("a", "b") != 1 {
			t.Error("the key was not found")
		}
	}))
}
