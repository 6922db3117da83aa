package pair

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// read returns what a query sees of all samples.
func read(parts ...*model.Columns) *model.Columns {
	var out model.Columns
	new(Chooser).MergeRange(&out, parts, math.MinInt64, math.MaxInt64)
	return &out
}

// upTo returns a copy of the samples up to a time.
func upTo(c *model.Columns, t int64) *model.Columns {
	n, _ := slices.BinarySearch(c.T, t+1)
	return &model.Columns{T: slices.Clone(c.T[:n]), V: slices.Clone(c.V[:n])}
}

// randomInterval returns a scrape interval that divides a bucket.
func randomInterval(random *rand.Rand) int64 {
	return []int64{5, 10, 15, 20, 30, 60, 120}[random.IntN(7)] * second
}

// randomReplicas returns the samples of two or three replicas with different offsets. The timestamps of some vary slightly.
func randomReplicas(random *rand.Rand, interval, until int64) []*model.Columns {
	replicas := make([]*model.Columns, 2+random.IntN(2))
	for s := range replicas {
		replicas[s] = scrape(s, random.Int64N(interval-50), interval, until, nil)
		jitter := 1 + 49*random.Int64N(2)
		for i := range replicas[s].T {
			replicas[s].T[i] += random.Int64N(jitter)
		}
	}
	return replicas
}

// While the lags of the replicas differ by at most 15 seconds, a reader sees only the first one.
//
//tier:long
func TestReadsStayWithOneReplica(t *testing.T) {
	const until = 2*Bucket + Bucket/2
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 3))
		interval := randomInterval(random)
		replicas := randomReplicas(random, interval, until)

		const longestLag = 15*second - 50 // allows for the jitter
		lags := make([]int64, len(replicas))
		for s := range lags {
			lags[s] = random.Int64N(longestLag)
		}

		for now := 2*interval + longestLag; now < until; now += random.Int64N(interval) {
			var arrived []*model.Columns
			for s, r := range replicas {
				arrived = append(arrived, upTo(r, now-lags[s]))
			}
			what := fmt.Sprintf("seed %d, interval %d, lags %v, at %d", seed, interval, lags, now)
			same(t, what, read(arrived...), arrived[0])
		}
	}
}

// A replica that has missed a scrape loses the bucket. Reads switch when it returns, and then stay with the other one.
func TestReadsAnticipateTheWinner(t *testing.T) {
	const interval = 15 * second
	for _, offset := range []int64{2 * second, 12 * second} {
		a := scrape(0, 7*second, interval, Bucket, func(t int64) bool { return t == 97*second })
		b := scrape(1, offset, interval, Bucket, nil)
		for now := int64(120 * second); now < Bucket; now += second {
			arrived := upTo(b, now-5*second)
			same(t, fmt.Sprint("at ", now), read(upTo(a, now), arrived), arrived)
		}
	}
}

func TestReadsContinueWhenTheLeaderStops(t *testing.T) {
	const interval = 15 * second
	for stop := int64(Bucket - 100*second); stop < Bucket+100*second; stop += 7 * second {
		a := scrape(0, 7*second, interval, stop, nil)
		b := scrape(1, 2*second, interval, 2*Bucket, nil)
		for now := stop; now < stop+200*second; now += 3 * second {
			got := read(a, upTo(b, now))
			if age := now - got.T[len(got.T)-1]; age > 2*interval+maxLag {
				t.Fatalf("the first replica stops at %d: at %d, the last sample is %d ms old", stop, now, age)
			}
		}
	}
}

// The replicas lose samples at random. Reads must agree with Keep in each bucket that a series has outlasted or in which it has
// ended with stale markers, and must return everything that Keep has left.
func TestReadsAgreeWithKeep(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 4))
		interval := randomInterval(random)
		until := 2*Bucket + Margin + interval + random.Int64N(Bucket-Margin-interval)
		replicas := randomReplicas(random, interval, until)

		complete := int64(2*Bucket - 1)
		if seed%2 == 0 {
			complete = until + second
		}
		for s, r := range replicas {
			from := random.Int64N(2 * Bucket)
			to := min(from+random.Int64N(Bucket), 2*Bucket)
			remaining := &model.Columns{}
			for i, at := range r.T {
				if at < from || at >= to {
					remaining.T = append(remaining.T, at)
					remaining.V = append(remaining.V, r.V[i])
				}
			}
			if complete > until {
				remaining.V[len(remaining.V)-1] = math.Float64frombits(value.StaleNaN)
			}
			replicas[s] = remaining
		}

		kept := merge(replicas...)
		same(t, fmt.Sprintf("seed %d, before Keep", seed), upTo(read(replicas...), complete), upTo(kept, complete))

		new(Chooser).Keep(replicas)
		same(t, fmt.Sprintf("seed %d, after Keep", seed), read(replicas...), kept)
	}
}

func BenchmarkMergeRange(b *testing.B) {
	parts := []*model.Columns{scrape(0, 0, 15*second, 24*6*Bucket, nil), scrape(1, 8*second, 15*second, 24*6*Bucket, nil)}
	var c Chooser
	var out model.Columns
	b.ReportAllocs()
	for b.Loop() {
		out.Reset()
		c.MergeRange(&out, parts, math.MinInt64, math.MaxInt64)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(len(parts[0].T)), "ns/sample")
}
