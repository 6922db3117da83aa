package mempool

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

const mib = 1 << 20

// container returns the sizes of a server with default settings in a container.
func container(bytes int64) Sizes { return Sizes{Limit: bytes / 10 * 9, Head: 48 * mib} }

// seriesBytes is the memory of a series with the labels of kube-prometheus, without its samples.
const seriesBytes = 270

// seriesOf returns the usage of series with the labels of kube-prometheus in 8 shards.
func seriesOf(count int64) SeriesUsage {
	return SeriesUsage{Count: count, Series: count * seriesBytes, Samples: count * tailBytes, LargestFlush: count / 8 * 320}
}

func TestSeriesTargetsFit(t *testing.T) {
	for bytes, count := range map[int64]int64{512 * mib: 600_000, 1024 * mib: 1_400_000, 2048 * mib: 3_200_000} {
		u := usage{SeriesUsage: seriesOf(count)}
		require.GreaterOrEqual(t, container(bytes).divide(u).series, u.Series, "memory for %d series with %d MiB", count, bytes/mib)
	}
}

func TestSeriesLeaveMemoryToFlushTheLargestShard(t *testing.T) {
	s := container(2048 * mib)
	var u usage
	for s.divide(u).series > u.Series {
		u.SeriesUsage = seriesOf(u.Count + 1000)
		u.LargestFlush *= 8 // a single shard
	}
	total := u.held() + u.LargestFlush + realReadBytes(s.divide(u).reads)
	require.LessOrEqual(t, total, s.capacity(), "memory of %d series, their flush and reads", u.Count)
}

func TestUnusedConsumersCostNothing(t *testing.T) {
	s := container(512 * mib)
	alone := s.divide(usage{SeriesUsage: seriesOf(1000)})
	shared := s.divide(usage{SeriesUsage: seriesOf(1000), state: []share{{floor: 14 * mib, max: 200 * mib}, {floor: 28 * mib, max: 60 * mib}}, caches: []share{{max: 60 * mib}}})
	require.Equal(t, alone.series, shared.series)
	require.Equal(t, alone.reads, shared.reads)
	require.Greater(t, shared.reads, s.Limit/2, "reads borrow the memory of series")
}

func TestWritesReclaimCachesBeforeReads(t *testing.T) {
	s := container(512 * mib)
	u := usage{SeriesUsage: seriesOf(100_000), reads: 120 * mib, caches: []share{{used: 40 * mib, max: 40 * mib}, {used: 20 * mib, max: 20 * mib}}}
	require.Equal(t, []int64{40 * mib, 20 * mib}, s.divide(u).caches)
	idle := s.divide(u)
	for ; s.divide(u).usableReads >= u.reads; u.writes += mib {
		require.Less(t, u.writes, s.Limit, "reads never lose their memory")
	}
	l := s.divide(u)
	require.InDelta(t, s.cacheFloor(), l.caches[0]+l.caches[1], 2*mib, "caches when the first read is evicted")
	require.Equal(t, idle.series, l.series, "writes in flight must not reject series")
	require.Equal(t, idle.reads, l.reads, "writes in flight must not make a read too large")
}

func TestTargetsCanGrowWhenSeriesAreFull(t *testing.T) {
	s := container(2048 * mib)
	u := usage{SeriesUsage: seriesOf(1000), state: []share{{used: 400 * mib, max: 1024 * mib}}, demand: demand{usualState: 400 * mib}}
	for s.divide(u).series > u.Series {
		u.SeriesUsage = seriesOf(u.Count + 1000)
	}
	require.Greater(t, u.Count, int64(1_200_000))
	require.GreaterOrEqual(t, s.divide(u).state[0], int64(600*mib), "limit of the targets")

	u.state[0].used = 600 * mib
	require.GreaterOrEqual(t, s.divide(u).samples, u.Samples, "limit of the samples after the targets have grown")
}

// TestLimitsAddUp lets the consumers grow to their limits in random order.
func TestLimitsAddUp(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		s := container(512 * mib << rng.IntN(8))
		u := usage{other: rng.Int64N(s.Limit / 8), state: []share{{floor: s.Limit / 32, max: s.Limit / 5 * 2}}, caches: []share{{max: s.Limit / 8}, {max: s.Limit / 16}}}
		for range 30 {
			l := s.divide(u)
			switch rng.IntN(5) {
			case 0:
				u.SeriesUsage = seriesOf(u.Count + max(0, l.series-u.Series)/seriesBytes/2)
			case 1:
				u.state[0].used = max(u.state[0].used, l.state[0]/2)
			case 2:
				u.writes = rng.Int64N(s.writeFloor())
			case 3:
				u.reads = l.usableReads
			case 4:
				i := rng.IntN(len(u.caches))
				u.caches[i].used = l.caches[i]
			}
			u.reads = min(u.reads, s.divide(u).usableReads)
			for i, limit := range s.divide(u).caches {
				u.caches[i].used = min(u.caches[i].used, limit)
			}
			total := u.held() + s.jobFloor() + u.writes + realReadBytes(u.reads) + sumUsed(u.caches)
			require.LessOrEqual(t, total, s.capacity()+s.cacheFloor()+u.state[0].floor, "total of %+v with %+v", u, s)
			require.GreaterOrEqual(t, l.usableReads, s.ReadFloor())
		}
	}
}
