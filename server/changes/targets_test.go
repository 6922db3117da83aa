package changes_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// addExporter adds a target with 20 metrics, some of whose labels are specific to it.
func (d *dataset) addExporter(job, instance string, life span) {
	target := fmt.Sprintf(`job=%q,instance=%q`, job, instance)
	alive := func(v float64) func(int) float64 {
		return func(i int) float64 { return life.pick(i, v, math.NaN()) }
	}

	d.gauge("up{"+target+"}", alive(1))
	d.counter(`requests_total{code="200",`+target+"}", 0, alive(50))
	for k := range 9 {
		d.gauge(fmt.Sprintf(`%s_level_%d{%s}`, job, k, target), alive(7))
		d.counter(fmt.Sprintf(`%s_events_%d_total{device=%q,%s}`, job, k, instance, target), 0, alive(100))
	}
}

func TestNewTargetsHaveOneRowPerJob(t *testing.T) {
	t.Parallel()
	for _, from := range []int{150, 155, 160, 170} {
		d := &dataset{}
		d.addExporter("node", "a", span{0, scrapes})
		d.addExporter("node", "b", span{from, scrapes})
		d.addExporter("node", "c", span{from + 2, scrapes})
		d.addExporter("db", "d", span{from, scrapes})
		d.gauge(`queue{job="node",instance="a"}`, step(100, 130))

		res := find(t, d, selection())
		require.Len(t, res.Data.Changes, 3, "from %d: %v", from, res)
		require.True(t, matcherOf("queue")(res.Data.Changes[0].Metric), "%v", res)
		for _, c := range res.Data.Changes[1:] {
			require.GreaterOrEqual(t, c.NewTargetMetrics, 10, "%v", res)
			require.Equal(t, "series", c.Measure)
			require.Equal(t, c.Before == 0, c.BeforeUnknown, "%v", res)
		}
	}
}

func TestNewTargetDoesNotHideChanges(t *testing.T) {
	t.Parallel()
	for cause, add := range map[string]func(d *dataset){
		`requests_total{code="500",instance="a"}`: func(d *dataset) {
			d.counter(`requests_total{code="500",job="node",instance="a"}`, 0, step(math.NaN(), 5))
		},
		`requests_total{code="500",instance="canary"}`: func(d *dataset) {
			d.counter(`requests_total{code="500",job="node",instance="canary"}`, 0, lasting(math.NaN(), 5))
		},
		`node_level_3{instance="canary"}`: func(d *dataset) {
			d.matching(`node_level_3{instance="canary"}`)[0].apply(span{160, scrapes}, func(int, float64) float64 { return 700 })
		},
		`up{instance="a"}`: func(d *dataset) {
			d.matching(`up{instance="a"}`)[0].apply(selection(), func(int, float64) float64 { return 0 })
		},
	} {
		d := &dataset{}
		d.addExporter("node", "a", span{0, scrapes})
		d.addExporter("node", "canary", span{160, scrapes})
		add(d)

		res := find(t, d, selection())
		require.Len(t, res.Data.Changes, 2, "%v", res)
		require.True(t, matcherOf(cause)(res.Data.Changes[0].Metric), "%s: %v", cause, res)
	}
}

func TestNewCounterHasNoEarlierValues(t *testing.T) {
	t.Parallel()
	d := &dataset{}
	d.counter(`x_total{code="200"}`, 0, constant(100))
	d.counter(`x_total{code="500"}`, 0, lasting(math.NaN(), 80))

	for _, res := range []response{find(t, d, selection()), findMatching(t, d, "x_total")} {
		require.True(t, res.Data.Changes[0].BeforeUnknown)
		require.Contains(t, res.body, `"before":0`, "clients of 0.7.0 expect a number")
		require.Equal(t, make([]*float64, 48), res.Data.Changes[0].Values[:48])
	}
}
