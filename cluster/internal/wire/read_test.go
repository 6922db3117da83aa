package wire

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func sampleColumns() *model.Columns {
	h := &histogram.Histogram{Schema: 1, Count: 3, Sum: 2.5, PositiveSpans: []histogram.Span{{Offset: 0, Length: 2}}, PositiveBuckets: []int64{1, 1}}
	return &model.Columns{T: []int64{-5, 0, 1 << 50}, V: []float64{math.Copysign(0, -1), math.Float64frombits(0x7ff0000000000002), 3}, ST: []int64{0, 1, 2},
		Estimates: []model.Estimate{{MinT: -4, MaxT: 6, Last: 2.5, Gauge: true, Before: 30}, {MinT: 8, MaxT: 8, Before: 60}},
		Hist:      []model.HistogramSample{{T: 7, ST: 3, H: h}, {T: 9, FH: h.ToFloat(nil)}}}
}

// TestColumnsInPages: a series comes over in pages of any size bit for bit.
func TestColumnsInPages(t *testing.T) {
	want := sampleColumns()
	for room := range 200 {
		got, at := &model.Columns{Fill: model.FillSpread}, Offset{}
		for more := true; more; {
			var b []byte
			b, at, more = PutColumns(nil, want, at, room)
			d := Decode(b)
			if m := d.Columns(got); m != more || d.End() != nil {
				t.Fatalf("room %d at %+v: more is %v, want %v; %v", room, at, m, more, d.End())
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
	b, _, _ := PutColumns(nil, sampleColumns(), Offset{}, 1<<20)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		var c model.Columns
		d := Decode(b)
		if d.Columns(&c); d.End() == nil && (len(c.T) != len(c.V) || len(c.ST) > len(c.T)) {
			t.Fatalf("%d times, %d values, %d start times", len(c.T), len(c.V), len(c.ST))
		}
	})
}

func FuzzSelectRequest(f *testing.F) {
	one := &model.SelectRequest{MinT: -1, MaxT: 9, MaxSeries: 3, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "a", "b.*")}}
	f.Add(PutSelect(nil, []int{1, 5}, one))
	f.Add(PutSelect(nil, []int{5, 1}, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}))
	f.Add(PutSelect(nil, []int{5, 5}, one))
	f.Add(PutSelect(nil, []int{5}, &model.SelectRequest{Matchers: []*labels.Matcher{one.Matchers[0], {Type: labels.MatchNotRegexp + 1, Name: "replica", Value: "7"}}}))
	f.Add(PutSelect(nil, []int{-5}, one))
	f.Add([]byte("\x0201000\x010\x010\x00")) // a matcher of no kind, which panics when it is asked
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		shards, req := d.SelectRequest()
		if d.End() != nil {
			return
		}
		if sorted := slices.Sorted(slices.Values(shards)); len(slices.Compact(sorted)) != len(shards) {
			t.Fatalf("a shard is held twice: %v", shards)
		}
		if slices.ContainsFunc(shards, func(s int) bool { return s < 0 }) {
			t.Fatalf("shards %v", shards)
		}
		if got := Decode(PutShards(nil, shards)).Shards(); !slices.Equal(got, shards) {
			t.Fatalf("got shards %v, want %v", got, shards)
		}
		checkSelectBody(t, &Select{Requests: []*model.SelectRequest{req}})
	})
}

func sameRequest(a, b *model.SelectRequest) bool {
	return a.Equal(b) && a.Merged == b.Merged
}

// checkSelectBody checks that s is decoded as it was encoded.
func checkSelectBody(t *testing.T, s *Select) {
	d := Decode(PutSelectBody(s))
	got := d.SelectBody()
	if d.End() != nil || got.Whole != s.Whole || got.Together != s.Together || !slices.EqualFunc(got.Requests, s.Requests, sameRequest) {
		t.Fatalf("got %+v, want %+v", got, s)
	}
}

func FuzzStream(f *testing.F) {
	f.Add(PutStream(nil, &model.Stream{Pieces: 3, Untyped: true}))
	f.Add(PutOpen(&Open{ID: 7, Life: 1, Timeout: 5, Shards: []int{3, 1}, Body: []byte("x")}))
	f.Add(PutSelectBody(&Select{Requests: []*model.SelectRequest{{Limit: 7, Merged: true, Narrowed: []string{"a"}}, {}}, Together: "replica"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		if s := d.Stream(); !d.Bad {
			if again := Decode(PutStream(nil, &s)).Stream(); s.Pieces < 1 || !reflect.DeepEqual(again, s) {
				t.Errorf("got %+v, want %+v", again, s)
			}
		}
		d = Decode(b)
		if o := d.Open(); !d.Bad {
			if again := Decode(PutOpen(o)).Open(); !reflect.DeepEqual(again, o) {
				t.Errorf("got %+v, want %+v", again, o)
			}
		}
		d = Decode(b)
		if s := d.SelectBody(); !d.Bad {
			checkSelectBody(t, s)
		}
	})
}

func FuzzExemplars(f *testing.F) {
	f.Add(PutExemplars(nil, []model.SeriesExemplars{{Labels: labels.FromStrings("a", "b"), Exemplars: []model.Exemplar{{T: 1, Value: 2, Labels: []byte{}}}}}))
	f.Fuzz(func(_ *testing.T, b []byte) {
		Decode(b).Exemplars()
		Decode(b).Strings()
	})
}

func FuzzChanges(f *testing.F) {
	f.Add(PutChangesRequest(&ChangesRequest{Life: 1, ShardCount: 8, Shards: []int{1, 5}, ChangesRequest: model.ChangesRequest{Since: model.Revision{3, 4}, Label: "replica"}}))
	f.Add(PutChanges(&model.Changes{Revision: model.Revision{3, 4}, Times: []model.TimeRange{{MinT: math.MinInt64, MaxT: 7}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		if r := d.ChangesRequest(); d.End() == nil {
			if again := Decode(PutChangesRequest(r)).ChangesRequest(); !reflect.DeepEqual(again, r) {
				t.Errorf("got %+v, want %+v", again, r)
			}
		}
		d = Decode(b)
		if c := d.Changes(2); d.End() == nil {
			if again := Decode(PutChanges(c)).Changes(2); !reflect.DeepEqual(again, c) {
				t.Errorf("got %+v, want %+v", again, c)
			}
		}
	})
}

func FuzzObjectReads(f *testing.F) {
	ctx := model.AllowOmissions(f.Context())
	omissions, _ := model.OmissionsOf(ctx)
	omissions.AddObject(model.ObjectOmission{Shard: 1, MinT: -5, MaxT: 5, Cause: "denied"})
	f.Add(PutObjectReads(ctx, nil))
	f.Add([]byte{ReadObjects, 1, 100})
	f.Fuzz(func(t *testing.T, b []byte) {
		Decode(b).ReadMode()
		Decode(b).ObjectReads(t.Context())
		Decode(b).ObjectReads(model.AllowOmissions(t.Context()))
	})
}

func TestWindowedSeriesInSeveralPages(t *testing.T) {
	want := model.Columns{Bytes: 1, Summarized: 2, RolledUp: 3}
	for i := range 100 {
		want.T, want.V, want.N = append(want.T, int64(i)), append(want.V, float64(i)), append(want.N, int32(1+i*i))
	}
	w := model.Windows{First: -5, Step: 7, Width: 9, Count: 11, Need: model.NeedSum}
	if got, fill := Decode(PutWindows(nil, w, model.FillHold)).Windows(); got != w || fill != model.FillHold {
		t.Errorf("got %+v, want %+v", got, w)
	}
	var got model.Columns
	for at, more := (Offset{}), true; more; {
		page, next, _ := PutColumns(nil, &want, at, 200)
		d := Decode(append(PutWindowCounts(nil, &want, at, next), page...))
		if at, more = next, d.Page(&got, w); d.End() != nil {
			t.Fatal(d.End())
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestUnknownMatcherTypeIsRejected checks that a matcher that would panic is not decoded.
func TestUnknownMatcherTypeIsRejected(t *testing.T) {
	d := Decode(PutSelect(nil, []int{0}, &model.SelectRequest{Matchers: []*labels.Matcher{{Type: labels.MatchNotRegexp + 1, Name: "replica", Value: "7"}}}))
	if d.SelectRequest(); !errors.Is(d.End(), rpc.ErrMessage) {
		t.Error(d.End())
	}
}

func TestMergeRanges(t *testing.T) {
	ranges := func(bounds ...int64) (out []model.TimeRange) {
		for pair := range slices.Chunk(bounds, 2) {
			out = append(out, model.TimeRange{MinT: pair[0], MaxT: pair[1]})
		}
		return out
	}
	for limit, want := range map[int][]model.TimeRange{3: ranges(1, 5, 7, 8, 10, 12), 2: ranges(1, 8, 10, 12), 1: ranges(1, 12)} {
		if got := MergeRanges(ranges(10, 12, 2, 3, 7, 8, 1, 5), limit); !slices.Equal(got, want) {
			t.Errorf("limit %d: got %v, want %v", limit, got, want)
		}
	}
}

func TestMatchersOfPeersAreCharged(t *testing.T) {
	_, read := budget.New(budget.Options{Bytes: 8 << 20}).Hold(t.Context(), budget.Request{Class: budget.Peer})
	defer read.Close()
	compile := func(pattern string) (*labels.Matcher, error) {
		sent := &model.SelectRequest{Matchers: []*labels.Matcher{{Type: labels.MatchRegexp, Name: "a", Value: pattern}}}
		_, req := Decode(PutSelect(nil, []int{0}, sent)).SelectRequest()
		err := CompileMatchers(read, req)
		return req.Matchers[0], err
	}
	if _, err := compile(strings.Repeat(`host\.example|`, 5000)); !errors.Is(err, model.ErrLimit) {
		t.Errorf("a pattern that never fits: %v", err)
	}
	m, err := compile(strings.Repeat("[a-z]{1000}", 14))
	if err != nil || !m.Matches(strings.Repeat("a", 14_000)) || read.Bytes() < 600<<10 || read.Bytes() > 1200<<10 {
		t.Errorf("charged %d bytes: %v", read.Bytes(), err)
	}
	if _, err := compile("("); !errors.Is(err, rpc.ErrMessage) {
		t.Errorf("an invalid pattern: %v", err)
	}
}

func TestIrregularEstimatesMarkTheSeries(t *testing.T) {
	c, got := sampleColumns(), &model.Columns{}
	c.Estimates[1].Irregular = true
	b, _, _ := PutColumns(nil, c, Offset{}, 1<<20)
	d := Decode(b)
	d.Columns(got)
	if d.End() != nil || !got.Estimates[0].Irregular || !got.Estimates[1].Irregular {
		t.Errorf("the estimates are %+v, with error %v; want both irregular", got.Estimates, d.End())
	}
}

// TestOlderNodesRejectStarts checks that a request for start timestamps has a need that is out of range
// for older nodes, which would otherwise omit them.
func TestOlderNodesRejectStarts(t *testing.T) {
	w := model.Windows{Width: 1, Count: 1, Need: model.NeedCounter, Starts: model.CounterStarts}
	b := PutWindows(nil, w, model.FillSpread)
	if got, _ := Decode(b).Windows(); got != w {
		t.Errorf("decoded %+v, want %+v", got, w)
	}
	const fieldsBeforeNeed = 4 // of one byte each
	if need := Decode(b[fieldsBeforeNeed:]).Uvarint(); need <= uint64(model.NeedAll) {
		t.Errorf("older nodes accept the need %d", need)
	}
}
