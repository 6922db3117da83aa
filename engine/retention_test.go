package engine

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/pair"
)

const hour = int64(time.Hour / time.Millisecond)

// retentionWorld writes a sample of the present each hour.
type retentionWorld struct {
	*fixture
	ls   labels.Labels
	want []int64
}

func newRetentionWorld(t *testing.T, o Options) *retentionWorld {
	o.Retention, o.Shards = -1, 1
	return &retentionWorld{fixture: newFixture(t, o), ls: labels.FromStrings("__name__", "m")}
}

func (w *retentionWorld) write(at int64) {
	w.t.Helper()
	if res := w.append(floats(w.ls, []int64{at}, []float64{1})); len(res.Rejected) > 0 {
		w.t.Fatalf("a sample %s ahead of the clock: %v", time.Duration(at-w.clock.Now().UnixMilli())*time.Millisecond, res.Rejected)
	}
}

func (w *retentionWorld) hours(n int) {
	w.t.Helper()
	for range n {
		w.clock.Advance(time.Hour)
		w.want = append(w.want, w.clock.Now().UnixMilli())
		w.write(w.clock.Now().UnixMilli())
		w.flush()
		w.maintain()
	}
}

func (w *retentionWorld) maintain() {
	w.t.Helper()
	if err := w.Maintain(context.Background()); err != nil {
		w.t.Fatal(err)
	}
}

func (w *retentionWorld) has(want ...int64) {
	w.t.Helper()
	c := w.read(labels.MustNewMatcher(labels.MatchEqual, "__name__", "m"))[w.ls.String()]
	if len(c.T) != len(want) {
		w.t.Fatalf("%d samples, want %d", len(c.T), len(want))
	}
	for i := range want {
		if c.T[i] != want[i] {
			w.t.Fatalf("sample %d is at %d, want %d", i, c.T[i], want[i])
		}
	}
}

// TestFarAhead: samples stamped a thousand times too late neither stop what is written now nor
// cost anything that is good; a folder that they make too large is rid of them.
func TestFarAhead(t *testing.T) {
	w := newRetentionWorld(t, Options{RetentionBytes: 10_000})
	w.hours(3)
	late := w.clock.Now().UnixMilli() * 1000
	w.write(late)
	w.hours(3)
	w.has(append(w.want, late)...)
	var ts []int64
	var vs []float64
	for i := range int64(3000) {
		ts, vs = append(ts, late+i*48*hour), append(vs, math.Sqrt(float64(i)))
	}
	w.append(floats(w.ls, ts, vs))
	w.hours(2)
	w.has(w.want...)
	var bytes int64
	for _, b := range w.shards()[0].Blocks() {
		bytes += b.Bytes
	}
	if bytes > w.opts.RetentionBytes {
		t.Errorf("%d bytes are left", bytes)
	}
}

// TestCutAheadOfClock: a cut that earlier versions have moved ahead of the clock is lowered.
// What it has removed stays away, whether it is still on the disk or not.
func TestCutAheadOfClock(t *testing.T) {
	w := newRetentionWorld(t, Options{})
	w.hours(3)
	late := w.clock.Now().UnixMilli() * 1000
	w.write(late + hour)
	cut := shard.AppendCutOp(nil, pair.Floor(late))
	if err := w.committer.Commit(t.Context(), []Op{{Shard: 0, Bytes: cut}}); err != nil {
		t.Fatal(err)
	}
	now := w.clock.Now().UnixMilli()
	if res := w.append(floats(w.ls, []int64{now}, []float64{2})); len(res.Rejected) != 1 {
		t.Fatal("the cut is not ahead")
	}
	w.close()
	w.open()
	w.maintain()
	w.want = nil
	w.hours(2)
	w.write(now) // once more: it is wanted now
	w.want = append([]int64{now}, w.want...)
	for range 2 {
		w.has(append(w.want, late+hour)...)
		w.close()
		w.open()
	}
	if cut := w.shards()[0].Stats().Cut; cut != math.MinInt64 {
		t.Errorf("the cut is at %d", cut)
	}
}

func TestLargeReductionOfRetentionBytesWaits(t *testing.T) {
	w := newRetentionWorld(t, Options{RetentionBytes: 500 << 30})
	w.hours(8)
	setLimit := func(bytes int64) {
		if err := w.SetRetention(t.Context(), RetentionSettings{Retention: -1, Bytes: bytes}); err != nil {
			t.Fatal(err)
		}
		w.maintain()
	}
	setLimit(5)
	w.has(w.want...)
	setLimit(500 << 30)
	w.hours(2)
	w.has(w.want...)

	setLimit(5)
	w.clock.Advance(2 * time.Hour)
	w.maintain()
	w.has(w.want...)
	must(t, w.ConfirmRetention(t.Context()))
	w.maintain()
	if left := w.read(labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")); len(left) > 0 {
		t.Errorf("samples are left after the confirmation: %v", left)
	}
}
