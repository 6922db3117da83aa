package model

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestSortSeriesOrdersByLabels(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	names := []string{"__name__", "a", "a\x00", "annotation_one", "annotation_two", "id", "pod"}
	prefixes := []string{"", "pod-", "/kubepods/burstable/", strings.Repeat("x", 130)}
	for range 300 {
		list, omit, variety := make([]KeyedSeries, rng.IntN(400)), rng.Float64()*rng.Float64(), 1+rng.IntN(len(prefixes))
		for i := range list {
			var key []byte
			for k, name := range names {
				if rng.Float64() >= omit {
					value := prefixes[(k+rng.IntN(variety))%len(prefixes)] + "a\x00b"[:1+rng.IntN(min(k+1, 3))]
					key = AppendKeyLabel(key, name, value)
				}
			}
			list[i] = &withKey{key: key}
		}
		byLabels := func(a, b KeyedSeries) int { return labels.Compare(KeyLabels(a.Key()), KeyLabels(b.Key())) }
		if SortSeries(list); !slices.IsSortedFunc(list, byLabels) {
			t.Fatalf("%d series are not sorted", len(list))
		}
	}
}
