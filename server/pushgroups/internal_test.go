package pushgroups

import (
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestDueSlots(t *testing.T) {
	c := schedule{interval: 15, delay: 2, node: "a"}
	for name, tc := range map[string]struct {
		done progress
		now  int64
		want []int64
	}{
		"another clock may be before the slot": {progress{285, "a"}, 301, nil},
		"its own turn":                         {progress{285, "a"}, 302, []int64{300}},
		"the turn of another node":             {progress{285, "b"}, 306, nil},
		"the other node is late":               {progress{285, "b"}, 307, []int64{300}},
		"the other node has missed a slot":     {progress{270, "b"}, 302, []int64{285, 300}},
		"after a downtime":                     {progress{15, "b"}, 302, []int64{240, 255, 270, 285, 300}},
		"this clock is slightly behind":        {progress{315, "b"}, 316, nil},
		"a clock was far ahead":                {progress{900, "b"}, 302, []int64{300}},
	} {
		require.Equal(t, tc.want, c.due(tc.done, tc.now), name)
	}

	require.Equal(t, []int64{300}, c.after(271, []int64{270, 285, 300}))
	require.Empty(t, c.after(301, []int64{300}), "the push is newer")
	require.Equal(t, []int64{300}, c.after(3_600_000, []int64{300}), "the clock of the push was wrong")
}

func FuzzDecodeGroup(f *testing.F) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m"))
	native := encodeHistogram(&model.HistogramSample{H: &histogram.Histogram{Count: 1, ZeroCount: 1}})
	g := &group{key: groupPrefix, series: []series{{key: key, pushedAt: 2, start: 1, value: 3}, {key: key, histogram: native}}}
	seed, err := g.change()
	require.NoError(f, err)
	f.Add(seed.Value)

	f.Fuzz(func(t *testing.T, record []byte) {
		g, err := decodeGroup(record)
		if err != nil {
			require.NotEqual(t, seed.Value, record)
			return
		}

		var b model.Batch
		for i := range g.series {
			g.series[i].addTo(&b, g.series[i].key, 1)
		}
		require.Equal(t, len(g.series), len(b.T)+len(b.Hist))
	})
}
