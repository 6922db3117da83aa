package ingest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestKeyBuilderMatchesMap(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	names := []string{metricName, "A", "a", "ab", "b", "", "\xff"}
	values := []string{"", "1", "2", "\xff", strings.Repeat("é", 100)}

	for range 200 {
		b := keyBuilder{keepsLast: true}
		var extra []extraLabel
		for _, name := range slices.Sorted(slices.Values(names[:5])) {
			if r.IntN(4) == 0 {
				extra = append(extra, extraLabel{labels.Label{Name: name, Value: values[r.IntN(3)]}, r.IntN(2) == 0})
			}
		}
		b.setExtra(extra)

		var key seriesKey
		inputs, hashes := map[string]uint64{}, map[string]string{}
		for range 50 {
			var ls []labels.Label
			var sent []string
			want := map[string]string{}
			for range r.IntN(5) {
				l := labels.Label{Name: names[r.IntN(1+r.IntN(len(names)))], Value: values[r.IntN(len(values))]}
				ls = append(ls, l)
				sent = append(sent, l.Name+"="+l.Value)
				want[l.Name] = l.Value
			}
			for _, x := range extra {
				if x.override {
					delete(want, x.Name)
				}
				want[x.Name] = cmp.Or(want[x.Name], x.Value)
			}

			b.build(&key, ls)
			wantKey := model.AppendKey(nil, labels.FromMap(want))
			require.Equal(t, string(wantKey), string(key.bytes), "%q with %v", ls, extra)
			require.Equal(t, want[metricName] == "" || model.CheckKey(wantKey) != nil, key.invalid != nil, "%q with %v", ls, extra)

			// Equal keys have the same hash exactly if they were sent with the same labels.
			input := fmt.Sprint(wantKey, slices.Sorted(slices.Values(sent)))
			hash := fmt.Sprint(wantKey, key.discarded)
			require.Equal(t, cmp.Or(inputs[input], key.discarded), key.discarded)
			require.Equal(t, cmp.Or(hashes[hash], input), input)
			inputs[input] = key.discarded
			hashes[hash] = input
		}
	}
}

func TestRangeTableMatchesMap(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	var table rangeTable
	table.reset()

	want := map[uint64]int64{}
	for i := range int64(5 * recentSamples) {
		hash := r.Uint64N(2*recentSamples) * 0x9e3779b97f4a7c15
		first, isKnown := want[hash]
		got := table.findOrAdd(seriesRange{hash: hash, from: i})
		if isKnown != (got != nil) || isKnown && got.from != first {
			t.Fatalf("series %d: got %v, want %d", i, got, first)
		}

		if !isKnown {
			if len(want) == recentSamples {
				clear(want)
			}
			want[hash] = i
		}
	}
}
