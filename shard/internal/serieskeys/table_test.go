package serieskeys

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/internal/postings"
	"github.com/strandline-db/strandline/shard/model"
)

// modelTable applies each operation to a Table and to a map.
type modelTable struct {
	*Table
	series map[uint32]*modelSeries
	next   uint32
}

type modelSeries struct {
	labels labels.Labels
	ref    Ref
	active bool
}

func newModelTable() *modelTable {
	return &modelTable{Table: NewTable(&Symbols{}), series: map[uint32]*modelSeries{}}
}

func (m *modelTable) add(ls labels.Labels) {
	key := model.AppendKey(nil, ls)
	m.next++
	m.series[m.next] = &modelSeries{labels: ls, ref: m.Add(m.next, key, model.Fingerprint(key)), active: true}
}

func (m *modelTable) numbers() []uint32 { return slices.Sorted(maps.Keys(m.series)) }

func (m *modelTable) deactivate(no uint32) {
	if s := m.series[no]; s.active {
		s.active = false
		m.Deactivate(s.ref)
	}
}

func (m *modelTable) remove(numbers []uint32) {
	var refs []Ref
	for _, no := range numbers {
		m.deactivate(no)
		refs = append(refs, m.series[no].ref)
		delete(m.series, no)
	}

	m.Remove(numbers, refs)
	if m.Sparse() {
		m.Compact(func(yield func(*Ref) bool) {
			for _, s := range m.series {
				if !yield(&s.ref) {
					return
				}
			}
		})
	}
}

func (m *modelTable) check(t *testing.T) {
	byValue := map[string]map[string][]uint32{}
	byName := map[string][]uint32{}
	active := map[labels.Label]int{}
	for _, no := range m.numbers() {
		s := m.series[no]
		key := model.AppendKey(nil, s.labels)
		fingerprint, size := m.Summary(s.ref)
		if !m.Equal(s.ref, key) || fingerprint != model.Fingerprint(key) || size != len(key) {
			t.Fatalf("series %d has the key %q, want %q", no, m.Append(nil, s.ref), key)
		}
		if !labels.Equal(s.labels, m.Cursor(s.ref).Labels()) {
			t.Fatalf("the cursor of series %d has other labels than %s", no, s.labels)
		}

		s.labels.Range(func(l labels.Label) {
			if byValue[l.Name] == nil {
				byValue[l.Name] = map[string][]uint32{}
			}
			byValue[l.Name][l.Value] = append(byValue[l.Name][l.Value], no)
			byName[l.Name] = append(byName[l.Name], no)
			if s.active {
				active[l]++
			}
		})
	}

	require.Equal(t, m.numbers(), result(m.All()))
	require.Equal(t, slices.Sorted(maps.Keys(byName)), result(m.Names()))
	for name, series := range m.SeriesByName {
		require.Len(t, byName[name], series)
		require.Equal(t, byName[name], result(m.Has(name)))

		got := map[string][]uint32{}
		require.NoError(t, m.Values(name, "", nil, func(value string, numbers []uint32) error {
			got[value] = slices.Clone(numbers)
			require.True(t, slices.Equal(numbers, result(m.Postings(name, value))))
			require.Equal(t, active[labels.Label{Name: name, Value: value}], m.CountActive(name, value))
			return nil
		}))
		require.True(t, maps.EqualFunc(byValue[name], got, slices.Equal), "the postings of %s", name)
	}

	entryBytes := 0
	for i := range m.lists.lists {
		entryBytes += m.lists.lists[i].Bytes()
	}
	require.Equal(t, entryBytes, m.lists.entryBytes)
}

// result discards the error of a method that never fails.
func result[T any](value T, _ error) T { return value }

// TestTableUnderChurn compares a table with a map while targets come and go.
func TestTableUnderChurn(t *testing.T) {
	for seed := range uint64(8) {
		rng, m := rand.New(rand.NewPCG(seed, 1)), newModelTable()
		for round := range 12 {
			for range rng.IntN(30) {
				target := labels.FromStrings("job", "node", "pod", fmt.Sprint("p", 20*round+rng.IntN(40)))
				for range 1 + rng.IntN(12) {
					b := labels.NewBuilder(target).Set("__name__", fmt.Sprint("m", rng.IntN(5)))
					b.Set(fmt.Sprint("k", round+rng.IntN(3)), strings.Repeat("v", rng.IntN(4)))
					b.Set("long", strings.Repeat("x", rng.IntN(2)*(110+rng.IntN(20))))
					m.add(b.Labels())
				}
			}

			share := rng.Float64()
			for _, no := range m.numbers() {
				if rng.IntN(10) == 0 {
					m.deactivate(no)
				}
			}
			m.remove(slices.DeleteFunc(m.numbers(), func(uint32) bool { return rng.Float64() > share }))
			m.check(t)
		}

		m.remove(m.numbers())
		m.check(t)
		require.False(t, m.HasName("job"))
	}
}

// TestTableShrinks checks that the labels, names and postings of removed series are freed, and that an earlier snapshot
// remains readable.
func TestTableShrinks(t *testing.T) {
	const lasting = 50
	m := newModelTable()
	add := func(i int) {
		m.add(labels.FromStrings("__name__", "m", "path", fmt.Sprint("/", i/100, "/", i%2), fmt.Sprint("name", i/10), "v"))
	}
	for i := range lasting {
		add(i)
	}
	snapshot, first := m.Packed, *m.series[1]

	for i := range 10_000 {
		add(lasting + i)
		if i%500 == 499 {
			m.remove(m.numbers()[lasting:])
		}
	}

	m.check(t)
	require.Less(t, m.Bytes()+m.IndexBytes()+m.symbols.Bytes(), int64(8<<10))
	require.Equal(t, model.AppendKey(nil, first.labels), snapshot.Append(nil, first.ref))
}

func TestExpectAvoidsSpareCapacity(t *testing.T) {
	const series = 20_000
	table := NewTable(&Symbols{})
	table.Expect(series)
	sizes := map[int]bool{}
	for i := range series {
		add(table, keyOf("a", fmt.Sprint(i%100)))
		sizes[cap(table.packed)] = true
	}

	require.LessOrEqual(t, len(sizes), 10, "allocations")
	require.Less(t, cap(table.packed), len(table.packed)*11/10)
}

func TestMalformedKeyDoesNotAffectTheNext(t *testing.T) {
	table, key := NewTable(&Symbols{}), keyOf("a", "b")
	malformed := add(table, key[:3])
	add(table, key)

	require.Equal(t, key[:3], table.Append(nil, malformed))
	require.Equal(t, []uint32{1}, result(table.Postings("a", "b")))
	require.Equal(t, []string{"a"}, result(table.Names()))
}

// TestEachValueWhileAdding adds series from the callbacks, which is only possible while the lock is not held.
func TestEachValueWhileAdding(t *testing.T) {
	const values = 3 * maxValueBatch
	var mu sync.Mutex
	table := NewTable(&Symbols{})
	addPod := func(value string) {
		require.True(t, mu.TryLock())
		defer mu.Unlock()
		add(table, keyOf("pod", value))
	}
	for i := range values {
		addPod(fmt.Sprint(i%2, "-", i))
	}

	seen := 0
	keep := func(value string) bool {
		addPod("1-new")
		return value != "1-1"
	}
	require.NoError(t, table.EachValue(&mu, "pod", "1-", keep, func(value string, list postings.List) error {
		addPod(value)
		require.Equal(t, 1, list.Len())
		require.Equal(t, fmt.Sprint("1-", list.AppendTo(nil)[0]), value)
		seen++
		return nil
	}))
	require.Equal(t, values/2-1, seen)
}
