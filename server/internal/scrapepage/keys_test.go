package scrapepage

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestSeriesFitsItsSizeClass(t *testing.T) {
	require.EqualValues(t, 32, unsafe.Sizeof(series{}), "see seriesBytes")
}

func TestIndexMatchesModel(t *testing.T) {
	rng, index, want := rand.New(rand.NewPCG(1, 1)), newSeriesIndex(), map[string]*series{}
	var encoder keyEncoder
	for step := range 20_000 {
		value := func(n int) string { return strings.Repeat("x", 20*rng.IntN(n)) }
		key := model.AppendKey(nil, labels.FromStrings("a", value(10), "b", value(10), "c", value(10)))
		hash := index.hash(key) | 0xffffff // many collisions
		s := index.find(key, hash)
		require.Same(t, want[string(key)], s)
		switch grows := step/5000%2 == 0; {
		case s == nil && (grows || rng.IntN(50) == 0):
			s = encoder.newSeries(key)
			s.hash = hash
			index.add(s)
			want[string(key)] = s
		case s != nil && (!grows || rng.IntN(2) == 0):
			index.remove(s)
			delete(want, string(key))
		}
		require.Len(t, want, index.len)
	}
	require.Less(t, len(index.slots), 500)
}

// One series of each scrape survives, and would retain the labels of all others.
func TestKeysOfEndedSeriesAreReleased(t *testing.T) {
	f := newFixture(NewTable())
	var survivors string
	var first int64
	for generation := range 30 {
		line := func(i int) string { return fmt.Sprintf("m{id=\"%0500d\"} 1\n", 100*generation+i) }
		survivors += line(0)
		text := survivors
		for i := 1; i < 100; i++ {
			text += line(i)
		}
		b := f.resolve(t, text)
		require.Equal(t, 99*min(generation, 1), b.Markers)
		for i, line := range strings.Split(strings.TrimSpace(text), "\n") {
			require.Equal(t, line[6:506], string(model.KeyValue(b.Series[i].Key, "id")))
		}
		f.table.Stored(&f.list, b)
		require.Equal(t, 100+generation, f.table.Len())
		first = cmp.Or(first, f.list.Bytes())
		require.Less(t, f.list.Bytes(), 3*first)
	}
}
