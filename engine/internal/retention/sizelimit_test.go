package retention

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/pair"
)

const hour = int64(time.Hour / time.Millisecond)

// The oldest blocks are deleted, but none that reaches the present, and none to make space for
// samples in the far future.
func TestRetainedBySize(t *testing.T) {
	now := 1000 * hour
	block := func(from, to, bytes int64) sizedBlock {
		return sizedBlock{BlockRef: shard.BlockRef{MinT: from, MaxT: to, Bytes: bytes}}
	}
	old, recent := block(now-30*hour-1, now-30*hour, 100), block(now-hour, now-hour, 100)
	open, tomorrow := block(now, now+hour, 100), block(now+23*hour, now+25*hour, 100)
	far, farthest := block(1e6*hour, 1e6*hour, 100), block(2e6*hour, 3e6*hour, 100)
	all, none := int64(math.MinInt64), int64(math.MaxInt64)
	for name, c := range map[string]struct {
		blocks []sizedBlock
		limit  int64
		want   span
	}{
		"all fit":                      {[]sizedBlock{recent, old}, 200, span{all, none}},
		"the oldest":                   {[]sizedBlock{recent, old}, 199, span{now - 30*hour + pair.Bucket, none}},
		"before 1970":                  {[]sizedBlock{recent, block(-hour, -1, 100)}, 100, span{0, none}},
		"up to the clock":              {[]sizedBlock{recent, open, tomorrow, old}, 1, span{now - hour + pair.Bucket, none}},
		"the farthest":                 {[]sizedBlock{recent, farthest, far, old}, 300, span{all, pair.Floor(farthest.MinT) - 1}},
		"all that is far":              {[]sizedBlock{recent, farthest, far, old}, 200, span{all, pair.Floor(far.MinT) - 1}},
		"then the oldest":              {[]sizedBlock{recent, farthest, far, old}, 100, span{now - 30*hour + pair.Bucket, pair.Floor(far.MinT) - 1}},
		"a sample that does no harm":   {[]sizedBlock{recent, block(1e6*hour, 1e6*hour, 1), old}, 200, span{all, none}},
		"such a one beside the oldest": {[]sizedBlock{recent, block(1e6*hour, 1e6*hour, 1), old}, 199, span{now - 30*hour + pair.Bucket, none}},
	} {
		got := planSize(c.blocks, now, c.limit).kept
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// TestSizeLimitTolerance applies plans to stores whose bytes are spread unevenly over time and shards, and whose blocks
// are halved one at a time in random order. No intermediate cutoff may delete too much.
func TestSizeLimitTolerance(t *testing.T) {
	const (
		shards = 3
		window = 28 * 24 // hours
		hours  = 3 * window
	)
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var bytesBefore [shards][hours + 1]int64
		for s := range shards {
			rate := int64(100)
			for h := range hours {
				if rng.IntN(100) == 0 {
					rate = 10 + rng.Int64N(200)
				}
				bytesBefore[s][h+1] = bytesBefore[s][h] + rate<<s
			}
		}
		block := func(s int, minT, maxT int64) sizedBlock {
			bytes := bytesBefore[s][(maxT+1)/hour] - bytesBefore[s][minT/hour]
			return sizedBlock{BlockRef: shard.BlockRef{Name: fmt.Sprint(minT, maxT), Tier: shard.Cold, MinT: minT, MaxT: maxT, Bytes: bytes}, shard: s}
		}
		var blocks []sizedBlock
		for s := range shards {
			for h := int64(0); h < hours; h += window {
				blocks = append(blocks, block(s, h*hour, (h+window)*hour-1))
			}
		}
		limit := totalBytes(blocks) * (40 + rng.Int64N(60)) / 100
		for totalBytes(blocks) > limit {
			plan := planSize(slices.Clone(blocks), hours*hour, limit)
			var visible int64
			for s := range shards {
				visible += block(s, max(0, plan.kept.minT), hours*hour-1).Bytes
			}
			require.GreaterOrEqual(t, visible, limit-limit/toleranceShare, "seed %d", seed)
			blocks = slices.DeleteFunc(blocks, func(b sizedBlock) bool { return b.MaxT < plan.kept.minT })
			if len(plan.halve) == 0 {
				break
			}
			b := plan.halve[rng.IntN(len(plan.halve))]
			first, second, _ := estimateHalves(b)
			blocks[slices.Index(blocks, b)] = block(b.shard, first.MinT, first.MaxT)
			blocks = append(blocks, block(b.shard, second.MinT, second.MaxT))
		}
		require.LessOrEqual(t, totalBytes(blocks), limit, "seed %d", seed)
	}
}

func TestSizeLimitWithinBlock(t *testing.T) {
	const window = 28 * 24 * hour
	b := sizedBlock{BlockRef: shard.BlockRef{Tier: shard.Cold, MaxT: window - 1, Bytes: 1600}}
	lastThreeQuarters := span{window / 4, math.MaxInt64}
	want := sizePlan{kept: span{math.MinInt64, math.MaxInt64}, halve: []sizedBlock{b}, eventual: lastThreeQuarters, retention: 21 * 24 * time.Hour}
	require.Equal(t, want, planSize([]sizedBlock{b}, window, 1200))

	b.obstacle = shard.HalvingBlocked
	want.kept = lastThreeQuarters
	want.halve = nil
	require.Equal(t, want, planSize([]sizedBlock{b}, window, 1200))
}

// The implied retention determines into how many parts the merge divides its result, and each part has its own index.
func TestUnmergedBlocksDoNotAffectPlan(t *testing.T) {
	const now = 1000 * hour
	old := sizedBlock{BlockRef: shard.BlockRef{MaxT: hour, Bytes: 100}}
	future := sizedBlock{BlockRef: shard.BlockRef{MinT: 2 * now, MaxT: 2 * now, Bytes: 50}}
	unmerged := sizedBlock{BlockRef: shard.BlockRef{MaxT: hour, Bytes: 2000}, unmerged: true}
	want := planSize([]sizedBlock{old, future}, now, 200)
	want.merge = []sizedBlock{unmerged}
	require.Equal(t, want, planSize([]sizedBlock{old, unmerged, future}, now, 200))
}
