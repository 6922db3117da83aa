package cluster

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// changesSince returns the changes of all time that a read with ctx sees.
func changesSince(ctx context.Context, n *Node, since model.Revision) *model.Changes {
	return n.Reader().Changes(ctx, &model.ChangesRequest{Since: since, Within: model.TimeRange{MinT: -1e9, MaxT: 1e9}})
}

func TestChanges(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		n := c.first()
		sync := func() (ctx context.Context) {
			c.await("a read", func() (err error) {
				ctx, _, err = n.Sync(t.Context(), Wanted{Level: Linearizable})
				return err
			})
			return ctx
		}
		wantChanged := func(when string, since model.Revision, want model.TimeRange) model.Revision {
			t.Helper()
			got := changesSince(sync(), n, since)
			if got == nil || !slices.Equal(wire.MergeRanges(got.Times, 2), []model.TimeRange{want}) {
				t.Fatalf("%s: got %+v, want changes in %v", when, got, want)
			}
			return got.Revision
		}
		everything := model.TimeRange{MinT: -1e9, MaxT: 1e9}
		first := wantChanged("without a revision", nil, everything)
		c.mustWrite("n2", 1000, 1)
		second := wantChanged("after a write", first, model.TimeRange{MinT: 999_001, MaxT: 1000_000})
		wantChanged("with half as many shards", second[:len(second)/2], everything)
		if !second.Since(first) || first.Since(second) || second.Since(second[:len(second)/2]) {
			t.Errorf("wrong order of %v and %v", first, second)
		}

		_, remote := n.locateShards(fleetShards)
		source := readOf(sync(), t, n).Sources()[remote[0]].Node
		c.stop(source)
		c.start(source)
		c.await("readiness", c.nodes[source].node.Ready)
		if third := wantChanged("after a restart", second, everything); third.Since(second) || second.Since(third) {
			t.Errorf("%v and %v are from different processes, but are ordered", second, third)
		}

		if got := changesSince(t.Context(), n, nil); got != nil {
			t.Errorf("a read without Sync reports changes: %+v", got)
		}
		ctx := sync()
		readOf(ctx, t, n).Warn("something is missing")
		if got := changesSince(ctx, n, nil); got != nil {
			t.Errorf("a partial read reports changes: %+v", got)
		}
	})
}

// TestChangesAfterFailover checks that data from a second replica, which may be older, is not cached under the
// revision of the first.
func TestChangesAfterFailover(t *testing.T) {
	t.Parallel()
	withFleet(t, "-----", Options{}, func(t *testing.T, c *fleet) {
		n := c.first()
		ctx, _, err := n.Sync(t.Context(), Wanted{Level: Linearizable})
		if err != nil || changesSince(ctx, n, nil) == nil {
			t.Fatalf("no changes before the failover; error: %v", err)
		}
		_, remote := n.locateShards(fleetShards)
		source := readOf(ctx, t, n).Sources()[remote[0]].Node
		for name, m := range c.nodes {
			if name != source { // it remains reachable, but rejects the request
				m.node.Work(func(context.Context, model.Reader, []byte) ([]byte, error) { return nil, nil })
			}
		}
		if _, err := n.Reader().Placement().Scatterer.Scatter(ctx, nil); err != nil {
			t.Fatal(err)
		}
		if got := changesSince(ctx, n, nil); got != nil {
			t.Errorf("got %+v, want unknown changes", got)
		}
	})
}

var cacheSeeds = flag.Int("cache-seeds", 1, "number of seeds for TestCacheDifferential")

const (
	cacheDay       = 24 * time.Hour
	cacheRetention = 32 * cacheDay
)

// cacheFleet is a cluster in which every node has a query cache and lacks some shards.
type cacheFleet struct {
	*fleet
	rng     *rand.Rand
	clock   *clock.Manual
	engines map[*Node]*query.Engine
	repair  func() // ends the current fault; nil if there is none

	compared, partial, downsampled int // queries
}

// TestCacheDifferential compares cached with uncached results while samples are written, deleted, expired and
// downsampled, shards are split, and nodes restart, are partitioned and exchange replicas.
//
//tier:long
func TestCacheDifferential(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*cacheSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			clk := clock.NewManual(time.Unix(0, 0).Add(cacheRetention))
			rules := []model.RetentionRule{{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "s", "[0-4]")}, DownsampleAfter: 8 * cacheDay}}
			withFleet(t, "-----", Options{}, func(t *testing.T, f *fleet) {
				c := &cacheFleet{fleet: f, rng: rand.New(rand.NewPCG(seed, 33)), clock: clk, engines: map[*Node]*query.Engine{}}
				c.run()
			}, func(o *engine.Options) { o.Clock, o.Retention, o.RetentionRules = clk, cacheRetention, rules })
		})
	}
}

func (c *cacheFleet) run() {
	for range 30 {
		c.writeWithin(cacheRetention)
	}
	changes := []func(){c.writeRecent, c.writeRecent, c.writeLate, c.writeLate, c.deleteSamples, c.move, c.transfer}
	faults := []func(){c.crash, c.partition, c.cutLink, c.loseShard}
	for round := range 48 {
		switch {
		case round%12 == 5:
			faults[round/12]()
		case round%12 == 9:
			c.repair()
		case round == 24:
			c.requestSplit(fleetShards + 2)
		case round%4 == 3:
			c.age()
		}
		changes[c.rng.IntN(len(changes))]()
		time.Sleep(time.Duration(c.rng.IntN(200)) * time.Millisecond)
		for _, expr := range []string{`sum(count_over_time(m[1d]))`, `max_over_time(m[9h])`, `topk(2, sum by (s) (increase(m[1d])))`} {
			c.compare(expr)
		}
	}
	c.awaitShards(fleetShards + 2)
	var hits, misses int64
	for _, e := range c.engines {
		hits, misses = hits+e.CacheStats().Hits, misses+e.CacheStats().Misses
	}
	c.t.Logf("compared %d results, %d partial and %d downsampled; %d steps were cached and %d computed", c.compared, c.partial, c.downsampled, hits, misses)
	if c.compared < 100 || hits < misses/2 {
		c.t.Error("the cache was hardly used")
	}
	if cutoff := c.nodes["n1"].db.Stats().Cut; cutoff <= 0 || c.downsampled == 0 {
		c.t.Errorf("no samples were expired or none were downsampled; the retention cutoff is %d", cutoff)
	}
}

func (c *cacheFleet) anyNode() string { return c.names()[c.rng.IntN(len(c.nodes))] }

// pastTime returns a random time of at most the given age.
func (c *cacheFleet) pastTime(age time.Duration) time.Time {
	return c.clock.Now().Add(-time.Minute - time.Duration(c.rng.Int64N(int64(age-time.Hour))))
}

// The changes below ignore errors: they fail during some faults, possibly after taking effect.

func (c *cacheFleet) writeWithin(age time.Duration) {
	_ = c.write(c.anyNode(), c.pastTime(age).Unix(), 20)
}
func (c *cacheFleet) writeRecent() { c.writeWithin(3 * time.Hour) }
func (c *cacheFleet) writeLate()   { c.writeWithin(cacheRetention) }

func (c *cacheFleet) deleteSamples() {
	from := c.pastTime(cacheRetention)
	_ = c.tryDelete(c.anyNode(), fmt.Sprint(c.rng.IntN(10)), from.UnixMilli(), from.Add(cacheDay).UnixMilli())
}

// age advances the boundaries of retention and downsampling, which background maintenance then applies.
func (c *cacheFleet) age() {
	c.clock.Advance(time.Duration(12+c.rng.IntN(48)) * time.Hour)
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
	defer cancel()
	for _, name := range c.names() {
		_ = c.nodes[name].db.Flush(ctx)
	}
	_ = c.nodes[c.names()[0]].db.ConfirmRetention(ctx) // The jumps of the clock make samples overdue.
}

func (c *cacheFleet) move() {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	shard := c.rng.IntN(fleetShards)
	replicas := c.first().clusterMap.Current().Shards[shard].Replicas
	free := slices.DeleteFunc(c.names(), func(name string) bool { return slices.Contains(replicas, name) })
	if len(free) > 0 {
		_ = c.first().MoveShard(ctx, shard, replicas[c.rng.IntN(len(replicas))], free[c.rng.IntN(len(free))])
	}
}

func (c *cacheFleet) transfer() { c.nodes[c.anyNode()].node.groups.handOverAll(c.t.Context()) }

func (c *cacheFleet) crash() {
	name := c.names()[1+c.rng.IntN(4)]
	c.stop(name)
	c.repair = func() { c.start(name) }
}

func (c *cacheFleet) isolate(names ...string) {
	set := func(cut bool) {
		for _, name := range names {
			c.net.isolate(c.peers[name], cut)
		}
	}
	set(true)
	c.repair = func() { set(false) }
}

func (c *cacheFleet) partition() { c.isolate(c.anyNode()) }

// loseShard makes all replicas of a shard that n1 lacks unreachable.
func (c *cacheFleet) loseShard() {
	m := c.first().clusterMap.Current()
	c.isolate(m.Shards[slices.IndexFunc(m.Shards, func(s placement.ShardRecord) bool { return !s.On("n1") })].Replicas...)
}

func (c *cacheFleet) cutLink() {
	other := c.peers[c.names()[1+c.rng.IntN(4)]]
	c.net.part(c.peers["n1"], other, true)
	c.repair = func() { c.net.part(c.peers["n1"], other, false) }
}

// queryEngine returns the engine of a node, and gives one to each node that has started since the last call.
func (c *cacheFleet) queryEngine(n *Node) *query.Engine {
	for _, m := range c.nodes {
		if c.engines[m.node] == nil {
			e, err := query.New(m.node.Reader(), &query.Options{CacheBytes: 1 << 20})
			if err != nil {
				c.t.Fatal(err)
			}
			m.node.Work(e.Fragment)
			c.engines[m.node] = e
		}
	}
	return c.engines[n]
}

// compare evaluates a query without, with and again without the cache. Replicas may still be applying entries,
// so the cached result is checked only if the other two agree.
func (c *cacheFleet) compare(expr string) {
	name := "n1"
	if c.rng.IntN(4) == 0 {
		name = c.anyNode()
	}
	wanted := []Wanted{{}, {}, {MaxStaleness: 300 * time.Millisecond}, {Level: Leader}, {Level: Linearizable}}[c.rng.IntN(5)]
	wanted.Partial = c.rng.IntN(2) == 0
	n, end := c.nodes[name].node, c.clock.Now().Truncate(6*time.Hour).Add(6*time.Hour)
	e := c.queryEngine(n)
	ctx, _, err := n.Sync(c.t.Context(), wanted)
	if err != nil {
		return
	}
	var results [3]*query.Result
	for i := range results {
		if results[i], err = e.Range(ctx, expr, end.Add(-cacheRetention-cacheDay), end, 6*time.Hour, query.QueryOptions{NoCache: i != 1}); err != nil {
			return
		}
		defer results[i].Close()
	}
	if !sameResult(expr, results[0], results[2]) {
		return
	}
	if !sameResult(expr, results[0], results[1]) {
		c.t.Fatalf("%s on %s with %+v: cached\n%v\n%v\nuncached\n%v\n%v", expr, name, wanted, results[1], results[1].Warnings, results[0], results[0].Warnings)
	}
	c.compared++
	if len(reads.Warnings(ctx)) > 0 {
		c.partial++
	}
	if strings.Contains(fmt.Sprint(results[1].Warnings), "downsampled") {
		c.downsampled++
	}
}

// sameResult compares the values bit for bit, and the annotations.
func sameResult(expr string, a, b *query.Result) bool {
	notes := func(r *query.Result) []string {
		warnings, infos := query.Notes(expr, r.Warnings, 0)
		return slices.Sorted(slices.Values(append(warnings, infos...)))
	}
	return slices.Equal(notes(a), notes(b)) && slices.EqualFunc(a.Value.(promql.Matrix), b.Value.(promql.Matrix), func(x, y promql.Series) bool {
		return labels.Equal(x.Metric, y.Metric) && slices.Equal(x.Floats, y.Floats)
	})
}
