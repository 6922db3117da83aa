package wire

import (
	"math"
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

func sampleFeedBatch() *model.FeedBatch {
	h := &histogram.Histogram{Schema: 1, Count: 3, Sum: 2.5, PositiveSpans: []histogram.Span{{Offset: 0, Length: 2}}, PositiveBuckets: []int64{1, 1}}
	return &model.FeedBatch{Series: []model.FeedSeries{{ID: 7, Labels: labels.FromStrings("a", "b")}},
		Samples: []model.FeedSample{{Series: 7, T: 5, ST: 1, V: -2.5}, {Series: 7, T: -9, Hist: &model.HistogramSample{T: -9, ST: 0, H: h}}},
		Applied: model.Applied{{Shard: 3, Index: 9}}, Lost: 4, Reset: true, Cut: math.MinInt64, Expired: 77}
}

// TestFeedBatch: a batch comes over as it was; what has no room is lost, and counted.
func TestFeedBatch(t *testing.T) {
	want := sampleFeedBatch()
	roundTrip := func(room int) *model.FeedBatch {
		var got model.FeedBatch
		d := Decode(PutFeedBatch(nil, want, room))
		if d.FeedBatch(&got); d.End() != nil {
			t.Fatal(d.End())
		}
		return &got
	}
	if got := roundTrip(1 << 20); !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v, want %+v", got, want)
	}
	if got := roundTrip(1); len(got.Samples) != 1 || got.Lost != 5 {
		t.Fatalf("%+v", got)
	}
}

func FuzzFeedBatch(f *testing.F) {
	f.Add(PutFeedBatch(nil, sampleFeedBatch(), 1<<20))
	f.Add(PutFeedBatch(nil, &model.FeedBatch{Cut: 5}, 1<<20))
	f.Fuzz(func(t *testing.T, b []byte) {
		var x, y model.FeedBatch
		d := Decode(b)
		if d.FeedBatch(&x); d.End() != nil {
			return
		}
		again := Decode(PutFeedBatch(nil, &x, math.MaxInt))
		if again.FeedBatch(&y); again.End() != nil || len(y.Samples) != len(x.Samples) || len(y.Series) != len(x.Series) || y.Lost != x.Lost || y.Cut != x.Cut || y.Reset != x.Reset || y.Expired != x.Expired {
			t.Fatalf("%+v, want %+v", y, x)
		}
	})
}
