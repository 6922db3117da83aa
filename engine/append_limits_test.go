package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// keyOf is a key of n bytes for the metric called name.
func keyOf(name string, n int) []byte {
	key := model.AppendKeyLabel(nil, "__name__", name)
	value := n - len(key) - 16
	for {
		k := model.AppendKeyLabel(bytes.Clone(key), "a", strings.Repeat("x", value))
		if len(k) == n {
			return k
		}
		value += n - len(k)
	}
}

// buckets is a float histogram that takes n bytes or a few less, as it is stored.
func buckets(n int) *histogram.FloatHistogram {
	k := (n - 64) / 8
	return &histogram.FloatHistogram{PositiveSpans: []histogram.Span{{Length: uint32(k)}}, PositiveBuckets: make([]float64, k)}
}

// TestLimits: what is at a limit is stored and can be read, before and after a flush and a
// restart. What is beyond it is refused by itself, with its reason.
func TestLimits(t *testing.T) {
	f := newFixture(t, Options{})
	at := start.UnixMilli()
	b := &model.Batch{}
	want := map[int]error{}
	series := func(key []byte, h *histogram.FloatHistogram, exemplar int, err error) {
		s := model.BatchSeries{Key: key, From: len(b.T), HFrom: len(b.Hist), EFrom: len(b.Exemplars)}
		b.T, b.V = append(b.T, at), append(b.V, 1)
		if h != nil {
			b.Hist = append(b.Hist, model.HistogramSample{T: at + 1, FH: h})
		}
		if exemplar > 0 {
			b.Exemplars = append(b.Exemplars, model.Exemplar{T: at, Labels: keyOf("e", exemplar)})
		}
		s.To, s.HTo, s.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
		if err != nil {
			want[len(b.Series)] = err
		}
		b.Series = append(b.Series, s)
	}
	series(keyOf("labels", model.MaxLabels), nil, 0, nil)
	series(keyOf("longer", model.MaxLabels+1), nil, 0, model.ErrBadLabels)
	series(keyOf("histogram", 100), buckets(model.MaxHistogram), 0, nil)
	series(keyOf("larger", 100), buckets(model.MaxHistogram+128), 0, model.ErrBadSample)
	series(keyOf("exemplar", 100), nil, model.MaxLabels, nil)
	series(keyOf("farther", 100), nil, model.MaxLabels+1, model.ErrBadLabels)
	name := strings.Repeat("m", model.MaxMetricName)
	b.Metadata = []model.Metadata{
		{Metric: name, Help: strings.Repeat("h", model.MaxDescription-7), Type: "counter"},
		{Metric: name + "m"},
		{Metric: "n", Help: strings.Repeat("h", model.MaxDescription-6), Type: "counter"},
		{Metric: strings.Repeat("\xffx", model.MaxMetricName/3)}, // stored, each \xff has three bytes
	}
	for range 2 { // a series that is known, too
		res := f.append(b)
		if len(res.Rejected) != len(want) || res.Samples != 3 {
			t.Fatalf("refused %v, stored %d samples", res.Rejected, res.Samples)
		}
		for _, r := range res.Rejected {
			if !errors.Is(r.Err, want[r.Series]) || !errors.Is(res.Err(), want[r.Series]) {
				t.Errorf("series %d: %v, want %v", r.Series, r.Err, want[r.Series])
			}
		}
		if u := res.Undescribed; len(u) != 3 || u[0].Metadata != 1 || u[1].Metadata != 2 || u[2].Metadata != 3 || !errors.Is(res.Err(), model.ErrBadMetadata) {
			t.Errorf("metadata refused: %v", u)
		}
	}
	check := func(when string) {
		if got := f.read(); len(got) != 3 {
			t.Errorf("%s: %d series", when, len(got))
		}
		ex, err := f.Exemplars(t.Context(), &model.SelectRequest{MinT: 0, MaxT: math.MaxInt64})
		if err != nil || len(ex) != 1 || len(ex[0].Exemplars[0].Labels) != model.MaxLabels {
			t.Errorf("%s: exemplars of %d series: %v", when, len(ex), err)
		}
		if md, err := f.Metadata(t.Context(), ""); err != nil || len(md) != 1 || md[0].Metric != name {
			t.Errorf("%s: metadata of %d metrics: %v", when, len(md), err)
		}
	}
	check("stored")
	f.close()
	f.open()
	check("replayed")
	f.flush()
	check("flushed")
	f.close()
	f.open()
	check("opened")
}

// unlimited is a write of one sample as versions without limits put it into the log.
func unlimited(key []byte, t int64) []byte {
	op := []byte{'W', 0, 1, 0}
	op = append(binary.AppendUvarint(op, uint64(len(key))), key...)
	op = binary.AppendVarint(append(op, 1<<3), t)
	return binary.LittleEndian.AppendUint64(op, math.Float64bits(1))
}

// TestLabelsBeyondReading: earlier versions stored names and values that labels.Labels can't
// hold. Whoever reads them gets their beginning, each series under labels of its own.
//
//tier:long
func TestLabelsBeyondReading(t *testing.T) {
	f := newFixture(t, Options{Shards: 1})
	feed, err := f.Subscribe(t.Context(), &model.FeedRequest{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}})
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	long := strings.Repeat("é", 8<<20)
	for i, ls := range [][2]string{{"a", long}, {long, "c"}} {
		key := model.AppendKeyLabel(nil, "__name__", "m")
		key = model.AppendKeyLabel(model.AppendKeyLabel(key, ls[0], ls[1]), "ü", "j")
		if err := f.committer.Commit(t.Context(), []Op{{Bytes: unlimited(key, start.UnixMilli()+int64(i))}}); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string) {
		got := f.read()
		for ls := range got {
			if len(ls) > 400 || !strings.Contains(ls, "é... (1677721") {
				t.Errorf("%s: %.500s", when, ls)
			}
		}
		names, err := f.LabelNames(t.Context(), &model.SelectRequest{MaxT: math.MaxInt64})
		if len(got) != 2 || err != nil || len(names) != 4 {
			t.Errorf("%s: %d series, %d names of labels: %v", when, len(got), len(names), err)
		}
	}
	check("applied")
	f.close()
	f.open()
	check("replayed")
	f.flush()
	check("flushed")
}

// TestLargeBatch: a batch that no write to the log takes is stored all the same, in parts.
//
//tier:long
func TestLargeBatch(t *testing.T) {
	f := newFixture(t, Options{Shards: 2})
	at := start.UnixMilli()
	many := &model.Batch{}
	for i := range model.MaxBatch/model.MaxLabels + 2 {
		many.Series = append(many.Series, model.BatchSeries{Key: keyOf(fmt.Sprint("m", i), model.MaxLabels), From: i, To: i + 1})
		many.T, many.V = append(many.T, at), append(many.V, 1)
	}
	many.Series[60].Key = []byte("m60")
	if res := f.append(many); res.Samples != len(many.T)-1 || len(res.Rejected) != 1 || res.Rejected[0].Series != 60 {
		t.Errorf("of %d series: %d samples, refused %v", len(many.Series), res.Samples, res.Rejected)
	}
}

// TestHalves: the halves of a batch, also of one with a single series, are the whole of it.
func TestHalves(t *testing.T) {
	for _, series := range []int{6, 1} {
		b := mixed()
		b.Series = b.Series[:series]
		whole, parts := newFixture(t, Options{Retention: time.Hour}), newFixture(t, Options{Retention: time.Hour})
		want := whole.append(b)
		got, err := storeHalves(t.Context(), b, parts.store)
		want.Applied, got.Applied = nil, nil
		slices.SortFunc(got.Rejected, func(x, y model.Rejection) int { return x.Series - y.Series })
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, want %+v: %v", got, want, err)
		}
		if !reflect.DeepEqual(parts.read(), whole.read()) {
			t.Error("they hold different samples")
		}
	}
}

// FuzzAppend: no batch makes Append panic, and of each the result and what is stored agree.
func FuzzAppend(f *testing.F) {
	f.Add([]byte("m"), 0, 1, 0, 0, 0, 0, 1, 1, 0, 1, 1, int64(5), int64(3))
	f.Add(keyOf("m", 40), 0, 2, 0, 1, 0, 1, 2, 2, 2, 1, 1, int64(5), int64(math.MinInt64))
	f.Add(keyOf("m", 40), 2, 1, -1, 1, 0, 9, 2, 1, 0, 2, 3, int64(math.MinInt64), int64(0))
	f.Add([]byte{0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}, 0, 1, 0, 0, 0, 0, 1, 1, 0, 1, 1, int64(5), int64(3))
	f.Fuzz(func(t *testing.T, key []byte, from, to, hfrom, hto, efrom, eto, ts, vs, sts, hs, es int, at, st int64) {
		db, err := Open("d", &Options{FS: vfs.NewMem(), Shards: 1, Retention: -1, SegmentBytes: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		column := func(n int) int { return min(max(n, 0), 8) }
		b := &model.Batch{Series: []model.BatchSeries{{Key: keyOf("sound", 40), To: 1},
			{Key: key, From: from, To: to, HFrom: hfrom, HTo: hto, EFrom: efrom, ETo: eto}}}
		b.T, b.V, b.ST = make([]int64, column(ts)), make([]float64, column(vs)), make([]int64, column(sts))
		for i := range b.T {
			b.T[i] = at + int64(i)
		}
		for i := range b.ST {
			b.ST[i] = st
		}
		kinds := []model.HistogramSample{{T: at}, {T: at, ST: st, FH: buckets(100)}, {T: at, H: &histogram.Histogram{PositiveBuckets: []int64{1}}},
			{T: at, H: &histogram.Histogram{}, FH: buckets(80)}, {T: at, H: &histogram.Histogram{Schema: 100, NegativeSpans: []histogram.Span{{Offset: -5, Length: 1}}, NegativeBuckets: []int64{-3}}}}
		for i := range column(hs) {
			b.Hist = append(b.Hist, kinds[(i+len(key))%len(kinds)])
		}
		for range column(es) {
			b.Exemplars = append(b.Exemplars, model.Exemplar{T: at, Labels: key})
		}
		res, err := db.Append(t.Context(), b)
		if err != nil {
			t.Fatal(err)
		}
		if all := to - from; len(res.Rejected) == 0 && len(b.T) > 0 && res.Samples != 1+all {
			t.Fatalf("nothing is refused, and %d of %d samples are stored", res.Samples, 1+all)
		}
		if (res.Err() != nil) != (len(res.Rejected) > 0) {
			t.Fatal("Err does not tell of what is refused")
		}
		sel, err := db.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64,
			Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, "__name__", "sound")}})
		if err != nil {
			t.Fatal(err)
		}
		defer sel.Close()
		for _, s := range sel.Series {
			if err := s.Read(&model.Columns{}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestAppendNothing: there is nothing in no batch, and no context is one that does not end.
func TestAppendNothing(t *testing.T) {
	f := newFixture(t, Options{})
	for _, b := range []*model.Batch{nil, {}, {Series: make([]model.BatchSeries, 1)}} {
		var none context.Context
		if res, err := f.Append(none, b); err != nil || res.Samples != 0 {
			t.Errorf("%v: %+v %v", b, res, err)
		}
	}
}
