package engine

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestReadsBetweenDeletes checks that the cached matches follow new deletes, labels and time ranges.
func TestReadsBetweenDeletes(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	first, second := start.UnixMilli(), start.UnixMilli()+1000
	for _, at := range []int64{first, second} {
		f.append(pods("a", 0, 2, time.UnixMilli(at)))
		f.append(pods("b", 0, 2, time.UnixMilli(at)))
		f.flush()
	}
	remove := func(name, regex string, at int64) {
		t.Helper()
		if err := f.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, name, regex)}}, at, at); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(minT, maxT int64, want ...int) { // samples of a/p0, a/p1, b/p0 and b/p1
		t.Helper()
		series := f.readRange(minT, maxT)
		var got []int
		for _, key := range slices.Sorted(maps.Keys(series)) {
			got = append(got, len(series[key].T))
		}
		if !slices.Equal(got, want) {
			t.Errorf("samples per series: got %v, want %v", got, want)
		}
	}
	remove("pod", ".*0", first)
	expect(first, second, 1, 2, 1, 2)
	remove("__name__", "b|c", second)
	expect(first, second, 1, 2, 1)
	expect(first, first, 1, 1)
	expect(second, second, 1, 1)
	f.append(pods("b", 0, 1, time.UnixMilli(second)))
	expect(first, second, 1, 2, 1, 1)
}

func BenchmarkSelectWithDeletes(b *testing.B) {
	for _, deletes := range []int{0, 128} {
		b.Run(fmt.Sprint(deletes), func(b *testing.B) {
			db, err := Open(b.TempDir(), &Options{Retention: -1})
			if err != nil {
				b.Fatal(err)
			}
			defer db.Close()
			for i := 0; i < 60 && err == nil; i++ {
				_, err = db.Append(b.Context(), pods("m", 0, 10_000, start.Add(time.Duration(i)*time.Second)))
			}
			if err == nil {
				err = db.Flush(b.Context())
			}
			for i := 0; i < deletes && err == nil; i++ {
				err = db.Delete(b.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, "pod", fmt.Sprintf("[o-q]%d[0-9]", i+100))}}, 0, start.UnixMilli())
			}
			if err != nil {
				b.Fatal(err)
			}
			var c model.Columns
			for b.Loop() {
				sel, err := db.Select(b.Context(), &model.SelectRequest{MaxT: math.MaxInt64})
				for i := 0; err == nil && i < len(sel.Series); i++ {
					c.Reset()
					err = sel.Series[i].Read(&c)
				}
				if err != nil {
					b.Fatal(err)
				}
				sel.Close()
			}
		})
	}
}
