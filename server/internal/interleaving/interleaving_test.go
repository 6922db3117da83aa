package interleaving

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// sender has a counter that starts at a value and rises by rate per second. Times are in milliseconds.
type sender struct {
	from, until, interval, start int64
	value, rate                  float64
}

func samplesOf(senders ...sender) (all []Sample) {
	for _, s := range senders {
		for t := s.from; t < s.until; t += s.interval {
			all = append(all, Sample{T: t, Start: s.start, V: s.value + s.rate*float64(t-s.from)/1000})
		}
	}
	slices.SortFunc(all, func(x, y Sample) int { return cmp.Compare(x.T, y.T) })
	return all
}

const (
	second = 1000
	minute = 60 * second
)

// ingest applies Detect and Rejects to each sample, and returns the stored ones and the time of the detection, or -1.
func ingest(samples []Sample, targetIsShared bool) (stored []Sample, detectedAt int64) {
	var sharing Sharing
	detectedAt = -1
	for _, x := range samples {
		if sharing.HasEnded(stored, x.T) {
			sharing = Sharing{}
		}
		if sharing.Rejects(stored, x) {
			continue
		}
		stored = append(stored, x)

		recent := stored[max(0, len(stored)-120):]
		if found, shared := Detect(Series{Samples: recent, Counter: true, TargetIsShared: targetIsShared}); shared && detectedAt < 0 {
			sharing, detectedAt = found, x.T
		}
	}
	return stored, detectedAt
}

func TestOneOfSeveralSendersKeepsTheSeries(t *testing.T) {
	const end = 20 * minute
	high := sender{until: end, interval: 15 * second, value: 1e6, rate: 1}
	first := sender{until: end, interval: minute, start: 1, rate: 1}
	for name, c := range map[string]struct {
		keeper sender
		others []sender
		within int64
	}{
		"two agents":             {high, []sender{{from: 4 * second, until: end, interval: 15 * second, rate: 1}}, 65 * second},
		"almost the same time":   {high, []sender{{from: 2, until: end, interval: 15 * second, rate: 1}}, 65 * second},
		"half an interval apart": {high, []sender{{from: 7500, until: end, interval: 15 * second, rate: 1}}, 125 * second},
		"slower second sender":   {high, []sender{{from: 4 * second, until: end, interval: minute, rate: 1}}, 4 * minute},
		"faster second sender":   {high, []sender{{from: second, until: end, interval: 5 * second, rate: 1}}, 65 * second},
		"close values":           {high, []sender{{from: 4 * second, until: end, interval: 15 * second, value: 1e6 - 2, rate: 1}}, 65 * second},
		"three agents": {high, []sender{
			{from: 4 * second, until: end, interval: 15 * second, rate: 1},
			{from: 6 * second, until: end, interval: 15 * second, value: 500, rate: 1},
		}, 65 * second},
		"after a restart": {high, []sender{
			{from: -5 * minute, interval: 15 * second, value: 1e9},
			{from: 4 * second, until: end, interval: 15 * second, rate: 1},
		}, 4 * minute},
		"processes with equal values": {first, []sender{{from: 30 * second, until: end, interval: minute, start: 30 * second, rate: 1}}, 2 * minute},
		"simultaneous starts":         {first, []sender{{from: 20, until: end, interval: minute, start: 21, rate: 1}}, 3 * minute},
		"busier second process":       {first, []sender{{from: second, until: end, interval: minute, start: 5 * second, value: 100, rate: 9}}, 2 * minute},
	} {
		stored, detectedAt := ingest(samplesOf(append(c.others, c.keeper)...), false)
		require.Positive(t, detectedAt, name)
		require.LessOrEqual(t, detectedAt, c.within, name)

		isEarlier := func(x Sample) bool { return x.T <= detectedAt }
		require.Equal(t, slices.DeleteFunc(samplesOf(c.keeper), isEarlier), slices.DeleteFunc(stored, isEarlier), name)
	}
}

func TestIdleCountersRequireASharedTarget(t *testing.T) {
	samples := samplesOf(
		sender{until: 5 * minute, interval: 15 * second, value: 9},
		sender{from: 4 * second, until: 5 * minute, interval: 15 * second, value: 5},
	)
	for _, targetIsShared := range []bool{false, true} {
		_, detectedAt := ingest(samples, targetIsShared)
		require.Equal(t, targetIsShared, detectedAt > 0)
	}
}

func TestRemainingSenderTakesOver(t *testing.T) {
	high := sender{until: 5 * minute, interval: 15 * second, value: 1e6, rate: 1}
	low := sender{from: 4 * second, until: 10 * minute, interval: 15 * second, rate: 1}
	restarted := sender{from: 10 * minute, until: 15 * minute, interval: 15 * second, rate: 1}
	stored, _ := ingest(samplesOf(high, low, restarted), false)

	isEarlier := func(x Sample) bool { return x.T < 5*minute+30*second }
	require.Equal(t, slices.DeleteFunc(samplesOf(low, restarted), isEarlier), slices.DeleteFunc(stored, isEarlier))
}

func TestRetryOfStoredSampleIsAccepted(t *testing.T) {
	stored := []Sample{{T: 0, V: 100}, {T: 4, V: 1}}
	sharing := Sharing{Hold: 30}
	require.False(t, sharing.Rejects(stored, stored[1]))
	require.True(t, sharing.Rejects(stored[:1], Sample{T: 0, V: 2}), "another sender must not overwrite the newest sample")
	require.False(t, sharing.Rejects(append(stored, Sample{T: 15, V: 115}), Sample{T: 0, V: 2}), "a correction")
}

func TestOrdinarySendersAreNotDetected(t *testing.T) {
	var crashLoop, crashLoopWithStarts []sender
	for i := range int64(40) {
		s := sender{from: i * 30 * second, until: (i + 1) * 30 * second, interval: 15 * second, rate: 1}
		crashLoop = append(crashLoop, s)
		s.start = 1 + s.from
		crashLoopWithStarts = append(crashLoopWithStarts, s)
	}

	for name, senders := range map[string][]sender{
		"restart":                {{until: 5 * minute, interval: 15 * second, rate: 1}, {from: 5*minute + 7, until: 20 * minute, interval: 15 * second, rate: 1}},
		"crash loop":             crashLoop,
		"crash loop with starts": crashLoopWithStarts,
		"final export": {
			{until: 5 * minute, interval: minute, start: 1, rate: 1},
			{from: 4*minute + 20*second, until: 20 * minute, interval: minute, start: 4 * minute, rate: 1},
			{from: 4*minute + 30*second, until: 5 * minute, interval: minute, start: 1, value: 270},
		},
		"running job": {
			{until: 20 * minute, interval: minute, value: 1},
			{from: 10 * second, until: 20 * minute, interval: minute},
		},
		"progress of a growing job": {
			{until: 20 * minute, interval: minute},
			{from: 5 * second, until: 20 * minute, interval: minute, value: 500, rate: 0.1},
			{from: 10 * second, until: 20 * minute, interval: minute, value: 1000, rate: 0.2},
		},
		"imprecise start": {
			{until: 20 * minute, interval: 30 * second, start: 1, rate: 1},
			{from: 15 * second, until: 20 * minute, interval: 30 * second, start: 2, value: 15, rate: 1},
		},
		"two scrapers of one target": {
			{until: 20 * minute, interval: 15 * second, rate: 1},
			{from: 4 * second, until: 20 * minute, interval: 15 * second, value: 4, rate: 1},
		},
	} {
		_, detectedAt := ingest(samplesOf(senders...), false)
		require.EqualValues(t, -1, detectedAt, name)
	}
}

// TestOneSenderIsNeverDetected checks gauges that are named like counters, whose samples must not be lost.
//
//tier:long
func TestOneSenderIsNeverDetected(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	values := map[string]func(i int) float64{
		"noise":          func(int) float64 { return random.Float64() },
		"few values":     func(int) float64 { return float64(random.IntN(3)) },
		"toggle":         func(i int) float64 { return float64(i % 2) },
		"sawtooth":       func(i int) float64 { return float64(i % 4) },
		"noisy trend":    func(i int) float64 { return float64(i) + 5*random.Float64() },
		"growing queue":  func(i int) float64 { return float64(i + 5*(i%2)) },
		"noisy toggle":   func(i int) float64 { return float64(100*(i%2)) + random.Float64() },
		"daily activity": func(i int) float64 { return math.Round(50*math.Sin(float64(i)/100) + 3*random.Float64()) },
	}
	gaps := map[string]func() int64{
		"punctual":       func() int64 { return 15 * second },
		"jitter":         func() int64 { return 15*second + random.Int64N(100) },
		"missed scrapes": func() int64 { return 15 * second * (1 + random.Int64N(50)/49) },
		"events":         func() int64 { return 1 + int64(random.ExpFloat64()*15*second) },
	}
	for valueName, value := range values {
		for gapName, gap := range gaps {
			var samples []Sample
			var at int64
			for i := range 5000 {
				at += gap()
				samples = append(samples, Sample{T: at, V: value(i)})
			}

			_, detectedAt := ingest(samples, false)
			require.EqualValues(t, -1, detectedAt, "%s, %s", valueName, gapName)
		}
	}
}

func TestGaugeRequiresStartTimestamps(t *testing.T) {
	a := sender{until: 5 * minute, interval: 15 * second, value: 100}
	b := sender{from: 4 * second, until: 5 * minute, interval: 15 * second, value: 5}
	_, shared := Detect(Series{Samples: samplesOf(a, b)})
	require.False(t, shared)

	a.start, b.start = 1, minute
	sharing, shared := Detect(Series{Samples: samplesOf(a, b)})
	require.True(t, shared)
	require.Equal(t, Sharing{ByStart: true, Hold: 37500}, sharing)
}
