package partial

import (
	"bytes"
	"flag"
	"os"
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/budget"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the files in testdata")

func histogramRequest(op Op) *Request {
	r := sampleRequest(op)
	r.Histograms, r.SkipBuckets, r.Trace = true, true, true
	return r
}

func exponential(offset int32, sum float64, buckets ...float64) *histogram.FloatHistogram {
	h := &histogram.FloatHistogram{CounterResetHint: histogram.GaugeType, Schema: 1, ZeroThreshold: 0.001, Sum: sum,
		PositiveSpans: []histogram.Span{{Offset: offset, Length: uint32(len(buckets))}}, PositiveBuckets: buckets}
	for _, n := range buckets {
		h.Count += n
	}
	return h
}

func custom(bounds ...float64) *histogram.FloatHistogram {
	h := exponential(0, 1, 1, 2)
	h.Schema, h.ZeroThreshold, h.CustomValues = histogram.CustomBucketsSchema, 0, bounds
	return h
}

// sampleHistograms returns a response with groups of exponential histograms, custom buckets and floats.
func sampleHistograms() *Answer {
	f := NewFold(histogramRequest(Sum), 1000)
	group := func(a string) *Points { return f.Series(labels.FromStrings("a", a), labels.FromStrings("a", a)) }
	negative := exponential(-3, 1, 4)
	negative.NegativeSpans, negative.NegativeBuckets = []histogram.Span{{Offset: 2, Length: 1}}, []float64{-1}
	f.AddHistogram(group("1"), 1, exponential(0, 1e20, 1, 2))
	f.AddHistogram(group("1"), 1, negative)
	for step, h := range []*histogram.FloatHistogram{custom(1, 2), custom(1, 2), custom(5)} {
		f.AddHistogram(group("2"), step, h)
	}
	f.Float(group("3"), 4, 0.5)
	return &Answer{Unfit: f.Unfit(), Groups: f.Groups(), Cost: Cost{Series: 4, Sources: Sources{Bytes: 9}}}
}

func TestHistogramCodec(t *testing.T) {
	const file = "testdata/histograms.v4.golden"
	r, want := histogramRequest(Sum), sampleHistograms()
	if got, err := ParseRequest(r.Append(nil)); err != nil || !reflect.DeepEqual(got, r) {
		t.Errorf("%+v, want %+v, %v", got, r, err)
	}
	if *rewrite {
		if err := os.WriteFile(file, want.Append(nil, Sum), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(file)
	if err != nil || !bytes.Equal(golden, want.Append(nil, Sum)) {
		t.Fatalf("the encoding differs from %s: %v", file, err)
	}
	if got, err := ParseAnswer(&budget.Meter{}, golden, Sum, r.Steps(), 1000); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v, %v", got, want, err)
	}
	if _, err := ParseAnswer(&budget.Meter{}, golden, Sum, r.Steps(), 3*r.Steps()); err == nil {
		t.Error("the limit counts a histogram as one sample")
	}
	for n := range golden {
		if _, err := ParseAnswer(&budget.Meter{}, golden[:n], Sum, r.Steps(), 1000); err == nil {
			t.Errorf("accepted the first %d bytes", n)
		}
	}
}

func TestMergeHistograms(t *testing.T) {
	type node = []*histogram.FloatHistogram // nil is a float
	wider, reset := exponential(0, 1, 1), exponential(0, 1, 1)
	wider.ZeroThreshold, reset.CounterResetHint = 0.01, histogram.CounterReset
	for name, c := range map[string]struct {
		op    Op
		nodes []node
		want  *histogram.FloatHistogram
		unfit string
	}{
		"sum":           {Sum, []node{{exponential(0, 1e20, 1), exponential(2, 1, 3)}, {exponential(1, -1e20, 2)}}, exponential(0, 1, 1, 2, 3), ""},
		"one node":      {Sum, []node{{exponential(0, 1e20, 1), exponential(0, 1, 1), exponential(0, -1e20, 1)}}, exponential(0, 1, 3), ""},
		"mean":          {Avg, []node{{exponential(0, 1, 1), exponential(0, 2, 2)}, {exponential(0, 6, 3)}}, exponential(0, 3, 2), ""},
		"thresholds":    {Sum, []node{{exponential(0, 1, 1)}, {wider}}, nil, unfitLayouts},
		"bounds":        {Sum, []node{{custom(1, 2)}, {custom(1, 3)}}, nil, unfitLayouts},
		"in zero":       {Sum, []node{{exponential(-30, 1, 1)}}, nil, unfitLayouts},
		"reset":         {Sum, []node{{reset}}, nil, unfitLayouts},
		"overflow":      {Sum, []node{{exponential(0, 1e308, 1)}}, nil, unfitOverflow},
		"float first":   {Sum, []node{{nil, wider}}, nil, unfitMixed},
		"float last":    {Sum, []node{{wider, nil}}, nil, unfitMixed},
		"float remote":  {Sum, []node{{wider}, {nil}}, nil, unfitMixed},
		"maximum":       {Max, []node{{wider}}, nil, unfitHistograms},
		"over the size": {Sum, []node{{exponential(0, 1, make([]float64, 2000)...)}}, nil, unfitLarge},
	} {
		r := &Request{Op: c.op, Histograms: true}
		var answers []*Answer
		for _, hs := range c.nodes {
			f := NewFold(r, 1000)
			for _, h := range hs {
				if p := f.Series(labels.EmptyLabels(), labels.EmptyLabels()); h == nil {
					f.Float(p, 0, 1)
				} else {
					f.AddHistogram(p, 0, h)
				}
			}
			answers = append(answers, &Answer{Unfit: f.Unfit(), Groups: f.Groups()})
		}
		if got := Merge(r, answers); got.Unfit != c.unfit {
			t.Errorf("%s: unfit %q, want %q", name, got.Unfit, c.unfit)
		} else if c.unfit == "" && !got.Groups[0].H[0].Equals(c.want) {
			t.Errorf("%s: %v, want %v", name, &got.Groups[0].H[0], c.want)
		}
	}
}
