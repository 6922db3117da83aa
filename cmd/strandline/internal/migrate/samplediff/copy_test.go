package samplediff

import (
	"context"
	"io"
	"math"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

func copyOptions(from, to *fakeServer, fidelity Fidelity) CopyOptions {
	return CopyOptions{Options: halfDay(), Source: from, Destination: &Server{Source: to, Fidelity: fidelity}, Sender: to}
}

func mustCopy(t *testing.T, o CopyOptions) *CopyResult {
	t.Helper()
	result, err := Copy(t.Context(), o)
	require.NoError(t, err)
	return result
}

func timestamps(samples []sample) (times []int64) {
	for _, s := range samples {
		times = append(times, s.t)
	}
	slices.Sort(times)
	return times
}

func TestCopySendsEachSampleOnce(t *testing.T) {
	all := scrapes(0, 12*hour)
	mixed := []sample{{t: 1, st: -5, v: 1}, histogramAt(2, 0, 1), {t: 3, v: staleMarker()}}
	from := newFake(map[string][]sample{keyOf("m"): all, keyOf("mixed"): mixed})
	to := newFake(map[string][]sample{keyOf("m"): slices.Clone(all[:100])}) // from an interrupted copy
	dryRun := copyOptions(from, to, Exact)
	dryRun.Sender = nil
	require.Equal(t, 623, mustCopy(t, dryRun).Unsent)
	for _, unsent := range []int{623, 0} {
		result := mustCopy(t, copyOptions(from, to, Exact))
		require.Equal(t, unsent, result.Unsent)
		require.Equal(t, Tally{Samples: 723}, result.Tally)
		require.Zero(t, result.Differences.Total())
	}
	require.Equal(t, 623, to.received)
	require.Equal(t, timestamps(all), timestamps(to.series[keyOf("m")]))
	require.EqualValues(t, -5, to.series[keyOf("mixed")][0].st)
}

func TestCopySkipsPeriodsThatTheDestinationHasScraped(t *testing.T) {
	own := slices.Concat(scrapes(30*second, 2*hour), scrapes(5*hour+30*second, 12*hour))
	want := timestamps(slices.Concat(own, scrapes(0, minute), scrapes(2*hour, 5*hour+second)))
	for _, windowBytes := range []int{0, 3000} {
		to := newFake(map[string][]sample{keyOf("m"): slices.Clone(own)})
		o := copyOptions(newFake(map[string][]sample{keyOf("m"): scrapes(0, 12*hour)}), to, Exact)
		o.WindowBytes = windowBytes
		result := mustCopy(t, o)
		require.Zero(t, result.Differences.Total())
		got := timestamps(to.series[keyOf("m")])
		require.Equal(t, want, got, "limit %d", windowBytes)
		require.Equal(t, 720, result.Overlapping+to.received)
	}
}

// The source has imported the destination's samples, except for the hour in which both scraped.
func TestCopyAddsNoSampleBetweenSharedAndOwnScrapes(t *testing.T) {
	own := scrapes(0, 3*hour)
	source := slices.Concat(scrapes(0, hour+second), scrapes(hour+30*second, 2*hour), scrapes(2*hour, 3*hour))
	to := newFake(map[string][]sample{keyOf("m"): slices.Clone(own)})
	result := mustCopy(t, copyOptions(newFake(map[string][]sample{keyOf("m"): source}), to, Exact))
	require.Equal(t, timestamps(own), timestamps(to.series[keyOf("m")]))
	require.Equal(t, 60, result.Overlapping)
}

func TestCopyDetectsSilentLoss(t *testing.T) {
	for name, c := range map[string]struct {
		change func(s *sample) (stored bool)
		want   map[Kind]int
	}{
		"retention":          {func(s *sample) bool { return s.t >= 2*hour }, map[Kind]int{Missing: 120}},
		"changed values":     {func(s *sample) bool { s.v++; return true }, map[Kind]int{Value: 720}},
		"changed timestamps": {func(s *sample) bool { s.t++; return true }, map[Kind]int{Missing: 720}},
	} {
		to := newFake(nil)
		to.store = func(key string, s sample) (string, sample) {
			if !c.change(&s) {
				return "", s
			}
			return key, s
		}
		result := mustCopy(t, copyOptions(newFake(map[string][]sample{keyOf("m"): scrapes(0, 12*hour)}), to, Exact))
		require.Equal(t, c.want, result.Differences.Samples, name)
	}
}

func TestCopyToVictoriaMetrics(t *testing.T) {
	custom := histogramAt(1, 0, 1)
	custom.histogram.H.Schema = histogram.CustomBucketsSchema
	from := newFake(map[string][]sample{
		keyOf("m"):      {{t: 1, v: 1.0 / 3}, {t: 2, v: math.NaN()}, {t: 3, v: staleMarker()}},
		keyOf("h"):      {histogramAt(1, 0, 2), histogramAt(2, 0, 3)},
		keyOf("custom"): {custom},
	})
	to := newFake(nil)
	to.store = func(key string, s sample) (string, sample) {
		if s.histogram != nil {
			return countKey(key), sample{t: s.t, v: s.v}
		}
		if !s.isStale() {
			s.v = math.Floor(s.v*1e12) / 1e12
		}
		return key, s
	}
	for range 2 {
		result := mustCopy(t, copyOptions(from, to, VictoriaMetrics))
		require.Equal(t, Tally{Samples: 6, NaN: 1, CustomBuckets: 1, Converted: 2}, result.Tally)
		require.Zero(t, result.Differences.Total())
		require.Equal(t, 4, to.received)
	}
}

func TestCopyExpandsDownsampledData(t *testing.T) {
	from := newFake(nil)
	from.summaries = map[string]model.Summary{keyOf("new"): halfHourSummary(), keyOf("raw"): halfHourSummary()}
	raw := scrapes(0, 30*minute)
	raw[1].t += 7
	raw[2].v += 1000
	to := newFake(map[string][]sample{keyOf("raw"): slices.Clone(raw)})
	result := mustCopy(t, copyOptions(from, to, Exact))
	require.Zero(t, result.Differences.Total())
	require.Equal(t, raw, to.series[keyOf("raw")], "estimates must not be mixed with raw samples")
	require.Len(t, to.series[keyOf("new")], 30)
	var sum float64
	for _, s := range to.series[keyOf("new")] {
		sum += s.v
	}
	require.InDelta(t, 60*29*30/2, sum, 1e-6, "the estimates must preserve the sum")
}

func TestCopyWaitsForTheDestinationAndSendsLateSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := newFake(map[string][]sample{keyOf("m"): scrapes(0, hour)})
		to := newFake(nil)
		readable := newFake(nil)
		var lastRead time.Time
		readable.onRead = func() {
			if time.Since(lastRead) > 0 { // A sample is not readable immediately.
				readable.series[keyOf("m")] = slices.Clone(to.series[keyOf("m")])
			}
			lastRead = time.Now()
		}
		o := copyOptions(from, readable, Exact)
		o.Sender = to
		o.VerifyWait = time.Minute
		o.Verifying = func() { from.series[keyOf("m")] = scrapes(0, hour+minute) }
		result := mustCopy(t, o)
		require.Zero(t, result.Differences.Total())
		require.Equal(t, 61, result.Samples)
		require.Equal(t, 61, to.received)
	})
}

func TestRepeatedCopyReportsRoundedValues(t *testing.T) {
	to := newFake(nil)
	to.store = func(key string, s sample) (string, sample) {
		s.v *= 1.001
		return key, s
	}
	o := copyOptions(newFake(map[string][]sample{keyOf("m"): scrapes(0, hour)}), to, Exact)
	for range 2 {
		require.Equal(t, map[Kind]int{Value: 59}, mustCopy(t, o).Differences.Samples)
	}
	o.Tolerance = 0.01
	require.Zero(t, mustCopy(t, o).Differences.Total())
	require.Equal(t, 60, to.received)
}

func TestCopyAcceptsOnlyValuesThatExistedBefore(t *testing.T) {
	to := newFake(nil)
	to.store = func(key string, s sample) (string, sample) {
		s.v++
		return key, s
	}
	o := copyOptions(newFake(map[string][]sample{keyOf("m"): scrapes(0, hour)}), to, Exact)
	o.IsOwn = func(labels.Labels) bool { return true }
	require.Equal(t, 60, mustCopy(t, o).Differences.Total())
	require.Zero(t, mustCopy(t, o).Differences.Total())
}

func TestCopyDividesBySeries(t *testing.T) {
	series := map[string][]sample{keyOf("large"): scrapes(0, hour)}
	for i := range 100 {
		id := strconv.Itoa(i)
		series[keyOf("small"+id)] = scrapes(0, hour)
		series[keyOf("large", "job", strconv.Itoa(i%2), "pod", id)] = scrapes(0, hour)
		series[keyOf("large", "pod", id)] = scrapes(0, hour)
	}
	for _, truncates := range []bool{false, true} {
		from := newFake(series)
		from.truncates = truncates
		to := newFake(nil)
		o := copyOptions(from, to, Exact)
		o.WindowBytes = 50_000
		result := mustCopy(t, o)
		require.Zero(t, result.Differences.Total())
		require.Equal(t, Tally{Samples: 60 * len(series)}, result.Tally)
		require.Equal(t, series, to.series)
		if !truncates {
			require.Equal(t, 2*len(series), from.seriesRead, "each series is read once to send it, and once to verify it")
		}
	}
}

type failingSender struct{}

func (failingSender) Send(context.Context, *model.Batch) (remotewrite.Result, error) {
	return remotewrite.Result{}, io.ErrClosedPipe
}

func TestCopyReturnsTheErrorOfARequest(t *testing.T) {
	for _, count := range []int64{1, 100_000} { // less than one buffer, and several
		var samples []sample
		for at := range count {
			samples = append(samples, sample{t: at})
		}
		_, err := Copy(t.Context(), CopyOptions{Options: halfDay(), Source: newFake(map[string][]sample{keyOf("m"): samples}), Sender: failingSender{}})
		require.ErrorIs(t, err, io.ErrClosedPipe)
	}
}

func TestCopyCountsSamplesBetweenSparseScrapes(t *testing.T) {
	from := newFake(map[string][]sample{keyOf("m"): {{t: 0}, {t: hour}, {t: 2 * hour}}})
	to := newFake(map[string][]sample{keyOf("m"): {{t: minute}, {t: hour + minute}}})
	require.Equal(t, 2, mustCopy(t, copyOptions(from, to, Exact)).Interleaved)
}

func TestCopyVerifiesBothValuesOfMergedSeries(t *testing.T) {
	from := newFake(map[string][]sample{keyOf("m"): {{t: 1, v: 1}, {t: 1, v: 5}}})
	to := newFake(nil)
	to.store = func(key string, s sample) (string, sample) { return key, sample{t: s.t, v: 1} }
	require.Equal(t, map[Kind]int{Value: 1}, mustCopy(t, copyOptions(from, to, Exact)).Differences.Samples)
}

func TestCopyVerifiesIgnoredLabelsThatTheSourceStores(t *testing.T) {
	from := newFake(map[string][]sample{
		keyOf("m"):                      {{t: 1, v: 1}},
		keyOf("m", "tenant", "a"):       {{t: 1, v: 2}},
		keyOf("m", "tenant", "b"):       {{t: 1, v: 2}},
		keyOf("m", "zone", "a"):         {{t: 1, v: 3}},
		keyOf("n", "tenant", "default"): {{t: 1, v: 4}},
	})
	to := newFake(nil)
	to.store = func(key string, s sample) (string, sample) {
		all := labels.NewBuilder(labels.FromStrings("receiver", "1", "tenant", "default", "zone", "default"))
		model.LabelsOf(key).Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
		return string(model.AppendKey(nil, all.Labels())), s
	}
	o := copyOptions(from, to, Exact)
	o.Destination.IgnoreLabels = map[string]string{"receiver": "", "tenant": "", "zone": ""}
	require.Empty(t, mustCopy(t, o).Differences.List)
	require.Zero(t, mustCopy(t, o).Unsent)
	delete(to.series, keyOf("m", "receiver", "1", "tenant", "b", "zone", "default"))
	require.Equal(t, 1, mustCopy(t, o).Unsent, "the sample of another tenant is no counterpart")
}

func TestCopyCountsReplicasThatOverlapWithAnUnlabeledSeries(t *testing.T) {
	for start, want := range map[int64]int{50 * minute: 9, hour: 0} {
		from := newFake(map[string][]sample{keyOf("m", "replica", "a"): scrapes(0, hour), keyOf("m"): scrapes(start+second, 2*hour)})
		o := copyOptions(from, newFake(nil), Exact)
		o.ReplicaLabel = "replica"
		require.Equal(t, want, mustCopy(t, o).Redundant, "unlabeled from %d", start)
	}
}
