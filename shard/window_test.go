package shard

import (
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestWindowsNest: each window lies in one of the next width, and they leave no time out.
func TestWindowsNest(t *testing.T) {
	var o Options
	o.EnsureDefaults()
	for _, at := range []int64{math.MinInt64, -farTime, -farTime + 1e9, -1, 0, 1.7e12, farTime - 1e9, farTime, farTime + 1, math.MaxInt64} {
		within := [2]int64{math.MinInt64, math.MaxInt64}
		for _, width := range []time.Duration{o.ColdWindow, o.WarmWindow, o.HotWindow} {
			first, last := o.windowOf(at, width)
			if at < first || at > last || first < within[0] || last > within[1] {
				t.Errorf("%d: the window of %s is [%d, %d], in %v", at, width, first, last, within)
			}
			if last < math.MaxInt64 {
				if next, _ := o.windowOf(last+1, width); next != last+1 {
					t.Errorf("behind %d begins a window at %d", last, next)
				}
			}
			within = [2]int64{first, last}
		}
	}
}

// TestSpreadOverCenturies: samples of one request that lie days or years apart become few files,
// and the newest of a time is what is read, however they are merged.
//
//tier:long
func TestSpreadOverCenturies(t *testing.T) {
	const day = 24 * 3600 * 1000
	s, err := Open(Options{Dir: "d", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	now := time.UnixMilli(1_800_000_000_000)
	var at []int64
	for i := range int64(5000) {
		at = append(at, now.UnixMilli()+(i-1000)*day)
	}
	for i := range int64(2000) {
		at = append(at, farTime+i*1000*day)
	}
	want := map[int64]float64{}
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m"))
	l := &Limits{MinT: math.MinInt64, MaxT: math.MaxInt64}
	for index := range uint64(20) {
		b := &model.Batch{Series: []model.BatchSeries{{Key: key}}}
		for i := int(index % 3); i < len(at); i += 1 + int(index%4)*400 { // all, or some
			b.T, b.V = append(b.T, at[i]), append(b.V, float64(index))
			want[at[i]] = float64(index)
		}
		b.Series[0].To = len(b.T)
		var o Op
		o.add(b, &Item{Key: key}, l)
		if _, err := s.Apply(index+1, append(PayloadHeader(nil), o.Bytes(l)...)); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if index%3 == 0 {
			if err := s.Maintain(t.Context(), now.Add(time.Duration(index)*30*24*time.Hour)); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(s.Blocks()); n > 3500 { // a block a day would be 7000 at once
			t.Fatalf("%d blocks after entry %d", n, index+1)
		}
	}
	sel, err := s.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		t.Fatal(err)
	}
	defer sel.Close()
	var c model.Columns
	if err := sel.Series[0].Read(&c); err != nil || len(c.T) != len(want) {
		t.Fatalf("%d samples, want %d: %v", len(c.T), len(want), err)
	}
	for i, at := range c.T {
		if c.V[i] != want[at] {
			t.Fatalf("at %d lies %v, want %v", at, c.V[i], want[at])
		}
	}
}
