package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

var (
	fleetMoveSeeds     = flag.Uint64("move-seeds", 40, "number of seeds that TestFleetSimulation/moves runs")
	fleetForwardSeeds  = flag.Uint64("forward-seeds", 10, "number of seeds that TestFleetSimulation/forwarding runs")
	fleetRecoverySeeds = flag.Uint64("recovery-seeds", 20, "number of seeds that TestFleetSimulation/recovery runs")
)

// TestFleetSimulation runs larger clusters in virtual time. No acknowledged sample may be lost, and no two
// replicas may commit different entries at one index (commitLedger).
//
//tier:long,race
func TestFleetSimulation(t *testing.T) {
	t.Parallel()
	run := func(name string, seeds uint64, simulate func(*testing.T, *rand.Rand)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := *simFirst; seed < *simFirst+seeds; seed++ {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { simulate(t, rand.New(rand.NewPCG(seed, 6))) })
			}
		})
	}
	// Replicas move away and back, with cancellations, healing and splits, while nodes stay down across several moves.
	run("moves", *fleetMoveSeeds, func(t *testing.T, rng *rand.Rand) {
		zones, healAfter := []string{"-----", "-----", "abcab"}[rng.IntN(3)], []time.Duration{0, 0, time.Second}[rng.IntN(3)]
		withFleet(t, zones, Options{HealAfter: healAfter}, func(_ *testing.T, c *fleet) {
			(&moveSimulation{fleet: c, rng: rng, starting: map[string]*opening{}}).run()
		}, oneShard)
	})
	// Leaders translate the writes of nodes without replicas, during the same faults and while series are evicted.
	run("forwarding", *fleetForwardSeeds, func(t *testing.T, rng *rand.Rand) {
		withFleet(t, "-----", Options{}, func(_ *testing.T, c *fleet) {
			(&forwardSimulation{moveSimulation: &moveSimulation{fleet: c, rng: rng, starting: map[string]*opening{}}}).run()
		}, oneShard)
	})
	// One node is lost and healed while others are partitioned. Two more are then lost, possibly during moves, and
	// the recovery is interrupted by a power failure of all survivors and run again. Every shard keeps a replica.
	run("recovery", *fleetRecoverySeeds, func(t *testing.T, rng *rand.Rand) {
		withFleet(t, "abcabcabc"[:5+rng.IntN(5)], Options{HealAfter: time.Second}, func(_ *testing.T, c *fleet) {
			c.requestSplit(fleetShards + 4)
			c.simulateHealing(rng)
			c.simulateSplits(rng, 2*fleetShards+2)
			c.simulateRecovery(rng)
		})
	})
}

func oneShard(o *engine.Options) { o.Shards = 1 }

// moveSimulation moves the replicas of the last shard while it cuts and restores the power of nodes.
type moveSimulation struct {
	*fleet
	rng      *rand.Rand
	starting map[string]*opening // a start can wait for other nodes
}

func (s *moveSimulation) run() {
	if s.rng.IntN(4) == 0 {
		s.requestSplit(2)
		s.awaitShards(2)
	}
	s.injectFaults()
	s.verify()
}

// injectFaults moves replicas and cuts the power of nodes, under load.
func (s *moveSimulation) injectFaults() {
	stop := s.writeInBackground(rand.New(rand.NewPCG(s.rng.Uint64(), 7)))
	defer stop()
	for range 10 {
		m := s.newestMap()
		replicas := slices.Clone(m.Shards[len(m.Shards)-1].Replicas)
		s.rng.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
		switch down := s.down(); {
		case len(down) == 0:
			s.powerCut(s.rng, replicas[0])
		case len(down) > 1 && m.Plan.Open(): // the current replicas fail, and the outdated ones return
			replicas = slices.DeleteFunc(replicas, func(name string) bool { return s.nodes[name] == nil })
			s.powerCut(s.rng, replicas[:min(2, len(replicas))]...)
			s.begin(down...)
			s.pass(time.Second + s.upTo(time.Second))
			s.begin(s.down()...)
		case s.rng.IntN(5) == 0:
			s.begin(down[0])
		}
		s.move()
	}
}

// verify starts all nodes and checks their data.
func (s *moveSimulation) verify() {
	s.begin(s.down()...)
	s.await("all nodes to be ready", func() error {
		if s.pass(0); len(s.starting) > 0 {
			return fmt.Errorf("%v are starting", slices.Sorted(maps.Keys(s.starting)))
		}
		var errs error // a leader resumes replication up to ten seconds after a node has returned
		for _, m := range s.nodes {
			errs = errors.Join(errs, m.node.Ready())
		}
		return errs
	})
	s.checkReplicated()
}

// move starts a move unless a plan is in progress. It then lets the plan finish, or interrupts it.
func (s *moveSimulation) move() {
	m := s.newestMap()
	shard := len(m.Shards) - 1
	others := slices.DeleteFunc(m.Members(placement.StateMember), m.Shards[shard].On)
	from, to := m.Shards[shard].Replicas[s.rng.IntN(len(m.Shards[shard].Replicas))], others[s.rng.IntN(len(others))]
	if s.nodes[to] != nil && len(s.down()) < 2 && s.rng.IntN(3) == 0 {
		s.powerCut(s.rng, to)
	}
	// Requests fail during faults. The invariants must hold either way.
	s.request(func(ctx context.Context, n *Node) error { return n.MoveShard(ctx, shard, from, to) })
	switch s.rng.IntN(8) {
	case 0:
		s.pass(s.upTo(700 * time.Millisecond))
		s.request(func(ctx context.Context, n *Node) error { return n.SetPlan(ctx, placement.PlanCancelling) })
	case 1:
		s.pass(s.upTo(700 * time.Millisecond))
		return
	case 2:
		s.request(func(ctx context.Context, n *Node) error { return s.nodes[n.name].db.Flush(ctx) })
	}
	for range 15 {
		if s.pass(100 * time.Millisecond); !s.newestMap().Plan.Open() {
			return
		}
	}
}

// request calls fn on a random running node, and ignores a failure.
func (s *moveSimulation) request(fn func(context.Context, *Node) error) {
	if names := s.names(); len(names) > 0 {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		_ = fn(ctx, s.nodes[names[s.rng.IntN(len(names))]].node)
	}
}

// newestMap returns the map of the running node that has applied the most metadata.
func (s *moveSimulation) newestMap() *placement.Map {
	s.await("a running node", func() error {
		if s.pass(0); len(s.nodes) == 0 {
			return errors.New("all nodes are starting")
		}
		return nil
	})
	applied := func(name string) int { return int(s.nodes[name].node.groups.meta().fsm.consumed()) }
	return s.nodes[slices.MaxFunc(s.names(), func(a, b string) int { return applied(a) - applied(b) })].node.clusterMap.Current()
}

func (s *moveSimulation) upTo(d time.Duration) time.Duration {
	return time.Duration(s.rng.Int64N(int64(d)))
}

func (s *moveSimulation) down() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.peers)), func(name string) bool { return s.nodes[name] != nil || s.starting[name] != nil })
}

func (s *moveSimulation) begin(names ...string) {
	for _, name := range names {
		s.starting[name] = s.opening(name)
	}
}

// pass lets time pass, and then collects the nodes that have started.
func (s *moveSimulation) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	for name, o := range s.starting {
		select {
		case err := <-o.ended:
			if errors.Is(err, context.DeadlineExceeded) { // log recovery is waiting for a node that is down
				s.begin(name)
				continue
			}
			o.ended <- err
			s.opened(o)
			delete(s.starting, name)
		default:
		}
	}
}

// writeInBackground writes to random nodes until stop is called.
func (c *fleet) writeInBackground(rng *rand.Rand) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond) {
			c.mu.Lock()
			m := c.nodes[fmt.Sprint("n", 1+rng.IntN(len(c.peers)))]
			c.mu.Unlock()
			if m != nil {
				wg.Go(func() { _ = c.writeAt(m, c.next.Add(3), 1) }) // the ledger records the outcome
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// powerCut stops nodes, and discards a random part of what they have not synced.
func (c *fleet) powerCut(rng *rand.Rand, names ...string) {
	for _, name := range names {
		c.net.isolate(c.peers[name], true)
	}
	synctest.Wait() // no acknowledgement is in flight when the disk is copied
	for _, name := range names {
		disk := c.memDisk(name).CrashClone(rng, rng.IntN(101))
		c.stop(name)
		c.disks.mu.Lock()
		c.disks.mu.by[name] = disk
		c.disks.mu.Unlock()
	}
	for _, name := range names {
		c.net.isolate(c.peers[name], false)
	}
}

func (c *fleet) restart(names ...string) {
	var starts []*opening
	for _, name := range names {
		starts = append(starts, c.opening(name))
	}
	for _, o := range starts {
		c.opened(o)
	}
}

func (c *fleet) simulateHealing(rng *rand.Rand) {
	c.stop("n1")
	c.awaitMap("healing", func(m *placement.Map) bool { return m.Plan != nil && m.Plan.Why == mover.WhyHeal+"n1" })
	for range 3 {
		name := c.names()[rng.IntN(len(c.nodes))]
		c.net.isolate(c.peers[name], true)
		_ = c.write(c.names()[rng.IntN(len(c.nodes))], c.next.Add(3), 3) // the ledger records the outcome
		c.net.isolate(c.peers[name], false)
		c.writeMore()
		time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
	}
	c.awaitMap("the end of healing", func(m *placement.Map) bool { return m.Replicas("n1") == 0 && !m.Plan.Open() })
	c.checkReplicated()
	c.start("n1")
	c.await("the outdated replicas are deleted", func() error { return c.hostsOnly("n1") })
}

func (c *fleet) simulateRecovery(rng *rand.Rand) {
	m := c.awaitMap("the map", func(*placement.Map) bool { return true })
	replicas := slices.Clone(m.Shards[c.first().replicas.SplitStatus().Next+rng.IntN(3)].Replicas)
	rng.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
	c.await("a rebalance", func() error { _, err := c.first().Rebalance(c.t.Context(), "", "test"); return err })
	target := len(m.Shards) + 4
	c.requestSplit(target)
	time.Sleep(time.Duration(rng.IntN(600)) * time.Millisecond)
	c.powerCut(rng, replicas[:2]...)
	c.commits.stop()
	time.Sleep(time.Second)

	n, done := c.first(), make(chan struct{})
	go func() {
		defer close(done)
		if p, err := n.PlanRecovery(c.t.Context()); err == nil {
			_, _ = n.RecoverQuorum(c.t.Context(), p.ID) // it is interrupted
		}
	}()
	time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
	survivors := c.names()
	c.powerCut(rng, survivors...)
	<-done
	c.restart(survivors...)
	if p := c.recoverQuorum(survivors[rng.IntN(len(survivors))]); p.ID == "" { // the moves had preserved every quorum
		for _, name := range replicas[:2] {
			if c.first().clusterMap.Current().Nodes[name].State != placement.StateRemoved {
				c.start(name)
			}
		}
	}
	c.awaitCatchUp()
	c.writeMore()
	c.checkAll()
	c.requestSplit(target) // the request may have been lost with the metadata quorum
	c.awaitShards(target)
	c.rebalance()
}
