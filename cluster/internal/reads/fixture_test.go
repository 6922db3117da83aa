package reads

import (
	"context"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/cluster/internal/peers/peerstest"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var remoteErrors = []error{wire.ErrLeaderUnreachable, model.ErrUnavailable, model.ErrOverloaded, model.ErrLimit, rpc.ErrMessage}

func everything() *model.SelectRequest {
	return &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}
}

// fakeCluster has real engines but no Raft: a write is applied directly to each replica that is not isolated.
// It implements Map and Liveness.
type fakeCluster struct {
	t         *testing.T
	m         placement.Map
	nodes     map[string]*fakeNode
	unhealthy string // the name of a node, or empty
}

// newFakeCluster starts the nodes n1 to n4. Each argument lists the replicas of one shard.
func newFakeCluster(t *testing.T, shards ...string) *fakeCluster {
	c := &fakeCluster{t: t, nodes: map[string]*fakeNode{}}
	for _, on := range shards {
		c.m.Shards = append(c.m.Shards, placement.ShardRecord{Replicas: strings.Fields(on)})
	}
	network := &peerstest.Network{Errors: remoteErrors}
	for i, name := range []string{"n1", "n2", "n3", "n4"} {
		n := &fakeNode{c: c, name: name}
		db, err := engine.Open("data", &engine.Options{Shards: len(shards), Retention: -1, FS: vfs.NewMem(), SegmentBytes: 1 << 20,
			Replicate: func(r *engine.Replicas) (engine.Committer, error) {
				n.replicas = r
				return fakeCommitter{c: c}, r.Load(nil)
			}})
		require.NoError(t, err)
		t.Cleanup(func() {
			synctest.Wait() // for the requests that the end of the test has cancelled
			require.NoError(t, db.Close())
		})
		pool := network.Add(t, name, func(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error)) {
			n.svc.Handle(ctx, from, m, respond)
		})
		n.db, c.nodes[name] = db, n
		n.svc = New(t.Context(), Options{Map: c, Locator: n, Freshness: n, Liveness: c, Peers: pool, Replicas: n.replicas, Life: uint64(i + 1), Now: time.Now,
			Healthy: func(name string) bool { return name != c.unhealthy },
			Logger:  slog.New(slog.DiscardHandler), Heartbeat: time.Second, LivenessTimeout: 2 * time.Second, CommitTimeout: 5 * time.Second})
	}
	// Reads prefer connected nodes, so the choice of a replica would otherwise depend on which link is established first.
	for _, n := range c.nodes {
		for name := range c.nodes {
			n.svc.opts.Peers.Link(name)
		}
	}
	time.Sleep(time.Second)
	return c
}

// write stores one sample of each of ten series.
func (c *fakeCluster) write(through string, second int64) {
	b := &model.Batch{}
	for i := range 10 {
		b.Add(labels.FromStrings("__name__", "m", "s", strconv.Itoa(i)), time.Unix(second, 0), 1)
	}
	res, err := c.nodes[through].db.Append(c.t.Context(), b)
	require.NoError(c.t, err)
	require.Equal(c.t, 10, res.Samples)
}

func (c *fakeCluster) Current() *placement.Map       { return &c.m }
func (c *fakeCluster) Holders(shard uint64) []string { return c.m.Shards[shard].Replicas }
func (*fakeCluster) Raised() <-chan struct{}         { return nil }
func (*fakeCluster) Raise()                          {}
func (*fakeCluster) Unresponsive(string) bool        { return false }

func (*fakeCluster) WithQuorum(ctx context.Context, timeout time.Duration, _ []uint64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, timeout)
}

type fakeCommitter struct {
	engine.Committer // methods that no test reaches
	c                *fakeCluster
}

func (fakeCommitter) Leads(int) bool                   { return false }
func (fakeCommitter) Holds(int) error                  { return nil }
func (fakeCommitter) Peers() engine.Peers              { return fakePeers{} }
func (fakeCommitter) Close() error                     { return nil }
func (fakeCommitter) Flush(context.Context, int) error { return nil }
func (fakeCommitter) ChangeRecords(context.Context, *model.RecordChange) error {
	return model.ErrUnavailable
}

func (fakeCommitter) Time(_ context.Context, now time.Time) time.Time { return now }

func (f fakeCommitter) Commit(_ context.Context, ops []engine.Op) error {
	for i := range ops {
		op := &ops[i]
		for _, name := range f.c.m.Shards[op.Shard].Replicas {
			if n := f.c.nodes[name]; !n.isolated.Load() {
				op.Index = n.replicas.Shard(op.Shard).Applied() + 1
				if _, err := n.replicas.Replica(op.Shard).Apply(op.Index, shard.JoinPayload(nil, op.Bytes)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

type fakePeers struct {
	engine.Peers // methods that no test reaches
}

func (fakePeers) RetentionReports(context.Context, bool) (map[string]*engine.RetentionReport, error) {
	return nil, nil
}

// fakeNode implements Locator and Freshness.
type fakeNode struct {
	c        *fakeCluster
	name     string
	db       *engine.DB
	replicas *engine.Replicas
	svc      *Service
	isolated atomic.Bool // it has no contact with the leaders, but still serves other nodes
}

func (n *fakeNode) Holds(shard int) bool     { return n.c.m.Shards[shard].On(n.name) }
func (*fakeNode) AwaitSplit(context.Context) {}

func (n *fakeNode) Replica(id uint64) Replica {
	if id == wire.MetaGroup || !n.Holds(int(id)) {
		return nil
	}
	return fakeReplica{n, id}
}

func (n *fakeNode) Readable() (replicas []Replica) {
	for s := range n.c.m.Shards {
		if n.Holds(s) {
			replicas = append(replicas, n.Replica(uint64(s)))
		}
	}
	return replicas
}

func (n *fakeNode) Sync(ctx context.Context, w *topology.Freshness, replicas []Replica) (time.Duration, error) {
	if w.Level == topology.Stale {
		return n.svc.stalest(replicas), nil
	}
	return 0, n.CatchUp(ctx, w.Level, replicas)
}

func (n *fakeNode) CatchUp(ctx context.Context, _ topology.Level, replicas []Replica) error {
	if len(replicas) == 0 || !n.isolated.Load() {
		return nil
	}
	<-ctx.Done()
	return model.ErrUnavailable
}

type fakeReplica struct {
	n  *fakeNode
	id uint64
}

func (r fakeReplica) ID() uint64                         { return r.id }
func (r fakeReplica) Applied() uint64                    { return r.n.replicas.Shard(int(r.id)).Applied() }
func (fakeReplica) NeverCaughtUp() bool                  { return false }
func (fakeReplica) Recovering() bool                     { return false }
func (r fakeReplica) OutOfContact(time.Time) bool        { return r.n.isolated.Load() }
func (r fakeReplica) StaysOutOfContact() bool            { return r.n.isolated.Load() }
func (r fakeReplica) LeaderSilentFor(time.Duration) bool { return false }

func (r fakeReplica) Staleness(time.Time) time.Duration {
	if r.n.isolated.Load() {
		return time.Hour
	}
	return 0
}
