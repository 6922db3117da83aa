package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/simnet"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// faults are what the scheduler can do; each returns how it is mended, nil if there is
// nothing to mend or nothing was done.
var simFaultKinds = []struct {
	name string
	do   func(s *sim, name string) (mend func())
}{
	{"kill", (*sim).kill},
	{"power cut", func(s *sim, name string) func() { s.stop(name, false); return func() { s.revive(name) } }},
	{"power cut everywhere", (*sim).powerCutAll},
	{"alone", func(s *sim, name string) func() { return s.cutAll(name, true, true) }},
	{"deaf", func(s *sim, name string) func() { return s.cutAll(name, true, false) }},
	{"mute", func(s *sim, name string) func() { return s.cutAll(name, false, true) }},
	{"one way", (*sim).cutOne},
	{"pause", (*sim).pause},
	{"hung disk", (*sim).hangDisk},
	{"slow disk", (*sim).slowDisk},
	{"slow network", (*sim).slowNet},
	{"lost folder", (*sim).loseFolder},
	{"damaged tail", (*sim).damageTail},
	{"flush", (*sim).flushes},
}

func (s *sim) revive(name string) {
	if s.run(name) == nil {
		s.start(name)
	}
}

// kill ends a node's process. Half of the time, the first successor in one of its groups lacks the last entry.
func (s *sim) kill(name string) func() {
	if r := s.run(name); r != nil && r.up.Load() && s.variants.IntN(2) == 0 {
		groups := r.node.groups.running()
		i := slices.IndexFunc(groups, func(g *group) bool { return g.leads() && len(g.voters()) == 3 })
		if i >= 0 && s.killBeforeSuccessorCatchesUp(groups[i]) {
			s.counts["lagging successor"]++
		}
	}

	s.stop(name, true)
	return func() { s.revive(name) }
}

// killBeforeSuccessorCatchesUp kills the leader of a group after an entry that its first successor does not receive. It
// reports whether that entry was committed.
func (s *sim) killBeforeSuccessorCatchesUp(g *group) (committed bool) {
	leader := g.node.name
	successor, _ := successorsOf(g)
	restore := s.net.Cut(simnet.Link{From: leader, To: successor})
	defer restore()

	last := g.raft.LastIndex()
	g.raft.Apply(g.join(nil, nil), time.Second)
	time.Sleep(50 * time.Millisecond)
	committed = g.raft.CommitIndex() > last

	r := s.run(leader)
	r.ghost.Store(true)
	r.proc.Abort() // The cut would only delay the entry.
	s.stop(leader, true)
	return committed
}

// successorsOf returns the voter that starts the first election when the node of a replica dies, and the other one.
func successorsOf(g *group) (first, second string) {
	for _, v := range g.voters() {
		switch name := string(v.Address); {
		case v.ID == g.voterAfter(g.node.name):
			first = name
		case name != g.node.name:
			second = name
		}
	}
	return first, second
}

func (s *sim) powerCutAll(string) func() {
	for _, name := range s.names() {
		s.stop(name, false)
	}
	return func() {
		for _, name := range s.names() {
			s.revive(name)
		}
	}
}

// links returns the incoming or outgoing links of a node, or both. The name of a node is also its host.
func (s *sim) links(name string, in, out bool) (links []simnet.Link) {
	for _, other := range s.names() {
		if in && other != name {
			links = append(links, simnet.Link{From: other, To: name})
		}
		if out && other != name {
			links = append(links, simnet.Link{From: name, To: other})
		}
	}
	return links
}

func (s *sim) cutAll(name string, in, out bool) func() { return s.net.Cut(s.links(name, in, out)...) }

func (s *sim) cutOne(name string) func() {
	links := s.links(name, false, true)
	return s.net.Cut(links[s.rng.IntN(len(links))])
}

func (s *sim) hangDisk(name string) func() {
	r := s.run(name)
	if r == nil {
		return nil
	}
	r.setHang(true)
	return func() { r.setHang(false) }
}

// pause is as near to SIGSTOP as one process comes: no byte goes to the network or the
// disk, but the node's timers run.
func (s *sim) pause(name string) func() {
	hang, cut := s.hangDisk(name), s.cutAll(name, true, true)
	return func() {
		cut()
		if hang != nil {
			hang()
		}
	}
}

func (s *sim) slowDisk(name string) func() {
	r := s.run(name)
	if r == nil {
		return nil
	}
	r.slow.Store(int64(400 * time.Millisecond))
	return func() { r.slow.CompareAndSwap(int64(400*time.Millisecond), int64(time.Millisecond)) }
}

// lastingSlowDisk slows a disk for long enough that the leaderships of its node move.
func (s *sim) lastingSlowDisk(name string) func() {
	r := s.run(name)
	r.delay.Store(int64(time.Duration(100+s.variants.IntN(700)) * time.Millisecond))
	s.step(13 * time.Second)
	s.counts["lasting slow disk"]++
	return func() { r.delay.Store(0) }
}

func (s *sim) slowNet(name string) func() {
	return s.net.Degrade(simnet.Quality{Jitter: 150 * time.Millisecond, Lossy: true}, s.links(name, true, true)...)
}

// sound tells whether all nodes have what they acknowledged, so that one may lose it.
func (s *sim) sound() bool {
	for _, name := range s.names() {
		r := s.run(name)
		if r == nil || !r.up.Load() || !r.node.whole() {
			return false
		}
		if me := r.node.identity.get(); len(me.Floors)+len(me.Lost) > 0 || r.node.starts.old.Load() {
			return false
		}
	}
	return true
}

// loseFolder empties a node's disk, unless another has not recovered from that yet.
func (s *sim) loseFolder(name string) func() {
	if !s.sound() {
		return nil
	}
	s.stop(name, true)
	s.disks[name] = vfs.NewMem()
	s.trace.add(traceEvent{Node: name, Kind: "lost"})
	return func() { s.revive(name) }
}

// damageTail flips a bit of the last batch of a node's log, of which the node loses what it
// acknowledged.
func (s *sim) damageTail(name string) func() {
	if !s.sound() {
		return nil
	}
	s.stop(name, true)
	_, f, end := lastSegment(s.t, s.disks[name], "data")
	at, b := end-1-s.rng.Int64N(10), make([]byte, 1)
	_, err := f.ReadAt(b, at)
	b[0] ^= 1 << s.rng.IntN(8)
	if err == nil {
		_, err = f.WriteAt(b, at)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		s.t.Error(err)
	}
	s.trace.add(traceEvent{Node: name, Kind: "damaged"})
	return func() { s.revive(name) }
}

// putBack puts a node's disk back to what it was before its last start, once both others have met
// the node since. If only nodes that are down know of that start, nobody can tell.
func (s *sim) putBack(name string) func() {
	if !s.sound() {
		return nil
	}
	s.stop(name, true)
	copied := s.disks[name].CrashClone(s.rng, 100)
	s.start(name)
	return func() {
		if !s.sound() || !s.met(name) {
			return
		}
		s.stop(name, true)
		s.disks[name] = copied
		s.counts["put back"]++
		s.trace.add(traceEvent{Node: name, Kind: "damaged"})
		s.start(name)
	}
}

// met tells whether the other nodes know of a node's last start.
func (s *sim) met(name string) bool {
	own := s.run(name).node.starts.known()
	for _, other := range s.names() {
		if was := s.run(other).node.starts.remembered(name); other != name && (was == nil || was.Number != own[len(own)-1].Number) {
			return false
		}
	}
	return true
}

// flushes makes blocks of what all nodes hold in memory.
func (s *sim) flushes(string) func() {
	for _, name := range s.names() {
		if r := s.run(name); r != nil && r.up.Load() {
			s.wg.Go(func() {
				ctx, cancel := context.WithTimeout(r.ctx, time.Second)
				defer cancel()
				_ = r.db.Flush(ctx) // what fails of it and matters, fails the node
			})
		}
	}
	return nil
}

// schedule draws faults and mends them, some while others last.
func (s *sim) schedule() {
	var mends []func()
	s.step(time.Second)
	if s.copies.IntN(4) == 0 {
		if mend := s.putBack(s.names()[s.copies.IntN(len(s.peers))]); mend != nil {
			mends = append(mends, mend)
		}
	}
	if s.variants.IntN(8) == 0 {
		mends = append(mends, s.lastingSlowDisk(s.names()[s.variants.IntN(len(s.peers))]))
	}
	for range simFaults {
		kind := simFaultKinds[s.rng.IntN(len(simFaultKinds))]
		name := s.names()[s.rng.IntN(len(s.peers))]
		s.trace.add(traceEvent{Node: name, Kind: "fault", Text: kind.name})
		if mend := kind.do(s, name); mend != nil {
			s.counts[kind.name]++
			mends = append(mends, func() {
				s.trace.add(traceEvent{Node: name, Kind: "mend", Text: kind.name})
				mend()
			})
		}
		s.step(time.Duration(100+s.rng.IntN(2500)) * time.Millisecond)
		for len(mends) > 1 || len(mends) > 0 && s.rng.IntN(3) > 0 {
			mends[0]()
			mends = mends[1:]
		}
		s.step(time.Duration(s.rng.IntN(1500)) * time.Millisecond)
	}
	for _, mend := range mends {
		mend()
	}
	s.step(time.Millisecond)
}

// step lets time pass, then brings back what has stopped itself.
func (s *sim) step(d time.Duration) {
	time.Sleep(d)
	for _, name := range s.names() {
		if r := s.run(name); r != nil && r.failed.Load() {
			s.stop(name, true)
			s.start(name)
		}
	}
}

// mended waits until every node has acknowledged a write and all replicas are equal.
func (s *sim) mended() error {
	began := time.Now()
	for _, name := range s.names() {
		for {
			s.step(50 * time.Millisecond)
			n := s.next.Add(1)
			s.ledger.sent[n] = true
			if r := s.run(name); r != nil && r.up.Load() && r.write(simBatch(n)) {
				s.ledger.acked[n] = true
				break
			}
			if time.Since(began) > simResume {
				return fmt.Errorf("%s acknowledges no write %v after the end of all faults", name, time.Since(began))
			}
		}
	}
	for {
		err := s.equal()
		if err == nil || time.Since(began) > simSettle {
			return err
		}
		s.step(200 * time.Millisecond)
	}
}

var errApart = errors.New("the replicas are not at the same entry")

// equal compares the hashes of all replicas.
func (s *sim) equal() error {
	var first []Hash
	for _, name := range s.names() {
		r := s.run(name)
		if split := r.db.SplitStatus(); split.Target > split.Shards {
			s.paceSplits()
			return fmt.Errorf("%w: %s is still splitting: %+v", errApart, name, split)
		}
		if !r.node.whole() {
			return fmt.Errorf("%w: %s is not a member of every group again", errApart, name)
		}
		// Every group, the metadata's too, has a leader that a majority confirms.
		if _, _, err := r.node.Sync(context.Background(), Wanted{Level: Linearizable, Held: true}); err != nil {
			return fmt.Errorf("%w: %s: %w", errApart, name, err)
		}
		hs, err := r.node.Hashes(context.Background())
		if err != nil {
			return err
		}
		if first == nil {
			first = hs
		}
		if len(hs) != len(first) {
			return fmt.Errorf("%w: n1 has the shards %v, and %s has %v", errApart, first, name, hs)
		}
		for i, h := range hs {
			if h.Index != first[i].Index {
				return fmt.Errorf("%w: shard %d is at %d on n1 and at %d on %s", errApart, i, first[i].Index, h.Index, name)
			}
			if h != first[i] {
				s.t.Errorf("shard %d at entry %d: %s on n1, %s on %s", i, h.Index, first[i].Hash, h.Hash, name)
			}
		}
	}
	return nil
}

// judge looks for what is lost, undone or phantom on every node.
func (s *sim) judge() {
	for _, name := range s.names() {
		got := map[int64]int{}
		if err := s.run(name).read(context.Background(), "m", func(ls labels.Labels, c *model.Columns) {
			for i, t := range c.T {
				n := t / 1000
				if want := fmt.Sprint(n % 4); !s.ledger.sent[n] || ls.Get("w") != want || fmt.Sprint(c.V[i]) != fmt.Sprint(float64(n)*10+float64(ls.Get("s")[0]-'0')) {
					s.t.Errorf("phantom on %s: %s at %d: %v", name, ls, t, c.V[i])
				}
				got[n]++
			}
		}); err != nil {
			s.t.Errorf("%s: %v", name, err)
		}
		for n := range s.ledger.acked {
			if got[n] != simSeries {
				s.t.Errorf("lost on %s: write %d has %d of %d samples", name, n, got[n], simSeries)
			}
		}
		for _, c := range s.corrections {
			if err := s.readCorrections(c, s.run(name)); err != nil {
				s.t.Errorf("%s: %v", name, err)
			}
		}
		s.judgeDeletions(&s.deletions, name)
	}
}

// simulate runs one seed in a bubble.
func simulate(t *testing.T, seed uint64) *sim {
	s := newSim(t, seed, simPatient)
	defer func() {
		for _, name := range s.names() {
			s.stop(name, true)
		}
		s.wg.Wait()
	}()
	for _, name := range s.names() {
		<-s.run(name).opened
	}
	var cancel context.CancelFunc
	s.ctx, cancel = context.WithCancel(context.Background())
	defer cancel()
	var clients sync.WaitGroup
	for i := range 2 {
		clients.Go(func() { s.client(rand.New(rand.NewPCG(seed, uint64(10+i)))) })
	}
	for i := range 3 {
		clients.Go(func() { s.register(i, rand.New(rand.NewPCG(seed, uint64(20+i)))) })
	}
	clients.Go(func() { s.delete(&s.deletions, rand.New(rand.NewPCG(seed, 40))) })
	for i, c := range s.corrections {
		clients.Go(func() { s.correct(c, rand.New(rand.NewPCG(seed, uint64(30+i)))) })
	}
	if seed >= simSplitSeeds {
		clients.Go(func() { s.split(rand.New(rand.NewPCG(seed, 50))) })
	}
	s.schedule()
	cancel()
	clients.Wait()
	if err := s.mended(); err != nil {
		t.Errorf("no life after the faults: %v", err)
		return s
	}
	synctest.Wait()
	s.judge()
	s.counts["splits"] = s.run("n1").node.replicas.Len() - simShards
	if res := porcupine.CheckOperationsTimeout(registerModel, s.history.ops, 0); res != porcupine.Ok {
		t.Errorf("the register's history of %d operations is %s", len(s.history.ops), res)
	}
	for i := range simShards {
		for _, name := range s.names() {
			index, sum, err := s.run(name).node.replicas.Replica(i).Hash(context.Background())
			if err != nil {
				t.Error(err)
			}
			s.trace.add(traceEvent{Node: name, Kind: "hash", Group: uint64(i), Index: index, Text: fmt.Sprintf("%016x", sum)})
		}
	}
	return s
}

// simFound are seeds behind the usual ones that have found something: two flushes that
// waited for one disk, a tail that was overruled right above the place of a flush, and a
// flush that waited for an install that another node kept waiting, and a leader that did not
// hear it was one no more, and an attempt of a write that went out when its bytes had another use.
func simFound() []uint64 { return []uint64{4677, 7082, 21656, 90382, 100431} }
