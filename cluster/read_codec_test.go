package cluster

import (
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

func sampleColumns() *model.Columns {
	h := &histogram.Histogram{Schema: 1, Count: 3, Sum: 2.5, PositiveSpans: []histogram.Span{{Offset: 0, Length: 2}}, PositiveBuckets: []int64{1, 1}}
	return &model.Columns{T: []int64{-5, 0, 1 << 50}, V: []float64{math.Copysign(0, -1), math.Float64frombits(0x7ff0000000000002), 3}, ST: []int64{0, 1, 2},
		Estimates: []model.Estimate{{MinT: -4, MaxT: 6, Last: 2.5, Gauge: true, Before: 30}, {MinT: 8, MaxT: 8, Before: 60}},
		Hist:      []model.HistogramSample{{T: 7, ST: 3, H: h}, {T: 9, FH: h.ToFloat(nil)}}}
}

// TestColumnsInPieces: a series comes over in pieces of any size bit for bit.
func TestColumnsInPieces(t *testing.T) {
	want := sampleColumns()
	for room := range 200 {
		got, at := &model.Columns{Fill: model.FillSpread}, pieceOf{}
		for more := true; more; {
			var b []byte
			b, at, more = putColumns(nil, want, at, room)
			d := decode(b)
			if m := d.columns(got); m != more || d.end() != nil {
				t.Fatalf("room %d at %+v: more is %v, want %v; %v", room, at, m, more, d.end())
			}
		}
		if len(got.T) != 3 || len(got.Hist) != 2 || !reflect.DeepEqual(got.T, want.T) || !reflect.DeepEqual(got.ST, want.ST) || !reflect.DeepEqual(got.Hist, want.Hist) ||
			!slices.Equal(got.Estimates, want.Estimates) {
			t.Fatalf("room %d: %+v", room, got)
		}
		for i, v := range got.V {
			if math.Float64bits(v) != math.Float64bits(want.V[i]) {
				t.Fatalf("room %d: value %d is %x", room, i, math.Float64bits(v))
			}
		}
	}
}

func FuzzColumns(f *testing.F) {
	b, _, _ := putColumns(nil, sampleColumns(), pieceOf{}, 1<<20)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		var c model.Columns
		d := decode(b)
		if d.columns(&c); d.end() == nil && (len(c.T) != len(c.V) || len(c.ST) > len(c.T)) {
			t.Fatalf("%d times, %d values, %d start times", len(c.T), len(c.V), len(c.ST))
		}
	})
}

func FuzzSelectRequest(f *testing.F) {
	one := &model.SelectRequest{MinT: -1, MaxT: 9, MaxSeries: 3, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "a", "b.*")}}
	f.Add(putSelect(nil, []int{1, 5}, one))
	f.Add(putSelect(nil, []int{5, 1}, one, everything()))
	f.Add(putSelect(nil, []int{5, 5}, one))
	f.Add(putSelect(nil, []int{5}, withLimits([]*model.SelectRequest{{Limit: 7, Matchers: one.Matchers}}, "replica")...))
	f.Add(putSelect(nil, []int{-5}, one))
	f.Add([]byte("\x0201000\x010\x010\x00")) // a matcher of no kind, which panics when it is asked
	f.Fuzz(func(t *testing.T, b []byte) {
		d := decode(b)
		shards, reqs, together := d.selectRequests()
		if d.end() != nil {
			return
		}
		if sorted := slices.Sorted(slices.Values(shards)); len(slices.Compact(sorted)) != len(shards) {
			t.Fatalf("a shard is held twice: %v", shards)
		}
		if slices.ContainsFunc(shards, func(s int) bool { return s < 0 }) {
			t.Fatalf("shards %v", shards)
		}
		again := decode(putSelect(nil, shards, withLimits(reqs, together)...))
		if s, r, _ := again.selectRequests(); again.end() != nil || !slices.Equal(s, shards) || !slices.EqualFunc(r, reqs, sameRequest) {
			t.Fatalf("%v %+v, want %v %+v", s, r, shards, reqs)
		}
	})
}

func sameRequest(a, b *model.SelectRequest) bool {
	return a.MinT == b.MinT && a.MaxT == b.MaxT && a.MaxSeries == b.MaxSeries && slices.EqualFunc(a.Matchers, b.Matchers,
		func(a, b *labels.Matcher) bool { return a.String() == b.String() })
}

func FuzzExemplars(f *testing.F) {
	f.Add(putExemplars(nil, []model.SeriesExemplars{{Labels: labels.FromStrings("a", "b"), Exemplars: []model.Exemplar{{T: 1, Value: 2, Labels: []byte{}}}}}))
	f.Fuzz(func(_ *testing.T, b []byte) {
		decode(b).exemplars()
		decode(b).strings()
	})
}
