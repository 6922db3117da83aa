package samplediff

import (
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

func compare(t *testing.T, reference, tested Server) *Comparison {
	t.Helper()
	c, err := Compare(t.Context(), CompareOptions{Options: halfDay(), Reference: reference, Tested: tested})
	require.NoError(t, err)
	return c
}

func at(t int64) time.Time { return time.UnixMilli(t).UTC() }

//tier:long
func TestCompareNamesDifferencesWithEveryWindowLength(t *testing.T) {
	all := scrapes(0, 12*hour)
	changed := slices.Clone(all)
	changed[3].v = -1
	for _, windowBytes := range []int{0, 20_000, 1} {
		reference := newFake(map[string][]sample{keyOf("equal"): all, keyOf("gap"): all, keyOf("changed"): all, keyOf("doubled"): all})
		tested := newFake(map[string][]sample{
			keyOf("equal"):   slices.Concat(all[100:], all), // out of order and repeated
			keyOf("gap"):     slices.Concat(scrapes(0, 5*hour), scrapes(7*hour, 12*hour)),
			keyOf("changed"): changed,
			keyOf("doubled"): slices.Concat(all, scrapes(11*hour+second, 12*hour)),
		})
		o := CompareOptions{Options: halfDay(), Reference: Server{Source: reference}, Tested: Server{Source: tested}}
		o.WindowBytes = windowBytes
		c, err := Compare(t.Context(), o)
		require.NoError(t, err)
		require.ElementsMatch(t, []Difference{
			{Kind: Value, Series: `{__name__="changed"}`, Samples: 1, First: at(3 * minute), Last: at(3 * minute), Got: "-1", Want: "180"},
			{Kind: Missing, Series: `{__name__="gap"}`, Samples: 120, First: at(5 * hour), Last: at(7*hour - minute), Want: "18000"},
			{Kind: Extra, Series: `{__name__="doubled"}`, Samples: 60, First: at(11*hour + second), Last: at(12*hour - 59*second), Got: "39601"},
		}, c.Differences.List, "limit %d", windowBytes)
		require.Equal(t, 4*len(all)-121, c.Equal)
		require.Equal(t, windowBytes != 1, reference.longest == 6*hour, "time is divided only if one series exceeds the limit")
	}
}

func TestCompareIgnoresLabelsButFindsSplitSeries(t *testing.T) {
	samples := scrapes(0, hour)
	ignored := map[string]string{"site": "here"}
	reference := Server{Source: newFake(map[string][]sample{keyOf("a"): samples, keyOf("b"): samples}), IgnoreLabels: ignored}
	tested := Server{IgnoreLabels: ignored, Source: newFake(map[string][]sample{
		keyOf("a", "site", "here"): samples, keyOf("a", "site", "there"): samples,
		keyOf("b"): samples[:30], keyOf("b", "site", "here"): samples[30:],
	})}
	c := compare(t, reference, tested)
	require.Equal(t, 120, c.Equal)
	require.Equal(t, map[Kind]int{Extra: 60, Split: 60}, c.Differences.Samples)

	c, err := Compare(t.Context(), CompareOptions{Options: halfDay(), Reference: reference, Tested: tested, IgnoreExtraSeries: true})
	require.NoError(t, err)
	require.Equal(t, map[Kind]int{Split: 60}, c.Differences.Samples)
}

func TestCompareFindsLostTemporality(t *testing.T) {
	server := func(kind temporality.Kind, isStrandline bool) Server {
		s := sample{t: 2000, st: temporality.Record(kind, 2000, 1000), v: 7}
		return Server{Source: newFake(map[string][]sample{keyOf("m"): {s}}), HasTemporality: isStrandline}
	}
	primary := server(temporality.Delta, true)
	require.Equal(t, 1, compare(t, primary, server(temporality.Delta, true)).Equal)
	require.Equal(t, 1, compare(t, primary, server(temporality.Unrecorded, false)).Equal)
	want := Difference{Kind: Value, Series: `{__name__="m"}`, Samples: 1, First: at(2000), Last: at(2000), Got: "7", Want: "7 (delta)"}
	require.Equal(t, []Difference{want}, compare(t, primary, server(temporality.Unrecorded, true)).Differences.List)
}

func TestCompareAllowsForTheFidelityOfAServer(t *testing.T) {
	tested := Server{Source: newFake(map[string][]sample{keyOf("m"): {{t: 1, v: 1.0 / 3}, {t: 2, v: math.NaN()}, {t: 3, v: staleMarker()}, {t: 4, v: 1}}})}
	rounded := newFake(map[string][]sample{keyOf("m"): {{t: 1, v: 0.333333333333}, {t: 4, v: 1.000001}}})
	for fidelity, want := range map[Fidelity]map[Kind]int{
		Exact:           {Value: 2, Extra: 2},
		VictoriaMetrics: {Value: 1, Extra: 1}, // it stores stale markers
		QueryAPI:        {Value: 2, Extra: 1}, // it returns NaN
	} {
		require.Equal(t, want, compare(t, Server{Source: rounded, Fidelity: fidelity}, tested).Differences.Samples, "fidelity %d", fidelity)
	}
}

func TestCompareHistograms(t *testing.T) {
	reference := newFake(map[string][]sample{keyOf("h"): {histogramAt(1, 1, 2), histogramAt(2, 1, 2), histogramAt(3, 1, 2)}})
	tested := newFake(map[string][]sample{keyOf("h"): {
		histogramAt(1, 0, 0, 2), // with an empty bucket
		histogramAt(2, 2, 2),    // in another bucket
		{t: 3, v: 2},
	}})
	c := compare(t, Server{Source: reference}, Server{Source: tested})
	require.Equal(t, 1, c.Equal)
	require.Equal(t, map[Kind]int{Value: 2}, c.Differences.Samples)
}

func TestCompareChecksTheKeptSamplesOfDownsampledData(t *testing.T) {
	raw := scrapes(0, 30*minute)
	raw[5].t += 7 // No estimate has this timestamp.
	raw[26].v++
	tested := newFake(nil)
	tested.summaries = map[string]model.Summary{keyOf("m"): halfHourSummary()}
	c := compare(t, Server{Source: newFake(map[string][]sample{keyOf("m"): raw})}, Server{Source: tested})
	require.Equal(t, []Difference{
		{Kind: Value, Series: `{__name__="m"}`, Samples: 1, First: at(26 * minute), Last: at(26 * minute), Got: "1560", Want: "1561"},
	}, c.Differences.List)
	require.GreaterOrEqual(t, c.Downsampled, 2)
}

func TestListOfDifferencesIsLimited(t *testing.T) {
	reference := newFake(nil)
	for i := range maxListed + 5 {
		reference.series[keyOf("m", "i", strconv.Itoa(i))] = scrapes(0, minute)
	}
	d := compare(t, Server{Source: reference}, Server{Source: newFake(nil)}).Differences
	require.Len(t, d.List, maxListed)
	require.True(t, d.Truncated)
	require.Equal(t, maxListed+5, d.Total())
}

func TestCompareIgnoresTheFormatOfBounds(t *testing.T) {
	samples := scrapes(0, hour)
	reference := newFake(map[string][]sample{keyOf("a_bucket", "le", "1"): samples, keyOf("b_bucket", "le", "1"): samples})
	tested := newFake(map[string][]sample{
		keyOf("a_bucket", "le", "1.0"): samples,
		keyOf("b_bucket", "le", "1"):   samples[:30],
		keyOf("b_bucket", "le", "1.0"): samples[30:],
	})
	c := compare(t, Server{Source: reference}, Server{Source: tested})
	require.Equal(t, 120, c.Equal)
	require.Equal(t, map[Kind]int{Split: 60}, c.Differences.Samples)
}
