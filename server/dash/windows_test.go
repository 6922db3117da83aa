package dash_test

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/dash"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const day = 24 * time.Hour

type windowPoint struct {
	Start, Timestamp string
	Value            float64
	Histogram        struct{ Count, Sum float64 }
	Open             bool
}

type windowResponse struct {
	Timezone string
	Data     []windowPoint
	Series   []struct{ Data []windowPoint }
}

func (r windowResponse) values() (list []float64) {
	for _, p := range r.Data {
		list = append(list, p.Value)
	}
	return list
}

func (f *fixture) windows(t *testing.T, args ...string) (res windowResponse) {
	t.Helper()
	code, body := f.get(dash.PathHistorical, args...)
	require.Equal(t, 200, code, body)
	require.NoError(t, json.Unmarshal([]byte(body), &res))
	return res
}

// addQuarterHours stores the samples of five days until end. Each quarter of an hour adds 15 to minutes_total, and
// has a sample of 15 in minutes.
func (f *fixture) addQuarterHours(t *testing.T, end time.Time) {
	for i := range 5*96 + 1 {
		age := noon.Sub(end) + 5*day - time.Duration(i)*15*time.Minute
		f.add(t, "minutes_total", age, float64(15*i), nil)
		f.add(t, "minutes", age, 15, nil)
	}
}

func TestWindowsFollowTheLocalClock(t *testing.T) {
	for _, c := range []struct {
		zone, granularity, period, end string
		minutes                        []float64 // of each window
		secondStart                    string
	}{
		{"Europe/Berlin", "1d", "3d", "2025-04-01T09:00:00Z", []float64{1440, 1380, 1440}, "2025-03-30T00:00:00.000+01:00"},
		{"Europe/Berlin", "1d", "3d", "2025-10-28T09:00:00Z", []float64{1440, 1500, 1440}, "2025-10-26T00:00:00.000+02:00"},
		{"Europe/Berlin", "1h", "3h", "2025-10-26T02:00:00Z", []float64{60, 60, 60}, "2025-10-26T02:00:00.000+02:00"},
		{"Europe/Berlin", "1h", "3h", "2025-03-30T03:00:00Z", []float64{60, 60, 60}, "2025-03-30T03:00:00.000+02:00"},
		{"Europe/Berlin", "2h", "6h", "2025-10-26T05:00:00Z", []float64{120, 180, 120}, "2025-10-26T02:00:00.000+02:00"},
		{"Europe/Berlin", "6h", "18h", "2025-03-30T10:00:00Z", []float64{360, 300, 360}, "2025-03-30T00:00:00.000+01:00"},
		// Midnight is skipped, occurs twice, and is postponed.
		{"America/Havana", "1d", "3d", "2025-03-11T12:00:00Z", []float64{1440, 1380, 1440}, "2025-03-09T01:00:00.000-04:00"},
		{"America/Havana", "1d", "3d", "2025-11-04T12:00:00Z", []float64{1440, 1500, 1440}, "2025-11-02T00:00:00.000-04:00"},
		{"America/Santiago", "1d", "3d", "2025-04-07T12:00:00Z", []float64{1440, 1500, 1440}, "2025-04-05T00:00:00.000-03:00"},
		{"Asia/Kolkata", "1d", "3d", "2025-06-04T12:00:00Z", []float64{1440, 1440, 1440}, "2025-06-02T00:00:00.000+05:30"},
		{"Asia/Kathmandu", "1h", "3h", "2025-06-04T12:00:00Z", []float64{60, 60, 60}, "2025-06-04T15:00:00.000+05:45"},
		{"Australia/Lord_Howe", "1d", "3d", "2025-10-07T00:00:00Z", []float64{1440, 1410, 1440}, "2025-10-05T00:00:00.000+10:30"},
		// December 30 was skipped.
		{"Pacific/Apia", "1d", "3d", "2012-01-02T00:00:00Z", []float64{1440, 1440, 1440}, "2011-12-31T00:00:00.000+14:00"},
	} {
		t.Run(c.zone+" "+c.granularity+" "+c.end, func(t *testing.T) {
			end, err := time.Parse(time.RFC3339, c.end)
			require.NoError(t, err)
			f := newFixture(t, nil)
			f.addQuarterHours(t, end)

			for agg, metric := range map[string]string{"increase": "minutes_total", "sum": "minutes"} {
				res := f.windows(t, "metric", metric, "agg", agg, "timezone", c.zone, "granularity", c.granularity, "period", c.period, "end", c.end)
				require.Equal(t, c.minutes, res.values(), agg)
				require.Equal(t, c.secondStart, res.Data[1].Start, agg)
				require.Equal(t, c.secondStart, res.Data[0].Timestamp, agg)
				require.Equal(t, c.zone, res.Timezone)
				require.Len(t, res.Series, 1)
				require.Equal(t, res.Data, res.Series[0].Data)
			}
		})
	}
}

func TestOpenWindowStartsAtLocalMidnight(t *testing.T) {
	f := newFixture(t, nil)
	f.addQuarterHours(t, noon.Truncate(time.Hour))

	for zone, want := range map[string]windowPoint{
		"Asia/Kolkata": {Start: "2026-03-04T00:00:00.000+05:30", Timestamp: "2026-03-04T17:30:30.000+05:30", Value: 1050, Open: true},
		"":             {Timestamp: "2026-03-04T12:00:30.000Z", Value: 720, Open: true},
	} {
		res := f.windows(t, "metric", "minutes_total", "agg", "increase", "granularity", "1d", "timezone", zone, "open", "true")
		require.Equal(t, want, res.Data[1])
	}
}

func TestIncreasesAddUp(t *testing.T) {
	f := newFixture(t, nil)
	r := rand.New(rand.NewPCG(1, 2))
	zone, err := time.LoadLocation("America/St_Johns")
	require.NoError(t, err)

	// The counters have irregular samples, gaps, stale markers and resets.
	byDate := map[string]float64{}
	for _, series := range []string{`revenue{shop="a"}`, `revenue{shop="b"}`} {
		total := 1000.0
		for age := 12 * day; age > 0; age -= time.Duration(2+r.IntN(4000)) * time.Second {
			if r.IntN(40) == 0 {
				f.add(t, series, age, math.Float64frombits(value.StaleNaN), nil)
				age -= min(age, 9*time.Hour)
			}
			if total > 500 && r.IntN(20) == 0 {
				total = 0
			}
			amount := float64(r.IntN(100))
			total += amount
			byDate[noon.Add(-age-time.Millisecond).In(zone).Format(time.DateOnly)] += amount
			f.add(t, series, age, total, nil)
		}
	}

	for _, granularity := range []string{"1d", "1h", "5m"} {
		res := f.windows(t, "metric", "revenue", "agg", "increase", "timezone", zone.String(), "period", "10d", "granularity", granularity, "end", "2026-03-04T00:00:00-03:30")
		sums := map[string]float64{}
		for _, p := range res.Data {
			sums[p.Start[:len(time.DateOnly)]] += p.Value
		}
		require.Len(t, sums, 10)
		for date, sum := range sums {
			require.Equal(t, byDate[date], sum, "%s by %s", date, granularity)
		}
	}
}

func TestIncreaseAtTheStartOfASeries(t *testing.T) {
	f := newFixture(t, nil)
	f.add(t, "interrupted", 20*time.Hour, 100, nil)
	f.add(t, "interrupted", 19*time.Hour, 110, nil)
	f.add(t, "single", 90*time.Minute, 5, nil)
	for _, name := range []string{"interrupted", "new"} {
		f.add(t, name, 90*time.Minute, 150, nil)
		f.add(t, name, 30*time.Minute, 152, nil)
	}

	for name, want := range map[string][]float64{"interrupted": {40, 2}, "new": {2}, "single": nil} {
		require.Equal(t, want, f.windows(t, "metric", name, "agg", "increase", "period", "2h").values(), name)
	}
}

func TestIncreaseOfDeltas(t *testing.T) {
	// Unless the samples are recorded as deltas, each new start is a reset, which has the same result.
	for _, kind := range []temporality.Kind{temporality.Delta, temporality.Unspecified, temporality.Cumulative} {
		f := newFixture(t, nil)
		b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings("__name__", "orders")), To: 4}}, V: []float64{3, 4, 5, 6}}
		for age := 105 * time.Minute; age > 0; age -= 30 * time.Minute {
			at := noon.Add(-age)
			b.T = append(b.T, at.UnixMilli())
			b.ST = append(b.ST, temporality.Record(kind, at.UnixMilli(), at.Add(-30*time.Minute).UnixMilli()))
		}
		_, err := f.store.Append(t.Context(), b)
		require.NoError(t, err)

		require.Equal(t, []float64{7, 11}, f.windows(t, "metric", "orders", "agg", "increase", "period", "2h").values(), "%v", kind)
	}
}

func TestIncreaseOfNativeHistogram(t *testing.T) {
	f := newFixture(t, nil)
	for i, count := range []uint64{10, 14, 3} {
		f.add(t, "h", time.Duration(70-25*i)*time.Minute, 0, &histogram.Histogram{Count: count, ZeroCount: count, Sum: 2 * float64(count)})
	}

	res := f.windows(t, "metric", "h", "agg", "increase", "period", "1h")
	require.Empty(t, res.Data)
	require.Equal(t, struct{ Count, Sum float64 }{7, 14}, res.Series[0].Data[0].Histogram)
}

func TestWindowErrors(t *testing.T) {
	f := newFixture(t, &dash.Options{MaxResponseBytes: 1000})
	f.addQuarterHours(t, noon)

	for _, c := range []struct{ metric, period, want string }{
		{"minutes_total", "2d", "1000 response bytes"},
		{`{__name__=~"minutes.*"}`, "3h", "same labelset"},
	} {
		code, body := f.get(dash.PathHistorical, "metric", c.metric, "agg", "increase", "period", c.period)
		require.Equal(t, 422, code, body)
		require.Contains(t, body, c.want)
	}

	for _, zone := range []string{"Berlin", "Local", "Europe", "+02:00"} {
		code, body := f.get(dash.PathHistorical, "metric", "minutes", "timezone", zone)
		require.Equal(t, 400, code, body)
		require.Contains(t, body, "not an IANA time zone name")
	}
}
