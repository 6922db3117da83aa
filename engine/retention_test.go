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

// TestRetainedBySize: the oldest go, never up to behind the clock, and nothing of them for the
// room that samples far ahead take.
func TestRetainedBySize(t *testing.T) {
	now := 1000 * hour
	block := func(from, to, bytes int64) shard.BlockRef { return shard.BlockRef{MinT: from, MaxT: to, Bytes: bytes} }
	old, recent := block(now-50*hour, now-30*hour, 100), block(now-24*hour, now-hour, 100)
	open, tomorrow := block(now-hour, now+hour, 100), block(now+23*hour, now+25*hour, 100)
	far, farthest := block(1e6*hour, 1e6*hour, 100), block(2e6*hour, 3e6*hour, 100)
	all, none := int64(math.MinInt64), int64(math.MaxInt64)
	for name, c := range map[string]struct {
		blocks []shard.BlockRef
		limit  int64
		want   span
	}{
		"all fit":                      {[]shard.BlockRef{recent, old}, 200, span{all, none}},
		"the oldest":                   {[]shard.BlockRef{recent, old}, 199, span{now - 30*hour + pair.Bucket, none}},
		"before 1970":                  {[]shard.BlockRef{recent, block(-hour, -1, 100)}, 100, span{0, none}},
		"up to the clock":              {[]shard.BlockRef{recent, open, tomorrow, old}, 1, span{now - hour + pair.Bucket, none}},
		"the farthest":                 {[]shard.BlockRef{recent, farthest, far, old}, 300, span{all, pair.Floor(farthest.MinT) - 1}},
		"all that is far":              {[]shard.BlockRef{recent, farthest, far, old}, 200, span{all, pair.Floor(far.MinT) - 1}},
		"then the oldest":              {[]shard.BlockRef{recent, farthest, far, old}, 100, span{now - 30*hour + pair.Bucket, pair.Floor(far.MinT) - 1}},
		"a sample that does no harm":   {[]shard.BlockRef{recent, block(1e6*hour, 1e6*hour, 1), old}, 200, span{all, none}},
		"such a one beside the oldest": {[]shard.BlockRef{recent, block(1e6*hour, 1e6*hour, 1), old}, 199, span{now - 30*hour + pair.Bucket, none}},
	} {
		got := span{all, none}
		got.fit(c.blocks, now, c.limit)
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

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
