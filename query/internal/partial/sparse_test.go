package partial

import (
	"bytes"
	"math"
	"os"
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model/budget"
)

func extendedRequest(op Op) *Request {
	r := histogramRequest(op)
	if r.Extended = true; op.Ranks() {
		r.K = 2
	}
	r.Operands = [][]*Series{nil, {{Labels: labels.FromStrings("a", "1"), Runs: []Run{{0, 2, 1}, {3, 5, 0.5}}}}}
	return r
}

func sampleSparse(op Op) *Answer {
	f, none := NewFold(extendedRequest(op), 1000), math.Float64frombits(value.StaleNaN)
	add := func(a, c string, from int, vals []float64, hists ...histogram.FloatHistogram) {
		f.AddSpan(labels.FromStrings("a", a, "c", c), labels.FromStrings("__name__", "m", "a", a, "c", c, "d", c).WithoutEmpty(), from, vals, hists)
	}
	add("1", "1", 3, []float64{7, 7})
	add("1", "2", 1, []float64{1, none, 2, 2})
	add("2", "1", 2, []float64{0.5})
	if op.sums() {
		add("3", "1", 4, []float64{0}, *exponential(0, 1, 1, 2))
		add("3", "2", 2, []float64{0}, *exponential(1, 2, 3))
	}
	return &Answer{Unfit: f.Unfit(), Groups: f.Groups(), Candidates: f.Candidates(), Extended: true,
		JoinKeys: []uint64{1, math.MaxUint64}, Cost: Cost{Series: 5, OperandSeries: 2, Metered: 3}}
}

func TestExtendedCodec(t *testing.T) {
	var all []byte
	for op := Sum; op <= BottomK; op++ {
		r, want := extendedRequest(op), sampleSparse(op)
		if got, err := ParseRequest(r.Append(nil)); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%+v, want %+v, %v", got, r, err)
		}
		b := want.Append(nil, op)
		if got, err := ParseAnswer(&budget.Meter{}, b, op, r.Steps(), 1000); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v: %+v, want %+v, %v", op, got, want, err)
		}
		if _, err := ParseAnswer(&budget.Meter{}, b, op, r.Steps()-1, 1000); err == nil {
			t.Errorf("%v: accepted a value after the last step", op)
		}
		if _, err := ParseAnswer(&budget.Meter{}, b, op, r.Steps(), 4); err == nil && !op.Ranks() {
			t.Errorf("%v: accepted more points than allowed", op)
		}
		all = append(r.Append(all), b...)
	}
	const file = "testdata/extended.v5.golden"
	if *rewrite {
		if err := os.WriteFile(file, all, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if golden, err := os.ReadFile(file); err != nil || !bytes.Equal(golden, all) {
		t.Errorf("the encoding differs from %s: %v", file, err)
	}
	if _, err := ParseRequest(sampleRequest(TopK).Append(nil)); err == nil {
		t.Error("accepted topk in version 1")
	}
}

// TestSparseLimit checks that the limit counts the steps of each span, also those that Merge adds.
func TestSparseLimit(t *testing.T) {
	r := extendedRequest(Count)
	r.End = r.Start.Add(99_999 * r.Step)
	fold := func(groups, step, limit int) *Answer {
		f := NewFold(r, limit)
		for i := range groups {
			ls := labels.FromStrings("a", string(rune('0'+i)))
			f.AddSpan(ls, ls, step, []float64{1, 1}, nil)
		}
		return &Answer{Unfit: f.Unfit(), Groups: f.Groups()}
	}
	if fits, exceeds := fold(50, 7, 100), fold(51, 7, 100); fits.Unfit != "" || exceeds.Unfit != unfitLarge {
		t.Errorf("100 points: %q; 102 points: %q", fits.Unfit, exceeds.Unfit)
	}
	if a := Merge(r, []*Answer{fold(1, 9, 100), fold(1, 8, 100)}); a.Groups[0].From != 8 || !reflect.DeepEqual(a.Groups[0].V, []float64{1, 2, 1}) {
		t.Errorf("merged to %+v", a.Groups[0])
	}
	if a := Merge(r, []*Answer{fold(100, 0, 1000), fold(100, 99_998, 1000)}); a.Unfit != unfitLarge {
		t.Errorf("spans of 10 million points: %q", a.Unfit)
	}
}

// TestCandidates checks which values a node returns for topk, and that Merge restores the order of the
// selection and combines repeated series.
func TestCandidates(t *testing.T) {
	r, nan := extendedRequest(TopK), math.NaN()
	node := func(add func(series func(c string, from int, vals ...float64))) *Answer {
		f := NewFold(r, 1000)
		add(func(c string, from int, vals ...float64) {
			f.AddSpan(labels.FromStrings("c", c), labels.FromStrings("__name__", "m", "c", c), from, vals, nil)
		})
		return &Answer{Unfit: f.Unfit(), Candidates: f.Candidates()}
	}
	got := map[string][]Run{}
	order := ""
	for _, s := range Merge(r, []*Answer{
		node(func(series func(string, int, ...float64)) {
			series("b", 0, 1, nan)
			series("d", 0, 1, 5)
			series("e", 0, 1, 0) // 1 only equals the lowest value; 0 replaces NaN
			series("f", 0, 0, nan)
		}),
		node(func(series func(string, int, ...float64)) {
			series("c", 3, 7)
			series("c", 0, 2, 2)
		}),
	}).Candidates {
		order, got[s.Labels.Get("c")] = order+s.Labels.Get("c"), s.Runs
	}
	if order != "bcde" || !reflect.DeepEqual(got["c"], []Run{{0, 2, 2}, {3, 4, 7}}) || !reflect.DeepEqual(got["e"], []Run{{1, 2, 0}}) {
		t.Errorf("candidates %q: %v", order, got)
	}
	if a := node(func(series func(string, int, ...float64)) { series("b", 0, 1); series("a", 0, 1) }); a.Unfit != unfitOrder {
		t.Errorf("series out of order: %q", a.Unfit)
	}
}
