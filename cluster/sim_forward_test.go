package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine"
)

// forwardSimulation adds forwarded writes, evictions, splits and leadership transfers to a moveSimulation.
type forwardSimulation struct {
	*moveSimulation
	translated atomic.Int64 // acknowledged writes of nodes without replicas that were logged without labels
}

func (s *forwardSimulation) run() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	stop := func() { cancel(); wg.Wait() }
	defer stop()
	every := func(maxPause time.Duration, fn func(context.Context, *member, *rand.Rand)) {
		rng := rand.New(rand.NewPCG(s.rng.Uint64(), 8))
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Duration(rng.Int64N(int64(maxPause)))) {
				s.mu.Lock()
				m := s.nodes[fmt.Sprint("n", 1+rng.IntN(len(s.peers)))]
				s.mu.Unlock()
				if m != nil {
					fn(ctx, m, rng)
				}
			}
		})
	}
	every(100*time.Millisecond, s.writePadded)
	every(100*time.Millisecond, s.writePadded)
	every(time.Second, s.evict)
	every(time.Second, s.transferLeadership)
	s.pass(2 * time.Second)
	s.requestSplit(2 + s.rng.IntN(2))
	s.awaitShards(2)
	s.injectFaults()
	stop()
	s.verify()
	if s.translated.Load() == 0 {
		s.t.Error("no forwarded write was translated")
	}
}

// writePadded writes series with large labels. The write may fail, but it must not succeed partially.
func (s *forwardSimulation) writePadded(_ context.Context, m *member, _ *rand.Rand) {
	const series = 6
	hadReplicas := len(m.node.groups.running()) > 1 // besides the metadata
	res, err := s.store(m, paddedBatch(series, s.next.Add(1)))
	if err != nil {
		return
	}
	if res.Samples != series || len(res.Rejected) > 0 {
		s.t.Errorf("%s: %+v", m.node.name, res)
	}
	if at := res.Applied[0]; !hadReplicas && s.commits.entryBytes(uint64(at.Shard), at.Index) < labelBytes {
		s.translated.Add(1)
	}
}

// evict removes about a third of the series of a shard, concurrently with a write to them.
func (s *forwardSimulation) evict(ctx context.Context, m *member, rng *rand.Rand) {
	var numbers []uint64
	for n := 1 + rng.Uint64N(3); n < 1000; n += 3 {
		numbers = append(numbers, n)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.writePadded(ctx, m, nil) })
	_ = m.node.Commit(ctx, []engine.Op{{Shard: rng.IntN(m.node.replicas.Len()), Bytes: eviction(numbers...)}}) // it fails during some faults
}

func (s *forwardSimulation) transferLeadership(_ context.Context, m *member, rng *rand.Rand) {
	if g := m.node.groups.get(uint64(rng.IntN(m.node.replicas.Len()))); g != nil && g.leads() {
		voters := g.voters()
		g.handOverTo(string(voters[rng.IntN(len(voters))].Address))
	}
}
