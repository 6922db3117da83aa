package dash_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/dash"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// addEvery stores a constant at regular times, from one age to a lower one, both inclusive.
func (f *fixture) addEvery(t *testing.T, series string, from, to, interval time.Duration, v float64) {
	for age := from; age >= to; age -= interval {
		f.add(t, series, age, v, nil)
	}
}

// addOrders stores the first two samples of a new counter, each of which adds n.
func (f *fixture) addOrders(t *testing.T, ls labels.Labels, age time.Duration, n float64) {
	first := noon.Add(-age).UnixMilli()
	_, err := f.store.Append(t.Context(), &model.Batch{
		Series: []model.BatchSeries{{Key: model.AppendKey(nil, ls), To: 2}},
		T:      []int64{first, first + 15_000}, ST: []int64{first - 5000, first - 5000}, V: []float64{n, 2 * n},
	})
	require.NoError(t, err)
}

type currentValue struct {
	Value  any
	Series []struct {
		Labels map[string]string
		Value  any
	}
}

func (f *fixture) current(t *testing.T, metric string, args ...string) currentValue {
	t.Helper()
	code, body := f.get(dash.PathRealtime, append(args, "metrics", metric)...)
	require.Equal(t, 200, code, body)

	var res struct{ Metrics map[string]currentValue }
	require.NoError(t, json.Unmarshal([]byte(body), &res))
	return res.Metrics[metric]
}

func TestConstantGaugeThroughRedeploys(t *testing.T) {
	const interval, lifetime = 15 * time.Second, 20 * time.Minute
	for _, hasMarkers := range []bool{false, true} {
		// The time from the last sample of an instance to the first of its successor.
		for _, pause := range []time.Duration{-4 * time.Second, 3 * time.Second, interval, 26 * time.Second} {
			f := newFixture(t, nil)
			for slot := range 3 {
				for first := 10*time.Hour + time.Duration(slot)*time.Second; first > 0; first -= lifetime + pause {
					series := fmt.Sprintf(`users{slot="%d",instance="%d"}`, slot, first)
					f.addEvery(t, series, first, max(first-lifetime, 0), interval, 100)
					if marker := first - lifetime - interval; hasMarkers && marker > 0 {
						f.add(t, series, marker, math.Float64frombits(value.StaleNaN), nil)
					}
				}
			}

			for _, agg := range []string{"avg", "min", "max"} {
				if pause < 0 && agg != "min" {
					continue // Both instances have reported users for some seconds.
				}
				res := f.windows(t, "metric", "users", "agg", agg, "reduce", "sum", "period", "9h", "granularity", "3h", "open", "true")
				require.Equal(t, []float64{300, 300, 300, 300}, res.values(), "%s with a pause of %s, markers: %t", agg, pause, hasMarkers)
			}

			res := f.windows(t, "metric", "users", "by", "slot", "period", "9h", "granularity", "9h")
			require.Len(t, res.Series, 3)
			require.InDelta(t, 100, res.Series[2].Data[0].Value, 0.5)
			require.InDelta(t, 300, res.Data[0].Value, 1.5)
		}
	}
}

func TestGaugesAreCombinedAtEachInstant(t *testing.T) {
	f := newFixture(t, nil)
	const end = 30 * time.Second // the age of 12:00
	f.addEvery(t, `users{i="all"}`, end+time.Hour, 0, time.Minute, 10)
	f.addEvery(t, `users{i="quarter"}`, end+45*time.Minute, end+31*time.Minute, time.Minute, 40)
	f.addEvery(t, `hourly{i="a"}`, end+4*time.Hour, 0, time.Hour, 1)
	f.addEvery(t, `hourly{i="b"}`, end+210*time.Minute, 0, time.Hour, 2)

	for _, c := range []struct {
		metric, agg, reduce string
		want                float64
	}{
		{"users", "avg", "sum", 20}, {"users", "max", "sum", 50}, {"users", "min", "sum", 10},
		{"users", "avg", "max", 17.5}, {"users", "avg", "min", 10}, {"users", "max", "avg", 25}, {"users", "max", "max", 40},
		{"hourly", "avg", "sum", 3},
	} {
		res := f.windows(t, "metric", c.metric, "agg", c.agg, "reduce", c.reduce, "period", "1h")
		require.Equal(t, []float64{c.want}, res.values(), "%+v", c)
	}
}

func TestSparseGaugesAreCombined(t *testing.T) {
	for _, interval := range []time.Duration{2 * time.Hour, 24 * time.Hour} {
		f := newFixture(t, nil)
		for i := range 3 {
			f.addEvery(t, fmt.Sprintf(`stock{warehouse="%d"}`, i), 6*24*time.Hour+time.Duration(i)*10*time.Minute, 0, interval, 100)
		}
		require.Equal(t, []float64{300, 300, 300}, f.windows(t, "metric", "stock", "period", "3d", "granularity", "1d").values(), interval)
	}
}

func TestRealtimeOmitsEndedSeriesButNotLateOnes(t *testing.T) {
	const s = time.Second
	type lifetime struct{ first, last time.Duration }
	for name, c := range map[string]struct {
		series []lifetime
		want   any
	}{
		"late":             {[]lifetime{{602 * s, 2 * s}, {620 * s, 20 * s}}, 200.0},
		"missed a sample":  {[]lifetime{{602 * s, 2 * s}, {633 * s, 33 * s}}, 200.0},
		"backlog":          {[]lifetime{{602 * s, 2 * s}, {660 * s, 60 * s}}, 200.0},
		"fewer instances":  {[]lifetime{{32 * s, 2 * s}, {645 * s, 45 * s}, {646 * s, 46 * s}}, 100.0},
		"replaced":         {[]lifetime{{1 * s, 1 * s}, {616 * s, 16 * s}}, 100.0},
		"added":            {[]lifetime{{1 * s, 1 * s}, {610 * s, 10 * s}}, 200.0},
		"added with a lag": {[]lifetime{{8 * s, 8 * s}, {619 * s, 19 * s}}, 200.0},
		"all late":         {[]lifetime{{720 * s, 120 * s}, {725 * s, 125 * s}}, 200.0},
		"all ended":        {[]lifetime{{900 * s, 300 * s}, {905 * s, 305 * s}}, nil},
		"pushed once":      {[]lifetime{{602 * s, 2 * s}, {200 * s, 200 * s}}, 200.0},
	} {
		f := newFixture(t, nil)
		for i, l := range c.series {
			f.addEvery(t, fmt.Sprintf(`users{i="%d"}`, i), l.first, l.last, 15*s, 100)
		}
		require.Equal(t, c.want, f.current(t, "users").Value, name)
	}
}

func TestGroupsAndTheirLimit(t *testing.T) {
	f := newFixture(t, &dash.Options{MaxSeries: 2})
	for i, country := range []string{"DE", "DE", "DE", "FR"} {
		f.addOrders(t, labels.FromStrings("__name__", "orders_total", "shop.country", country, "i", fmt.Sprint(i)), 50*time.Second, float64(1+i))
	}
	request := []string{"metric", "orders_total", "agg", "increase", "period", "1h"}

	byCountry := f.history(t, append(request, "by", "shop.country")...)
	require.Equal(t, 20.0, byCountry.Data[0].Value)
	require.Len(t, byCountry.Series, 2)
	require.Equal(t, map[string]string{"shop.country": "DE"}, byCountry.Series[0].Labels)
	require.Equal(t, 12.0, byCountry.Series[0].Data[0].Value)
	require.Equal(t, 5.0, f.history(t, append(request, "by", "shop.country", "reduce", "avg")...).Data[0].Value, "the mean of the series, not of the groups")
	require.Len(t, f.history(t, append(request, "by", "")...).Series, 1)

	_, body := f.get(dash.PathHistorical, request...)
	require.Contains(t, body, `"value":20}],"series":[],"warnings":["the series are combined but not listed`)

	for _, agg := range []string{"increase", "avg"} {
		code, body := f.get(dash.PathHistorical, "metric", "orders_total", "agg", agg, "by", "i")
		require.Equal(t, 422, code, body)
		require.Contains(t, body, "dashboard-max-series")
	}

	latest := f.current(t, "orders_total", "by", "shop.country")
	require.Equal(t, []any{20.0, 12.0, 8.0}, []any{latest.Value, latest.Series[0].Value, latest.Series[1].Value})
}

func TestRealtimeIncrease(t *testing.T) {
	f := newFixture(t, nil)
	f.addOrders(t, labels.FromStrings("__name__", "orders_total", "country", "DE"), 70*time.Second, 5)
	f.addOrders(t, labels.FromStrings("__name__", "orders_total", "country", "FR"), 20*time.Second, 2)

	require.Equal(t, 9.0, f.current(t, "orders_total", "agg", "increase").Value)
	require.Equal(t, 14.0, f.current(t, "orders_total", "window", "5m").Value)
	require.Equal(t, 0.125, f.current(t, "orders_total", "window", "32s", "agg", "rate").Value)
	require.Equal(t, 4.0, f.current(t, "orders_total", "window", "1m", "by", "country").Series[1].Value)
	require.Nil(t, f.current(t, "absent_total", "window", "1m").Value)
}

func TestCalendarWindows(t *testing.T) {
	f := newFixture(t, nil)
	for hours := range 16 * 31 * 24 {
		f.add(t, "hours_total", 30*time.Second+time.Duration(hours)*time.Hour, float64(1e5-hours), nil)
	}

	for _, c := range []struct {
		granularity, period, end, firstStart string
		hours                                []float64
	}{
		{"1M", "3M", "2025-05-10T00:00:00Z", "2025-02-01T00:00:00.000+01:00", []float64{28 * 24, 31*24 - 1, 30 * 24}},
		{"1M", "60d", "2025-11-30T23:00:00Z", "2025-10-01T00:00:00.000+02:00", []float64{31*24 + 1, 30 * 24}},
		{"3M", "", "", "2025-10-01T00:00:00.000+02:00", []float64{92*24 + 1}},
		{"1y", "1y", "", "2025-01-01T00:00:00.000+01:00", []float64{365 * 24}},
		{"1w", "2w", "2025-04-09T00:00:00Z", "2025-03-24T00:00:00.000+01:00", []float64{167, 168}},
		{"7d", "1M", "", "2026-02-02T00:00:00.000+01:00", []float64{168, 168, 168, 168}},
	} {
		res := f.windows(t, "metric", "hours_total", "agg", "increase", "timezone", "Europe/Berlin", "granularity", c.granularity, "period", c.period, "end", c.end)
		require.Equal(t, c.hours, res.values(), "%+v", c)
		require.Equal(t, c.firstStart, res.Data[0].Start, "%+v", c)
	}
}

// incompleteNode omits a shard from every read, with a warning that needs escaping.
type incompleteNode struct{ topology.Standalone }

func (incompleteNode) Warnings(context.Context) []string { return []string{"a \"shard\"\nis missing"} }

func TestCSV(t *testing.T) {
	f := newFixture(t, &dash.Options{Node: incompleteNode{}})
	for country, amounts := range map[string][2]float64{"007": {1e6 + 0.1, 1e6 + 12.44}, "=1+1": {0.1, 0.3}} {
		f.add(t, fmt.Sprintf(`revenue{country=%q}`, country), 20*day, amounts[0], nil)
		f.add(t, fmt.Sprintf(`revenue{country=%q}`, country), 19*day, amounts[1], nil)
	}
	f.add(t, "h", 20*day, 0, &histogram.Histogram{})
	f.add(t, "h", 19*day, 0, &histogram.Histogram{Count: 2, ZeroCount: 2, Sum: 5})

	const february = "2026-02-01 00:00:00,2026-03-01 00:00:00,"
	for params, want := range map[string]string{
		"metric=revenue&by=country": "start,end,country,value\r\n" + february + "'007,12.34\r\n" + february + "'=1+1,0.2\r\n",
		"metric=revenue":            "start,end,value\r\n" + february + "12.54\r\n",
		"metric=h":                  "start,end,value,count,sum\r\n" + february + ",2,5\r\n",
	} {
		for range 2 { // the second time from the cache
			var rc fasthttp.RequestCtx
			rc.Request.SetRequestURI(dash.PathHistorical + "?agg=increase&granularity=1M&timezone=Asia/Tokyo&format=csv&" + params)
			require.True(t, routingtest.Serve(&rc, f.d))
			require.Equal(t, "\ufeff"+want, string(rc.Response.Body()))
			require.Equal(t, "text/csv; charset=utf-8", string(rc.Response.Header.ContentType()))
			require.Equal(t, `"a \"shard\"\nis missing"`, string(rc.Response.Header.Peek(api.HeaderWarning)))
		}
	}
}

func TestParameters(t *testing.T) {
	f := newFixture(t, nil)
	for path, metric := range map[string]string{dash.PathRealtime: "metrics", dash.PathHistorical: "metric"} {
		code, body := f.get(path, metric, "m", "consistency", "stale", "max_staleness", "1s", "partial", "false", "_", "1")
		require.Equal(t, 200, code, body)

		for want, args := range map[string][]string{
			`unknown parameter \"group_by\"`: {"group_by", "country"},
			"cannot group by":                {"by", "__name__"},
			"is not one of":                  {"agg", "median"},
		} {
			code, body := f.get(path, append(args, metric, "m")...)
			require.Equal(t, 400, code, body)
			require.Contains(t, body, want)
		}
	}
}
