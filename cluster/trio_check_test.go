package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// check reads linearizably at a node: nothing acknowledged is missing, and nothing is
// there that was not sent.
func (c *trio) check(name string) {
	c.t.Helper()
	c.checkRead(name, Wanted{Level: Linearizable, Held: true})
}

func (c *trio) checkRead(name string, w Wanted) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	m := c.nodes[name]
	ctx, _, err := m.node.Sync(ctx, w)
	if err != nil {
		c.t.Fatalf("%s: %v", name, err)
	}
	sel, err := model.Select(ctx, m.node.Reader(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		c.t.Fatal(err)
	}
	defer sel.Close()
	got := map[string]map[int64]uint64{}
	for _, s := range sel.Series {
		var cols model.Columns
		if err := s.Read(&cols); err != nil {
			c.t.Fatal(err)
		}
		x := map[int64]uint64{}
		for i, t := range cols.T {
			x[t] = math.Float64bits(cols.V[i])
		}
		got[s.Labels().String()] = x
	}
	for key, want := range c.acked {
		for at, v := range want {
			if x, ok := got[key][at]; !ok || x != v {
				c.t.Fatalf("%s: %s at %d: %x, want %x (there: %v); %d of %d samples", name, key, at, x, v, ok, len(got[key]), len(want))
			}
		}
	}
	for key, samples := range got {
		for at, v := range samples {
			if x, ok := c.sent[key][at]; !ok || x != v {
				c.t.Fatalf("%s: %s at %d: %x was never sent", name, key, at, v)
			}
		}
	}
}

func (c *trio) checkAll() {
	c.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		c.check(name)
	}
}

// sameHashes compares all replicas of every shard at the same index, and those with the
// map.
func (c *trio) sameHashes() {
	c.t.Helper()
	c.await("equal hashes", func() error {
		seen := map[int]Hash{}
		count := map[int]int{}
		for name, m := range c.nodes {
			consumed := map[int]uint64{}
			for _, g := range m.node.groups.running() {
				consumed[int(g.id)] = g.fsm.consumed()
			}
			hs, err := m.node.Hashes(context.Background())
			if err != nil {
				return err
			}
			for _, h := range hs {
				h.Index = max(h.Index, consumed[h.Shard]) // entries without an effect advance a shard's index only at a flush
				if x, ok := seen[h.Shard]; ok && x.Index != h.Index {
					return fmt.Errorf("shard %d: %s is at %d, another at %d", h.Shard, name, h.Index, x.Index)
				} else if ok && x != h {
					c.t.Fatalf("shard %d at %d: %s has %s, another %s", h.Shard, h.Index, name, h.Hash, x.Hash)
				}
				seen[h.Shard] = h
				count[h.Shard]++
			}
		}
		for name, m := range c.nodes {
			for i, s := range m.node.clusterMap.Current().Shards {
				if len(s.Replicas) != count[i] {
					return fmt.Errorf("%s: shard %d is on %v, and %d nodes have it", name, i, s.Replicas, count[i])
				}
			}
		}
		return nil
	})
}

// equalHashes compares what the nodes hold.
func (c *trio) equalHashes() {
	c.t.Helper()
	var want []Hash
	for name, m := range c.nodes {
		if _, _, err := m.node.Sync(context.Background(), Wanted{Level: Linearizable, Held: true}); err != nil {
			c.t.Fatal(err)
		}
		got, err := m.node.Hashes(context.Background())
		if err != nil {
			c.t.Fatal(err)
		}
		if want == nil {
			want = got
		}
		for i := range got {
			if got[i].Hash != want[i].Hash {
				c.t.Fatalf("%s: shard %d at entry %d is %s, elsewhere %s at %d", name, i, got[i].Index, got[i].Hash, want[i].Hash, want[i].Index)
			}
		}
	}
}

// consistent reads linearizably at a node while others write: what was acknowledged
// before is there, and nothing that was not sent.
func (c *trio) consistent(m *member) error {
	c.mu.Lock()
	acked := map[string]map[int64]uint64{}
	for key, samples := range c.acked {
		acked[key] = map[int64]uint64{}
		for at, v := range samples {
			acked[key][at] = v
		}
	}
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	ctx, _, err := m.node.Sync(ctx, Wanted{Level: Linearizable, Held: true})
	if err != nil {
		return err
	}
	sel, err := model.Select(ctx, m.node.Reader(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		return err
	}
	defer sel.Close()
	seen := map[string]bool{}
	for _, s := range sel.Series {
		var cols model.Columns
		if err := s.Read(&cols); err != nil {
			return err
		}
		key := s.Labels().String()
		if seen[key] {
			c.t.Errorf("%s: %s was returned twice", m.node.name, key)
		}
		seen[key] = true
		c.mu.Lock()
		for i, t := range cols.T {
			v := math.Float64bits(cols.V[i])
			if sent, ok := c.sent[key][t]; !ok || sent != v {
				c.t.Errorf("%s: %s at %d: %x was never sent", m.node.name, key, t, v)
			}
			if want, ok := acked[key][t]; ok && want == v {
				delete(acked[key], t)
			}
		}
		c.mu.Unlock()
	}
	for key, left := range acked {
		if len(left) > 0 {
			c.t.Errorf("%s: %s lacks %d acknowledged samples", m.node.name, key, len(left))
		}
	}
	return nil
}

// members tells whether each group's members are those of the map, all voters.
func (c *trio) members(at string) error {
	n := c.nodes[at].node
	m := n.clusterMap.Current()
	for i := range m.Shards {
		v, err := n.membership.View(context.Background(), uint64(i))
		if err != nil {
			return err
		}
		var names []string
		for _, s := range v.Servers {
			if !s.Voter {
				return fmt.Errorf("shard %d: %s has no vote", i, s.ID)
			}
			names = append(names, s.Node)
		}
		want := slices.Sorted(slices.Values(m.Shards[i].Replicas))
		if slices.Sort(names); !slices.Equal(names, want) || m.Shards[i].Learner != "" {
			return fmt.Errorf("shard %d is on %v, and the map says %+v", i, names, m.Shards[i])
		}
	}
	return nil
}

// view is what a group's leader says of it to a node.
func (c *trio) view(at string, id uint64) (v *wire.GroupView) {
	c.t.Helper()
	c.await("the members of "+wire.GroupName(id), func() (err error) {
		v, err = c.nodes[at].node.membership.View(context.Background(), id)
		return err
	})
	return v
}

// hostsOnly tells whether a node has replicas of these shards and of no other.
func (c *trio) hostsOnly(name string, shards ...int) error {
	me := c.nodes[name].node.identity.get()
	for i := range c.nodes[name].node.replicas.Len() {
		if has := me.Groups[uint64(i)] != ""; has != slices.Contains(shards, i) {
			return fmt.Errorf("%s has replicas of %v", name, me.Groups)
		}
	}
	return nil
}

// equal returns nil once all nodes are ready and hold the same.
func (c *trio) equal() error {
	hashes := map[Hash]int{}
	for _, m := range c.nodes {
		hs, err := m.node.Hashes(c.t.Context())
		if err = errors.Join(err, m.node.Ready()); err != nil {
			return err
		}
		for _, h := range hs {
			hashes[h]++
		}
	}
	for h, n := range hashes {
		if n != len(c.nodes) {
			return fmt.Errorf("%d nodes have %+v", n, h)
		}
	}
	return nil
}

// missing returns what was acknowledged and is neither in the cluster nor in quarantine.
func (c *trio) missing() map[string]map[int64]uint64 {
	c.t.Helper()
	left := map[string]map[int64]uint64{}
	for key, samples := range c.acked {
		left[key] = maps.Clone(samples)
	}
	for name, m := range c.nodes {
		if err := takeFound(m.node.Reader(), left); err != nil {
			c.t.Fatal(err)
		}
		dirs, err := filepath.Glob(filepath.Join(c.dir, name, divergedDir, "shard-*"))
		if err != nil {
			c.t.Fatal(err)
		}
		for _, dir := range dirs {
			kept, err := engine.Open(dir, &engine.Options{Retention: -1})
			if err != nil {
				c.t.Fatal(err)
			}
			if err := errors.Join(takeFound(kept, left), kept.Close()); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	maps.DeleteFunc(left, func(_ string, samples map[int64]uint64) bool { return len(samples) == 0 })
	return left
}

func (c *trio) knows(at, name, addr string) error {
	if x := c.nodes[at].node.clusterMap.Current().Nodes[name]; x.Address != addr {
		return fmt.Errorf("%s has %+v", at, x)
	}
	return nil
}

// read reads everything at a node and drops it.
func (c *trio) read(name string) error {
	ctx := context.Background()
	sel, err := c.nodes[name].db.Select(ctx, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		return err
	}
	defer sel.Close()
	for _, s := range sel.Series {
		if err := s.Read(&model.Columns{}); err != nil {
			return err
		}
	}
	return nil
}

// repaired waits until a node has made so many repairs.
func (c *trio) repaired(name string, n int) {
	c.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		got := testutil.ToFloat64(c.nodes[name].node.metrics.repairs)
		if got == float64(n) {
			return
		}
		if got > float64(n) || time.Now().After(deadline) {
			c.t.Fatalf("%s made %v repairs, want %d", name, got, n)
		}
	}
}

// blocksOf returns the files of a node's blocks.
func (c *trio) blocksOf(name string) []string {
	c.t.Helper()
	var out []string
	if err := filepath.WalkDir(filepath.Join(c.dir, name, "shards"), func(path string, d os.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".blk") {
			out = append(out, path)
		}
		return err
	}); err != nil {
		c.t.Fatal(err)
	}
	if len(out) == 0 {
		c.t.Fatal("no blocks")
	}
	return out
}

// whole tells whether a node is a voter of all groups that the map gives it, and of the
// metadata.
func (n *Node) whole() bool {
	m := n.clusterMap.Current()
	for i := range m.Shards {
		if m.Shards[i].On(n.name) && !(n.shards.Holds(i) && n.groups.get(uint64(i)).votes(n.raftID)) {
			return false
		}
	}
	return m.Seeded && n.groups.meta().votes(n.raftID)
}

func everything() *model.SelectRequest {
	return &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
}

// locateShards separates the first count shards into those with a local replica and the others.
func (n *Node) locateShards(count int) (local, remote []int) {
	for s := range count {
		if n.shards.Holds(s) {
			local = append(local, s)
		} else {
			remote = append(remote, s)
		}
	}
	return local, remote
}

// readOf returns the read of a context from Sync.
func readOf(ctx context.Context, t testing.TB, n *Node) *reads.Read {
	t.Helper()
	p, err := n.reads.ReadOf(ctx)
	require.NoError(t, err)
	return p
}
