package retention

import (
	"math"
	"testing"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/pair"
)

const hour = int64(time.Hour / time.Millisecond)

// The oldest blocks are deleted, but none that reaches the present, and none to make space for
// samples in the far future.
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
