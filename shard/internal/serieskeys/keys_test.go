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

// TestCompact checks that the labels of removed keys are freed, and that the other keys are unchanged.
func TestCompact(t *testing.T) {
	key := func(i int) []byte {
		return keyOf("__name__", "m", "path", fmt.Sprint("/", i), "pod", fmt.Sprint("p", i/10))
	}
	table := NewTable(&Symbols{})
	var refs [50]Ref
	for i := range refs {
		refs[i], _ = table.Add(key(i))
	}
	snapshot, oldRefs := table.Packed, refs
	for i := len(refs); i < 10_000; i++ {
		ref, _ := table.Add(key(i))
		table.Deactivate(ref)
		if table.Remove(ref); table.Sparse() {
			table.Compact(func(yield func(*Ref) bool) {
				for i := 0; i < len(refs) && yield(&refs[i]); i++ {
				}
			})
		}
	}
	require.LessOrEqual(t, max(len(table.labels), len(table.symbols.mu.labels)), 500)
	require.LessOrEqual(t, len(table.packed), 2048)
	for i, ref := range refs {
		require.Equal(t, key(i), table.Append(nil, ref))
		require.Equal(t, model.KeyLabels(key(i)), table.Cursor(ref).Labels())
		fingerprint, size := table.Summary(ref)
		require.Equal(t, model.Fingerprint(key(i)), fingerprint)
		require.Equal(t, len(key(i)), size)
		require.Equal(t, key(i), snapshot.Append(nil, oldRefs[i]))
	}
	require.Equal(t, len(refs), table.CountActive(string(keyOf("__name__", "m"))))
	require.Equal(t, 10, table.CountActive(string(keyOf("pod", "p4"))))
	require.Zero(t, table.CountActive(string(keyOf("pod", "p999"))))
}

// TestSharedLabels checks that tables share one copy of a label for as long as any of them uses it.
func TestSharedLabels(t *testing.T) {
	symbols := &Symbols{}
	tableOf := func(pods int) *Table {
		table := NewTable(symbols)
		for i := range pods {
			table.Add(keyOf("pod", fmt.Sprint("p", i)))
		}
		return &table
	}
	first, second := tableOf(1000), tableOf(100)
	first.Reset()
	require.Len(t, symbols.mu.labels, 100)
	third := tableOf(100)
	for n, label := range second.labels {
		require.Same(t, unsafe.StringData(label), unsafe.StringData(third.labels[n]), "%q is stored twice", label)
	}
	second.Reset()
	third.Reset()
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
		refs[i], _ = table.Add(keys[i])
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
	ref, _ := table.Add(key)
	buf := make([]byte, 0, len(key))
	require.Zero(t, testing.AllocsPerRun(10, func() {
		if !table.Equal(ref, table.Append(buf, ref)) || table.CountActive(string(key)) != 1 {
			t.Error("the key was not found")
		}
	}))
}
