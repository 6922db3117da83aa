package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

// repeatFleet is a querytest.System whose queries all run on n1, while replicas move to and from that node.
type repeatFleet struct {
	*fleet
	rng      *rand.Rand
	reader   *Node
	pushDown *query.Engine
	exact    *query.Engine // without push-down, which changes the last bits of sums
	reshaped int
}

// withoutPushDown is a reader that does not scatter aggregations.
type withoutPushDown struct{ model.Reader }

func (withoutPushDown) Placement() model.Placement { return model.Placement{} }

func newRepeatFleet(f *fleet, rng *rand.Rand) *repeatFleet {
	newEngine := func(r model.Reader) *query.Engine {
		e, err := query.New(r, &query.Options{CacheBytes: 64 << 20})
		if err != nil {
			f.t.Fatal(err)
		}
		return e
	}
	c := &repeatFleet{fleet: f, rng: rng, reader: f.first()}
	for _, m := range f.nodes {
		e := newEngine(m.node.Reader())
		m.node.Work(e.Fragment)
		if m.node == c.reader {
			c.pushDown = e
		}
	}
	c.exact = newEngine(withoutPushDown{c.reader.Reader()})
	return c
}

func (c *repeatFleet) anyDB() *engine.DB { return c.nodes[c.names()[c.rng.IntN(len(c.nodes))]].db }

func (c *repeatFleet) Append(b *model.Batch) {
	db := c.anyDB()
	c.await("a write", func() error {
		res, err := db.Append(c.t.Context(), b)
		if err != nil {
			return err
		}
		return res.Err()
	})
}

func (c *repeatFleet) Delete(selector []*labels.Matcher, minT, maxT int64) {
	db := c.anyDB()
	c.await("a delete", func() error { return db.Delete(c.t.Context(), [][]*labels.Matcher{selector}, minT, maxT) })
}

// Flush skips one node, so that replicas differ in what they have in the head.
func (c *repeatFleet) Flush() {
	for _, i := range c.rng.Perm(len(c.nodes))[1:] {
		c.flush(c.names()[i])
	}
}

func (c *repeatFleet) Maintain() {
	for _, m := range c.nodes {
		c.await("maintenance", func() error { return m.db.Maintain(c.t.Context()) })
	}
}

// Reshape moves shard 0 away from n1 or to it, and splits a shard every second time.
func (c *repeatFleet) Reshape() {
	idle := func(m *placement.Map) bool { return !m.Plan.Open() }
	m := c.awaitMap("the end of all moves", idle)
	replicas := m.Shards[0].Replicas
	from := replicas[c.rng.IntN(len(replicas))]
	if m.Shards[0].On("n1") {
		from = "n1"
	}
	to := slices.DeleteFunc(c.names(), m.Shards[0].On)[0]
	c.await("the start of a move", func() error { return c.reader.MoveShard(c.t.Context(), 0, from, to) })
	c.awaitMap("the end of the move", func(m *placement.Map) bool { return idle(m) && m.Shards[0].On(to) })
	c.reshaped++
	if c.reshaped%2 == 0 {
		c.split(len(m.Shards) + 1)
	}
}

func (c *repeatFleet) Evaluate(ctx context.Context, q querytest.Query, use func(*promql.Result)) {
	retryUnavailable(use, func() (*query.Result, error) { return c.evaluate(ctx, q) })
}

// retryUnavailable passes the result or the error of a query to use.
func retryUnavailable(use func(*promql.Result), evaluate func() (*query.Result, error)) {
	res, err := evaluate()
	for attempt := 0; err != nil && query.KindOf(err) == query.Unavailable && attempt < 100; attempt++ {
		time.Sleep(100 * time.Millisecond)
		res, err = evaluate()
	}
	if err != nil {
		use(&promql.Result{Err: err})
		return
	}
	defer res.Close()
	use(res.Result)
}

func (c *repeatFleet) evaluate(ctx context.Context, q querytest.Query) (*query.Result, error) {
	ctx, _, err := c.reader.Sync(ctx, Wanted{Level: Linearizable})
	if err != nil {
		return nil, err
	}
	e := c.pushDown
	words := strings.FieldsFunc(q.Expr, func(r rune) bool { return r == ' ' || r == '(' })
	if slices.Contains(words, "sum") || slices.Contains(words, "avg") {
		e = c.exact
	}
	if q.Step == 0 {
		return e.Instant(ctx, q.Expr, q.End, query.QueryOptions{})
	}
	return e.Range(ctx, q.Expr, q.Start, q.End, q.Step, query.QueryOptions{})
}

// FuzzRepeatedQueries compares repeated rules and panels with Prometheus' engine while series change and shards move and
// split. Odd seeds use days of samples. The second bit of the seed selects six nodes instead of four.
//
//tier:long
func FuzzRepeatedQueries(f *testing.F) {
	f.Add(uint64(0))
	f.Add(uint64(1))
	f.Add(uint64(2))
	f.Fuzz(func(t *testing.T, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 1))
		clock := querytest.NewDataClock(rng)
		nodes, shards := 4, 3
		if seed&2 != 0 {
			nodes, shards = 6, 6
		}
		configure := func(o *engine.Options) {
			o.Clock = clock
			o.Shards = shards
		}
		withFleet(t, strings.Repeat("-", nodes), Options{}, func(t *testing.T, c *fleet) {
			querytest.Repeat(t, rng, newRepeatFleet(c, rng), querytest.RepeatOptions{Clock: clock, Days: seed%2 == 1, Pods: 9, Cycles: 1})
		}, configure)
	})
}
