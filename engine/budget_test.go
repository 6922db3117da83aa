package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// holdRead returns a read in a budget of its own.
func holdRead(t *testing.T, bytes int64) (context.Context, *budget.Read) {
	ctx, read := budget.New(budget.Options{Bytes: bytes}).Hold(t.Context(), budget.Request{})
	t.Cleanup(read.Close)
	return ctx, read
}

func requestFor(metric string) *model.SelectRequest {
	return &model.SelectRequest{MaxT: math.MaxInt64, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", metric)}}
}

// TestReadsAreCharged checks that each kind of read fails in a small budget, without affecting later reads.
func TestReadsAreCharged(t *testing.T) {
	const n = 20_000
	f := newFixture(t, Options{})
	long := &model.Batch{Series: []model.BatchSeries{
		{Key: model.AppendKey(nil, labels.FromStrings("__name__", "floats")), To: n, ETo: n},
		{Key: model.AppendKey(nil, labels.FromStrings("__name__", "histograms")), HTo: n / 4},
	}}
	for i := range int64(n) {
		at := start.UnixMilli() + i
		long.T, long.V = append(long.T, at), append(long.V, float64(i))
		long.Exemplars = append(long.Exemplars, model.Exemplar{T: at, Labels: model.AppendKeyLabel(nil, "trace", fmt.Sprint(i))})
		long.Hist = append(long.Hist, model.HistogramSample{T: at, H: tsdbutil.GenerateTestHistogram(i)})
	}
	f.append(long)
	f.append(pods("flushed", 0, n/2, start))
	f.flush()
	f.append(pods("head", 0, n/2, start))

	samples := func(metric string, windows *model.Windows) func(context.Context) (int, error) {
		return func(ctx context.Context) (count int, _ error) {
			sel, err := f.Select(ctx, requestFor(metric))
			if err != nil {
				return 0, err
			}
			defer sel.Close()
			for _, s := range sel.Series {
				c := model.Columns{Histograms: &model.HistogramColumns{}}
				if windows == nil {
					err = s.Read(&c)
				} else {
					err = s.ReadWindows(&c, windows)
				}
				if err != nil {
					return 0, err
				}
				count += len(c.T) + len(c.Hist) + len(c.Histograms.T)
			}
			return count, nil
		}
	}
	all := &model.Windows{First: start.UnixMilli() + n, Width: 2 * n, Count: 1, Need: model.NeedAll}
	for name, c := range map[string]struct {
		read func(context.Context) (int, error)
		want int
		kept bool // the result stays charged
	}{
		"series in the head":    {read: samples("head", nil), want: n / 2},
		"series in blocks":      {read: samples("flushed", nil), want: n / 2},
		"floats":                {read: samples("floats", nil), want: n},
		"floats in windows":     {read: samples("floats", all), want: n},
		"histograms":            {read: samples("histograms", nil), want: n / 4},
		"histograms in windows": {read: samples("histograms", all), want: n / 4},
		"label values": {want: n / 2, kept: true, read: func(ctx context.Context) (int, error) {
			values, err := f.Reader().LabelValues(ctx, "pod", requestFor("head"))
			return len(values), err
		}},
		"exemplars": {want: n, kept: true, read: func(ctx context.Context) (int, error) {
			series, err := f.Reader().Exemplars(ctx, requestFor("floats"))
			if err != nil {
				return 0, err
			}
			return len(series[0].Exemplars), nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, _ := holdRead(t, 200<<10)
			if _, err := c.read(ctx); !errors.Is(err, model.ErrLimit) {
				t.Errorf("in a small budget: %v", err)
			}
			ctx, read := holdRead(t, 20<<20)
			if got, err := c.read(ctx); err != nil || got != c.want || (read.Bytes() > 0) != c.kept {
				t.Errorf("got %d, want %d; %d bytes stay charged; error: %v", got, c.want, read.Bytes(), err)
			}
		})
	}
}

// TestSelectionChargeIsAccurate compares the charge with the heap, after the labels have been decoded.
//
//tier:long
func TestSelectionChargeIsAccurate(t *testing.T) {
	f := newFixture(t, Options{})
	f.append(pods("m", 0, 50_000, start))
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, place := range []string{"head", "blocks"} {
		ctx, read := holdRead(t, 1<<30)
		sel, err := f.Select(ctx, requestFor("m"))
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range sel.Series {
			s.Labels()
		}
		charged, used := read.Bytes(), heap()
		sel.Close()
		*sel = model.Selection{}
		used -= heap()
		if t.Logf("%s: %d bytes used, %d charged", place, used, charged); 2*used > 3*charged || 2*charged > 3*used {
			t.Fail()
		}
		f.flush()
	}
}

// TestSelectLimit checks that a limited selection returns the first series, in a budget too small for all.
func TestSelectLimit(t *testing.T) {
	f := newFixture(t, Options{PieceSeries: 100})
	f.append(pods("m", 0, 6000, start))
	f.flush()
	f.append(pods("m", 3000, 10_000, start.Add(time.Second)))
	var want []string
	for i := range 10_000 {
		want = append(want, fmt.Sprint("p", i))
	}
	slices.Sort(want)
	for _, limit := range []int{1, 99, 450} {
		ctx, read := holdRead(t, 1<<20)
		req := requestFor("m")
		if _, err := f.Select(ctx, req); !errors.Is(err, model.ErrLimit) {
			t.Fatalf("without a limit: %v", err)
		}
		req.Limit = limit
		streams, err := f.Reader().SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		err = streams[0].Each(ctx, req, func(list []model.Series) {
			for _, s := range list {
				got = append(got, s.Labels().Get("pod"))
			}
		})
		if model.CloseStreams(streams); err != nil || !slices.Equal(got, want[:limit]) || read.Bytes() != 0 {
			t.Errorf("limit %d: got %v; %d bytes stay charged; error: %v", limit, got, read.Bytes(), err)
		}
	}
}

// TestSelectLimitKeepsPairs checks that the replicas of an HA pair count as one series, although their
// label sorts before the one that distinguishes the series.
func TestSelectLimitKeepsPairs(t *testing.T) {
	const limit = 150
	f := newFixture(t, Options{PieceSeries: 50})
	b := &model.Batch{}
	for i := range 2000 {
		b.Add(labels.FromStrings("__name__", "m", "ha", fmt.Sprint(i%2), "id", fmt.Sprintf("%04d", i/2)), start, 1)
	}
	f.append(b)
	req := requestFor("m")
	req.Limit = limit
	streams, err := f.Reader().SelectStreams(t.Context(), []*model.SelectRequest{req}, model.StreamOptions{Together: "ha"})
	if err != nil {
		t.Fatal(err)
	}
	defer model.CloseStreams(streams)
	first, all := 0, 0
	err = streams[0].Each(t.Context(), req, func(list []model.Series) {
		for _, s := range list {
			all++
			if s.Labels().Get("id") < fmt.Sprintf("%04d", limit) {
				first++
			}
		}
	})
	if err != nil || first != 2*limit || all > 4*limit {
		t.Errorf("got %d series, %d of them from the first %d pairs; error: %v", all, first, limit, err)
	}
}

// TestSelectionIsDividedByBytes reads selections of every size in a budget that holds only the smallest ones.
//
//tier:long
func TestSelectionIsDividedByBytes(t *testing.T) {
	for _, c := range []struct{ series, labelBytes int }{{1000, 0}, {5000, 0}, {30_000, 0}, {400, 20_000}} {
		f, b := newFixture(t, Options{Shards: 1}), &model.Batch{}
		for i := range c.series {
			b.Add(labels.FromStrings("__name__", "m", "pod", fmt.Sprint(i, strings.Repeat("x", c.labelBytes))), start, 1)
		}
		f.append(b)
		f.flush()
		ctx, _ := holdRead(t, 4<<20)
		req, got := requestFor("m"), 0
		streams, err := f.Reader().SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
		if err == nil {
			err = streams[0].Each(ctx, req, func(list []model.Series) { got += len(list) })
		}
		model.CloseStreams(streams)
		if err != nil || got != c.series {
			t.Errorf("%+v: read %d series; error: %v", c, got, err)
		}
	}
}

// TestExemplarsOfManySeries verifies that series without exemplars need no memory for long.
//
//tier:long
func TestExemplarsOfManySeries(t *testing.T) {
	const series, every = 40_000, 1000
	f, b := newFixture(t, Options{Shards: 1}), pods("m", 0, series, start)
	for i := 0; i < series; i += every {
		b.Series[i].EFrom, b.Series[i].ETo = len(b.Exemplars), len(b.Exemplars)+1
		b.Exemplars = append(b.Exemplars, model.Exemplar{T: start.UnixMilli(), Labels: model.AppendKeyLabel(nil, "trace", "1")})
	}
	f.append(b)
	f.flush()
	ctx, _ := holdRead(t, 12<<20)
	if got, err := f.Exemplars(ctx, requestFor("m")); err != nil || len(got) != series/every {
		t.Errorf("got the exemplars of %d series, want %d; error: %v", len(got), series/every, err)
	}
}

// A flush changes more series of one shard than that shard's part of the snapshot can hold.
//
//tier:long
func TestStreamSurvivesAFlush(t *testing.T) {
	const series = 40_000
	f := newFixture(t, Options{Shards: 8})
	f.append(pods("m", 0, series, start))
	ctx, _ := holdRead(t, 4<<20)
	req, got := requestFor("m"), 0
	streams, err := f.Reader().SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	require.NoError(t, err)
	defer model.CloseStreams(streams)
	require.NoError(t, f.flushShard(t.Context(), 0))
	err = streams[0].Each(ctx, req, func(list []model.Series) {
		for _, s := range list {
			var c model.Columns
			if s.Read(&c) == nil && len(c.T) == 1 {
				got++
			}
		}
	})
	require.NoError(t, err, "a read that overlaps a flush")
	require.Equal(t, series, got, "series with their sample")
}

// TestStreamOfManyActiveSeries selects more series than a read could keep a snapshot of. It must succeed
// while few of them are written to, and must fail rather than return newer samples.
//
//tier:long
func TestStreamOfManyActiveSeries(t *testing.T) {
	const series = 40_000
	f := newFixture(t, Options{Shards: 2})
	f.append(pods("m", 0, series, start))
	for _, written := range []int{1000, series} {
		ctx, _ := holdRead(t, 4<<20)
		req, got := requestFor("m"), 0
		streams, err := f.Reader().SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
		if err != nil {
			t.Fatal(err)
		}
		f.append(pods("m", 0, written, start.Add(time.Duration(written)*time.Millisecond)))
		err = streams[0].Each(ctx, req, func(list []model.Series) {
			for _, s := range list {
				var c model.Columns
				if s.Read(&c) == nil && len(c.T) == 1 {
					got++
				}
			}
		})
		model.CloseStreams(streams)
		if written < series && (err != nil || got != series) || written == series && !budget.Exhausted(err) {
			t.Errorf("after writes to %d series, %d series are unchanged; error: %v", written, got, err)
		}
	}
}

// TestReadsWithoutABudgetAreCharged reads with a plain context from an engine that has a budget.
func TestReadsWithoutABudgetAreCharged(t *testing.T) {
	const series = 10_000
	b := budget.New(budget.Options{Bytes: 64 << 20})
	f := newFixture(t, Options{Shards: 2, Budget: b})
	f.append(pods("m", 0, series, start))
	f.flush()
	ctx := t.Context()
	req := requestFor("m")

	sel, err := f.Select(ctx, req)
	require.NoError(t, err)
	require.Len(t, sel.Series, series)
	require.NoError(t, sel.Series[0].Read(&model.Columns{}))
	require.Len(t, b.Status().Reads, 1, "all shards share one read")
	require.Greater(t, b.Used(), int64(100*series))
	sel.Close()

	b.SetCapacity(200<<10, 200<<10)
	_, err = f.Select(ctx, req)
	require.ErrorIs(t, err, model.ErrLimit, "a selection")
	_, err = f.LabelValues(ctx, "pod", req)
	require.ErrorIs(t, err, model.ErrLimit, "label values")
	_, err = f.shards()[0].Select(ctx, req)
	require.ErrorIs(t, err, model.ErrLimit, "a selection of a shard")
	_, err = f.shards()[0].LabelValues(ctx, "pod", req)
	require.ErrorIs(t, err, model.ErrLimit, "label values of a shard")

	b.SetCapacity(2<<20, 2<<20)
	streams, err := f.Reader().SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	require.NoError(t, err, "a stream is divided to fit")
	got := 0
	require.NoError(t, streams[0].Each(ctx, req, func(list []model.Series) { got += len(list) }))
	model.CloseStreams(streams)
	require.Equal(t, series, got)
	require.Empty(t, b.Status().Reads)
}
