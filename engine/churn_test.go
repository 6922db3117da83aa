package engine

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// pods is a sample of a metric for each of some pods.
func pods(metric string, from, to int, at time.Time) *model.Batch {
	b := &model.Batch{}
	for i := from; i < to; i++ {
		b.Add(labels.FromStrings("__name__", metric, "job", "api", "pod", fmt.Sprint("p", i)), at, float64(i))
	}
	return b
}

// TestChurn replaces all series every ten minutes of data time, while the clock stands still. Those that
// have ended leave memory and table and are still read; those of a sender that lags by days stay.
//
//tier:long
func TestChurn(t *testing.T) {
	t.Run("alone", func(t *testing.T) { churn(t, 0) })
	t.Run("beside series of the present, which stay", func(t *testing.T) { churn(t, 1) })
}

func churn(t *testing.T, present int) {
	const series, rollouts = fewEnded + 1, 10
	f := newFixture(t, Options{Shards: 1})
	f.append(pods("present", 0, present, start.Add(-time.Second)))
	var peakMemory, peakTable [2]int64 // of each half, because labels are freed in batches
	for step := range 2 * rollouts {
		at, first := start.Add(time.Duration(step-3*rollouts)*5*time.Minute), step/2*series
		f.append(pods("m", first, first+series, at))
		f.append(pods("lagging", 0, 1, at.Add(-100*time.Hour)))
		if err := errors.Join(f.sweep(t.Context()), f.flushDue(t.Context(), []time.Time{start})); err != nil {
			t.Fatal(err)
		}
		st := f.Stats()
		if st.Series+st.Ended > 3*series+2 || step > 1 && st.Series <= 2*series || f.shards()[0].SeriesWith(commonmodel.MetricNameLabel, "lagging")+f.shards()[0].SeriesWith(commonmodel.MetricNameLabel, "present") != 1+present {
			t.Fatalf("step %d: %d series are active, %d have ended", step, st.Series, st.Ended)
		}
		half := step / rollouts
		peakMemory[half] = max(peakMemory[half], st.Memory.Total())
		peakTable[half] = max(peakTable[half], st.TableBytes)
	}
	if peakMemory[1] > peakMemory[0]*5/4 || peakTable[1] > peakTable[0]*3/2 {
		t.Errorf("memory has grown from %d to %d, the table from %d to %d", peakMemory[0], peakMemory[1], peakTable[0], peakTable[1])
	}
	f.close()
	f.open()
	f.append(pods("m", 0, 1, start))
	if got := f.readRange(start.UnixMilli(), math.MaxInt64); len(got) != 1 || f.Stats().IndexCache.Misses > 0 {
		t.Errorf("a query of now finds %d series, and reads of old ones: %+v", len(got), f.Stats().IndexCache)
	}
	samples := 0
	for _, c := range f.read(equalName("m")) {
		samples += len(c.T)
	}
	if want := 2*series*rollouts + 1; samples != want {
		t.Errorf("%d samples, want %d", samples, want)
	}
}

// TestFutureAgesNothing: samples far ahead of the clock don't make others idle.
func TestFutureAgesNothing(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	f.append(pods("m", 0, 1, start))
	for i := range 10 {
		f.append(pods("ahead", 0, 1, start.AddDate(0, 0, i)))
		if err := f.sweep(t.Context()); err != nil || f.Stats().Series != 2 {
			t.Fatalf("%d series: %v", f.Stats().Series, err)
		}
	}
}

// TestLaggingSendersAgeNothing: senders that lag by different times take turns, and no time passes by that.
func TestLaggingSendersAgeNothing(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	f.append(pods("present", 0, 1, start))
	f.append(pods("seldom", 0, 1, start.Add(-time.Hour)))
	for i := range 30 {
		lag := time.Duration(1+i%3) * 10 * time.Minute
		f.append(pods(fmt.Sprint("sender", i%3), 0, 10, start.Add(time.Duration(i)*time.Second-lag)))
		if err := f.sweep(t.Context()); err != nil || f.Stats().Ended > 0 {
			t.Fatalf("%d series have ended after %d s: %v", f.Stats().Ended, i, err)
		}
	}
}

// TestFlushesAgeNothingEarly: neither a full head nor a short interval ends a series before its time.
func TestFlushesAgeNothingEarly(t *testing.T) {
	for _, o := range []Options{{Shards: 1, HeadBytes: 1}, {Shards: 1, FlushInterval: time.Second}} {
		f := newFixture(t, o)
		f.append(pods("seldom", 0, 1, start))
		for round := range 2 * idleFlushes {
			for i := range 2 { // out of order, which counts at once
				f.append(pods("m", 0, 1, start.Add(time.Duration(2*round-i)*time.Second)))
			}
			if err := errors.Join(f.flushDue(t.Context(), []time.Time{start.Add(-time.Second)}), f.Maintain(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
		if st := f.Stats(); st.Series != 2 || st.Blocks[0] != 2*idleFlushes {
			t.Errorf("%d series after %d flushes", st.Series, st.Blocks[0])
		}
	}
}
