package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

func downsampleRule(s string, keep, after time.Duration) model.RetentionRule {
	r := keepRule(s, keep)
	r.DownsampleAfter = after
	return r
}

// scrapeHour writes a counter with one sample per minute to the series a, b and c, for the whole hour
// that contains a time. Downsampling keeps 4 of every 30 samples.
func (w *ruleWorld) scrapeHour(at time.Time) (ts []int64) {
	w.t.Helper()
	var vs []float64
	for i := range int64(60) {
		t := at.Truncate(time.Hour).UnixMilli() + i*60_000 + 7000
		ts, vs = append(ts, t), append(vs, float64(t/1000))
	}
	for _, s := range []string{"a", "b", "c"} {
		w.append(floats(classLabels(s), ts, vs))
	}
	return ts
}

func TestDownsamplingWaitsForConfirmation(t *testing.T) {
	w := newRuleWorld(t, -1)
	for _, days := range []time.Duration{100, 50, 2} {
		w.scrapeHour(w.clock.Now().Add(-days * oneDay))
	}
	w.flush()
	withheld := func(samples int64) {
		t.Helper()
		if got := w.Stats().Withheld; (got != nil) != (samples > 0) || got != nil && got.Samples != samples {
			t.Fatalf("withheld %+v, want %d samples", got, samples)
		}
	}
	// The first match wins, so b is exempt.
	rules := []model.RetentionRule{keepRule("b", -1), downsampleRule("a|b", 0, 80*oneDay)}
	w.set(rules...)
	w.after(50 * time.Minute)
	w.restart(rules...)
	w.after(time.Minute)
	withheld(60)
	w.has(180, 180, 180)
	w.confirm()
	withheld(0)
	w.has(128, 180, 180)

	effects, err := w.PreviewRetention(t.Context(), w.Reader(), 0, []model.RetentionRule{keepRule("b", 0), downsampleRule("a|b", 0, 10*oneDay), downsampleRule("c", 70*oneDay, oneDay)})
	w.must(err)
	if got := fmt.Sprint(effects[0].Downsampled, effects[1].Downsampled, effects[2].Downsampled, effects[2].Samples); got != "0 60 120 60" {
		t.Errorf("the dry run counts %s", got)
	}

	w.set(append([]model.RetentionRule{keepRule("x", -1)}, rules...)...) // affects no stored series
	withheld(0)
	w.set(downsampleRule("a|c", 0, 24*time.Hour))
	withheld(120 + 180)
	w.after(59 * time.Minute)
	w.set() // reverted
	w.after(time.Hour)
	w.after(time.Hour)
	w.has(128, 180, 180)
	w.flush()
	w.after(time.Minute)
	if got := w.Stats().BlockSamples; got[0]+got[1]+got[2] != 488 {
		t.Errorf("%v samples are on disk, want 488", got)
	}
}

// TestDownsamplingOverYears ages data through downsampling and retention, with late samples and
// power failures. The counters are steady, so the estimates must equal the original samples.
//
//tier:long
func TestDownsamplingOverYears(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	w := newRuleWorld(t, 200*oneDay, downsampleRule("a", -1, 30*oneDay), downsampleRule("b", 365*oneDay, 100*oneDay))
	var written []int64
	for round := range 40 {
		w.clock.Advance(time.Duration(10+r.IntN(35)) * oneDay)
		for range 14 { // until the clock is trusted
			w.after(2*time.Hour - time.Minute)
		}
		now := w.clock.Now()
		written = append(written, w.scrapeHour(now.Add(-time.Hour))...)
		written = append(written, w.scrapeHour(now.Add(-time.Duration(r.Int64N(int64(150*oneDay)))))...)
		if round%3 != 0 {
			w.flush()
		}
		if w.after(time.Minute); round%4 == 0 {
			crashed := w.mem.CrashClone(r, 50)
			w.close()
			w.mem, w.opts.FS = crashed, crashed
			w.open()
		}
		slices.Sort(written)
		written = slices.Compact(written)
		for s, keep := range map[string]time.Duration{"a": 100 * 365 * oneDay, "b": 365 * oneDay, "c": 200 * oneDay} {
			from := now.Add(-keep).UnixMilli()
			expired, _ := slices.BinarySearch(written, from)
			w.hasSteadyCounter(fmt.Sprint("round ", round), s, from, written[expired:])
		}
	}
	w.flush()
	w.after(time.Minute)
	all := w.read()
	if a, c := all[classLabels("a").String()], all[classLabels("c").String()]; len(a.T) > len(written)/4 || len(a.Estimates) == 0 || len(c.Estimates) > 0 {
		t.Errorf("a has %d of %d samples and %d estimates, and c has %d estimates", len(a.T), len(written), len(a.Estimates), len(c.Estimates))
	}
}

func (w *ruleWorld) hasSteadyCounter(when, s string, from int64, want []int64) {
	w.t.Helper()
	sel, err := model.Select(w.t.Context(), w.DB, &model.SelectRequest{MinT: from, MaxT: math.MaxInt64, Matchers: keepRule(s, 0).Matchers})
	w.must(err)
	defer sel.Close()
	c := model.Columns{Fill: model.FillSpread}
	w.must(sel.Series[0].Read(&c))
	if !slices.Equal(c.T, want) || !slices.EqualFunc(c.V, want, func(v float64, t int64) bool { return v == float64(t/1000) }) {
		w.t.Fatalf("%s: the %d samples of %s differ from the %d that were written", when, len(c.T), s, len(want))
	}
}
