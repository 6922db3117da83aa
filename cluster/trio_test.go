package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// trio is three nodes in this process, and what they have acknowledged.
type trio struct {
	t       testing.TB
	ctx     context.Context // of opening
	dir     string
	net     *memNetwork
	peers   map[string]string
	joining map[string]string // nodes that enter, and at which address
	adjust  func(o *Options)  // changes the options of one node; nil: nothing to change
	alone   bool              // no node has others on its list
	opts    Options
	engine  func(name string, o *engine.Options) // nil: nothing to change
	disk    func(name string) vfs.FS             // nil: unsyncedOS
	nodes   map[string]*member
	onPhase atomic.Pointer[func(*Node, *placement.Move)]
	next    atomic.Int64 // time of a write under load
	mu      sync.Mutex
	acked   map[string]map[int64]uint64 // series, time, value: must be there
	sent    map[string]map[int64]uint64 // may be there
}

type member struct {
	starting *engine.Starting
	db       *engine.DB
	node     *Node
	hang     atomic.Pointer[chan struct{}] // syncs of the log wait for it; nil: they don't
}

// sync is what a node's file system does before it syncs a file.
func (m *member) sync(op vfs.Op) error {
	if hang := m.hang.Load(); hang != nil && op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, ".wal") {
		<-*hang
	}
	return nil
}

// inVirtualTime runs a test in parallel with others, on a clock that advances only while all nodes are
// idle. A busy machine therefore causes no elections or timeouts, and waiting takes no real time.
// Tests that need writes to overlap with other work (see load) use the real clock instead.
// A retry loop must sleep: a loop that never blocks stops the clock, and the test hangs.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

func newTrio(t testing.TB, o Options) *trio { return newTrioOn(t, o, nil) }

// newQuartet is newTrio with a fourth node. That one enters after a write of n samples a series,
// and holds no shard.
func newQuartet(t testing.TB, o Options, n int) *trio {
	t.Helper()
	c := newTrio(t, o)
	c.mustWrite("n1", 0, n)
	c.join("n4", "n1")
	return c
}

func newTrioOn(t testing.TB, o Options, disk func(name string) vfs.FS) *trio {
	c := emptyTrio(t, o, disk)
	c.startAll()
	for from, m := range c.nodes {
		for _, to := range peers.Without(slices.Collect(maps.Keys(c.peers)), from) {
			c.await("a connection to "+to, func() error { _, err := m.node.hello(c.ctx, to); return err })
		}
	}
	c.settle()
	return c
}

// settle waits until every group has its preferred leader, so that a test always starts from the same state.
// It also waits until every replica knows its staleness, because reads bypass it until then.
func (c *trio) settle() {
	c.t.Helper()
	c.await("a settled cluster", func() (err error) {
		for name, m := range c.nodes {
			want := m.node.balancer.preferredLeaders()
			for _, g := range m.node.groups.running() {
				g.handOverTo(want[g.id]) // balance would transfer one group per tick
				if leader, _ := g.raft.LeaderWithID(); string(leader) != want[g.id] {
					err = fmt.Errorf("%s: %s is led by %q, want %s", name, wire.GroupName(g.id), leader, want[g.id])
				}
			}
			if m.node.Staleness() == wire.NeverFresh {
				err = fmt.Errorf("the staleness of %s is unknown", name)
			}
		}
		return err
	})
}

// emptyTrio has started no node.
func emptyTrio(t testing.TB, o Options, disk func(name string) vfs.FS) *trio {
	if began := time.Now(); o.passed == nil {
		o.passed = func() time.Duration { return time.Since(began) }
	}
	c := &trio{disk: disk, t: t, ctx: context.Background(), dir: t.TempDir(), net: newMemNetwork(), opts: o, joining: map[string]string{}, nodes: map[string]*member{}, acked: map[string]map[int64]uint64{}, sent: map[string]map[int64]uint64{}}
	c.peers = map[string]string{"n1": "n1:1", "n2": "n2:1", "n3": "n3:1"}
	t.Cleanup(func() {
		for name := range c.peers {
			c.stop(name)
		}
	})
	return c
}

// startAll starts all nodes at once.
func (c *trio) startAll() {
	c.t.Helper()
	c.startTogether(slices.Collect(maps.Keys(c.peers))...)
}

// startTogether starts nodes that wait for each other.
func (c *trio) startTogether(names ...string) {
	c.t.Helper()
	var wg sync.WaitGroup
	for _, name := range names {
		wg.Go(func() {
			m, err := c.open(name)
			if err != nil {
				c.t.Errorf("%s: %v", name, err)
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.nodes[name] = m
		})
	}
	wg.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
}

func (c *trio) open(name string) (*member, error) { return c.openWhile(name, func(*member) {}) }

// openWhile calls meanwhile with the node as it starts.
func (c *trio) openWhile(name string, meanwhile func(*member)) (*member, error) {
	m := &member{}
	o := c.opts
	o.Name = name
	o.Listen = c.peers[name]
	o.Dir = filepath.Join(c.dir, name)
	o.Join = c.joining[name]
	if o.Join == "" {
		o.Peers = map[string]string{"n1": c.peers["n1"], "n2": c.peers["n2"], "n3": c.peers["n3"]}
	}
	if c.adjust != nil {
		c.adjust(&o)
	}
	if c.alone {
		o.Peers = map[string]string{name: c.peers[name]}
	}
	if o.Network == nil {
		o.Network = memHost{c.net, c.peers[name]}
	}
	o.Heartbeat = 100 * time.Millisecond
	if o.CommitTimeout == 0 { // a busy machine takes long to elect; what is cut off knows it sooner
		o.CommitTimeout = 30 * time.Second
	}
	o.onPhase = func(n *Node, m *placement.Move) {
		if fn := c.onPhase.Load(); fn != nil {
			(*fn)(n, m)
		}
	}
	level := slog.LevelWarn
	if os.Getenv("CLUSTER_LOG") != "" {
		level = slog.LevelDebug
	}
	o.Logger = slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{Level: level})).With("node", name)
	o.FS = unsyncedOS{}
	if c.disk != nil {
		o.FS = c.disk(name)
	}
	ctx, cancel := context.WithTimeout(c.ctx, 20*time.Second)
	defer cancel()
	eo := &engine.Options{

		Shards: 4, Retention: -1, Logger: o.Logger, FS: vfs.NewFault(o.FS, m.sync), SegmentBytes: 1 << 20,
		OnFailure: func(err error) { c.t.Errorf("%s failed: %v", name, err) },
		Replicate: func(r *engine.Replicas) (engine.Committer, error) {
			n, err := Start(ctx, &o, r)
			m.node = n
			return n, err
		},
	}
	if c.engine != nil {
		c.engine(name, eo)
	}
	m.starting = engine.Start(o.Dir, eo)
	meanwhile(m)
	db, err := m.starting.Wait()
	m.db = db
	return m, err
}

func (c *trio) start(name string) {
	c.t.Helper()
	m, err := c.open(name)
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[name] = m
}

func (c *trio) stop(name string) {
	c.mu.Lock()
	m := c.nodes[name]
	delete(c.nodes, name)
	c.mu.Unlock()
	if m == nil {
		return
	}
	if err := m.db.Close(); err != nil {
		c.t.Errorf("closing %s: %v", name, err)
	}
}

// write sends n samples of each of ten series to a node, and notes what it acknowledges.
func (c *trio) write(to string, from int64, n int) error { return c.writeAt(c.nodes[to], from, n) }

func (c *trio) writeAt(m *member, from int64, n int) error {
	b := &model.Batch{}
	for s := range 10 {
		ls := labels.FromStrings("__name__", "m", "s", fmt.Sprint(s))
		bs := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T)}
		for i := range int64(n) {
			b.T, b.V = append(b.T, (from+i)*1000), append(b.V, float64(s)+float64(from+i)/7)
		}
		bs.To = len(b.T)
		b.Series = append(b.Series, bs)
	}
	c.note(c.sent, b)
	store := m.db.Append
	if m.db == nil {
		store = m.starting.Append
	}
	res, err := store(context.Background(), b)
	if err != nil {
		return err
	}
	if res.Samples != len(b.T) || len(res.Rejected) > 0 {
		return fmt.Errorf("%d of %d samples stored, %v", res.Samples, len(b.T), res.Rejected)
	}
	c.note(c.acked, b)
	return nil
}

func (c *trio) note(in map[string]map[int64]uint64, b *model.Batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, bs := range b.Series {
		key := model.KeyLabels(bs.Key).String()
		if in[key] == nil {
			in[key] = map[int64]uint64{}
		}
		for i := bs.From; i < bs.To; i++ {
			in[key][b.T[i]] = math.Float64bits(b.V[i])
		}
	}
}

func (c *trio) mustWrite(to string, from int64, n int) {
	c.t.Helper()
	if err := c.write(to, from, n); err != nil {
		c.t.Fatal(err)
	}
}

// flush flushes a node, when it has what was acknowledged before; one that is cut off
// flushes what it has.
func (c *trio) flush(name string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	_, _, _ = c.nodes[name].node.Sync(ctx, Wanted{Level: Linearizable, Held: true})
	cancel()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		err := c.nodes[name].db.Flush(context.Background())
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s: %v", name, err)
		}
	}
}

// join starts a node that enters the cluster by another.
func (c *trio) join(name, by string) {
	c.t.Helper()
	c.mu.Lock()
	c.peers[name] = name + ":1"
	c.mu.Unlock()
	c.joining[name] = c.peers[by]
	c.start(name)
}

// await waits until what is asked for is so.
func (c *trio) await(what string, ok func() error) {
	c.t.Helper()
	var err error
	for deadline := time.Now().Add(40 * time.Second); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if err = ok(); err == nil {
			return
		}
	}
	c.t.Fatalf("%s: %v", what, err)
}

func (c *trio) setOnPhase(fn func(*Node, *placement.Move)) { c.onPhase.Store(&fn) }

// planEnds waits for the plan under way.
func (c *trio) planEnds(want placement.PlanState) {
	c.t.Helper()
	c.await("the plan's end", func() error {
		for _, m := range c.nodes {
			x, err := m.node.clusterMap.Fresh(context.Background())
			switch {
			case err != nil:
				return err
			case x.Plan == nil || x.Plan.State != want:
				return fmt.Errorf("%s: plan %+v, moves %+v", m.node.name, x.Plan, x.Moves)
			}
		}
		return nil
	})
}

// leaderOf waits for a shard to have a leader, and returns it and another node.
func (c *trio) leaderOf(shard uint64) (leader, follower string) {
	c.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		for name, m := range c.nodes {
			if m.node.groups.get(shard).leads() {
				leader = name
			} else {
				follower = name
			}
		}
		if leader != "" {
			return leader, follower
		}
		if time.Now().After(deadline) {
			c.t.Fatal("no leader")
		}
	}
}

// load writes and reads at all nodes until stop is called.
func (c *trio) load() (stop func()) {
	nodes := []*member{}
	for _, m := range c.nodes {
		nodes = append(nodes, m)
	}
	var wg sync.WaitGroup
	var writes, reads atomic.Int64
	done := make(chan struct{})
	run := func(fn func(i int64)) {
		wg.Go(func() {
			for i := int64(0); ; i++ {
				select {
				case <-done:
					return
				default:
					fn(i)
				}
			}
		})
	}
	for w := range int64(2) {
		run(func(i int64) {
			m := nodes[(i+w)%int64(len(nodes))]
			if err := c.writeAt(m, 1_000_000*(w+1)+c.next.Add(1), 1); err == nil {
				writes.Add(1)
			} else if !errors.Is(err, model.ErrUnavailable) && !errors.Is(err, model.ErrOverloaded) {
				c.t.Errorf("%s: %v", m.node.name, err)
			}
			time.Sleep(2 * time.Millisecond)
		})
	}
	run(func(i int64) {
		m := nodes[i%int64(len(nodes))]
		if err := c.consistent(m); err == nil {
			reads.Add(1)
		} else if !errors.Is(err, model.ErrUnavailable) {
			c.t.Errorf("reading at %s: %v", m.node.name, err)
		}
		time.Sleep(10 * time.Millisecond)
	})
	return func() {
		close(done)
		wg.Wait()
		if writes.Load() == 0 || reads.Load() == 0 {
			c.t.Errorf("%d writes and %d reads", writes.Load(), reads.Load())
		}
		c.t.Logf("%d writes and %d reads", writes.Load(), reads.Load())
	}
}

// loseLog empties the files of a stopped node's log.
func (c *trio) loseLog(name string) {
	c.t.Helper()
	segments, err := filepath.Glob(filepath.Join(c.dir, name, "wal", "*.wal"))
	if err != nil || len(segments) == 0 {
		c.t.Fatal(segments, err)
	}
	for _, s := range segments {
		if err := os.Truncate(s, 0); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *trio) loseFolder(name string) {
	c.t.Helper()
	if err := os.RemoveAll(filepath.Join(c.dir, name)); err != nil {
		c.t.Fatal(err)
	}
}

// opening is a node that starts while the test goes on.
type opening struct {
	name  string
	ended chan error
	m     *member
}

func (c *trio) opening(name string) *opening {
	o := &opening{name: name, ended: make(chan error, 1)}
	go func() {
		var err error
		o.m, err = c.open(name)
		o.ended <- err
	}()
	return o
}

// opened waits for the end of a start.
func (c *trio) opened(o *opening) {
	c.t.Helper()
	if err := <-o.ended; err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[o.name] = o.m
}

// waits makes starting nodes report what their log recovery is waiting for.
func (c *trio) waits() <-chan string {
	said := make(chan string, 64)
	c.opts.OnWait = func(why string) {
		if strings.HasPrefix(why, "waiting for these nodes") {
			said <- why
		}
	}
	return said
}

// takeOut removes a stopped node's member from every group, so that a node knows of the commit.
func (c *trio) takeOut(name, by string) {
	c.t.Helper()
	n := c.nodes[by].node
	for id := range n.storage.allGroups() {
		c.await("the removal of "+name+" from "+wire.GroupName(id), func() error {
			v, err := n.membership.View(c.t.Context(), id)
			if err != nil {
				return err
			}
			for _, s := range v.Servers {
				if s.Node == name {
					return errors.Join(wire.ErrBehind, n.membership.Change(c.t.Context(), id, &wire.GroupChange{Remove: s.ID}))
				}
			}
			g := n.groups.get(id)
			at, _ := g.machine.mark()
			if cs := raftlog.NewestConfigurations(&at, g.store.History.Configurations(), g.raft.CommitIndex()); len(cs) != 1 {
				return errors.New("not committed, as " + by + " knows")
			}
			return nil
		})
	}
}

// single writes with a single node on the folder of n1.
func (c *trio) single(flush bool) {
	c.t.Helper()
	db, err := engine.Open(filepath.Join(c.dir, "n1"), &engine.Options{Shards: 4, Retention: -1, FS: vfs.NewFault(vfs.OS{}, nil), SegmentBytes: 1 << 20})
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes["n1"] = &member{db: db}
	c.mustWrite("n1", int64(len(c.acked))*1000, 50)
	if flush {
		if err := db.Flush(context.Background()); err != nil {
			c.t.Fatal(err)
		}
	}
	c.mustWrite("n1", int64(len(c.acked))*1000+50, 7)
	c.stop("n1")
}

// joined waits until a node has a vote in every group.
func (c *trio) joined(name string) {
	c.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		n, voters := c.nodes[name].node, 0
		for id := range n.storage.allGroups() {
			if n.voting(id) {
				voters++
			}
		}
		if voters == n.replicas.Len()+1 {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s is a voter of %d groups", name, voters)
		}
	}
}

// leading returns how many groups a node leads.
func (c *trio) leading(name string) (n int) {
	for _, g := range c.nodes[name].node.groups.running() {
		if g.leads() {
			n++
		}
	}
	return n
}

// leads waits until a node leads something, or nothing.
func (c *trio) leads(name string, some bool) {
	c.t.Helper()
	c.await(name+" leads", func() error {
		if n := c.leading(name); (n > 0) != some {
			return fmt.Errorf("%d groups", n)
		}
		return nil
	})
}
