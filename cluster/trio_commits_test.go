package cluster

import (
	"context"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard"
)

// commitLedger fails a test if two replicas of a group commit different entries at one index.
type commitLedger struct {
	t  testing.TB
	mu struct {
		sync.Mutex
		stopped   bool
		committed map[[2]uint64]loggedEntry // by group and index
		// voters lists the voters of each committed configuration, by group and in log order.
		voters map[uint64][]configurationEntry
		// hold returns a channel for which an apply must wait, or nil.
		hold func(node string, group uint64) <-chan struct{}
	}
}

type loggedEntry struct {
	node   string
	term   uint64 // 0: unknown, because an earlier run of the node stored the entry
	sum    uint32
	bytes  int
	voters []string // of a configuration
}

type configurationEntry struct {
	index, term uint64
	voters      []string
}

func newCommitLedger(t testing.TB) *commitLedger {
	l := &commitLedger{t: t}
	l.mu.committed, l.mu.voters = map[[2]uint64]loggedEntry{}, map[uint64][]configurationEntry{}
	return l
}

// stop ends the checks. A recovery may discard committed entries.
func (l *commitLedger) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.stopped = true
}

// holdApplies makes a replica lag until release is closed.
func (l *commitLedger) holdApplies(node string, group uint64, release <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.hold = func(n string, g uint64) <-chan struct{} {
		if n == node && g == group {
			return release
		}
		return nil
	}
}

// configurations returns the committed configurations of a group. It includes those that a command follows.
func (l *commitLedger) configurations(group uint64) []configurationEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.mu.voters[group])
}

// entryBytes returns the size of a committed entry.
func (l *commitLedger) entryBytes(group, index uint64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.committed[[2]uint64{group, index}].bytes
}

func (l *commitLedger) commitLocked(group, index uint64, e loggedEntry) {
	was, ok := l.mu.committed[[2]uint64{group, index}]
	switch {
	case !ok:
		if l.mu.committed[[2]uint64{group, index}] = e; e.voters != nil {
			l.mu.voters[group] = append(l.mu.voters[group], configurationEntry{index, e.term, e.voters})
		}
	case !l.mu.stopped && (was.sum != e.sum || was.term != e.term && min(was.term, e.term) != 0):
		l.t.Errorf("%s: different entries were committed at index %d: %+v and %+v", wire.GroupName(group), index, was, e)
		l.mu.stopped = true
	}
}

// tap returns the observer of one run of a node.
func (l *commitLedger) tap(node string) tap {
	return &commitTap{l, node, map[uint64]map[uint64]loggedEntry{}}
}

// commitTap treats an entry as committed when the replica applies it or a later one.
type commitTap struct {
	l       *commitLedger
	node    string
	pending map[uint64]map[uint64]loggedEntry // stored entries, by group and index; guarded by l.mu
}

func (p *commitTap) Stored(group uint64, logs []*raft.Log) func(error) {
	p.l.mu.Lock()
	defer p.l.mu.Unlock()
	for _, x := range logs {
		e := loggedEntry{node: p.node, term: x.Term, sum: crc32.ChecksumIEEE(x.Data), bytes: len(x.Data)}
		if x.Type == raft.LogConfiguration {
			for _, s := range raft.DecodeConfiguration(x.Data).Servers {
				if s.Suffrage == raft.Voter {
					e.voters = append(e.voters, string(s.Address))
				}
			}
		}
		p.pending[group][x.Index] = e
	}
	return func(error) {}
}

func (p *commitTap) Deleted(group, first, last uint64) func(error) {
	p.l.mu.Lock()
	defer p.l.mu.Unlock()
	maps.DeleteFunc(p.pending[group], func(i uint64, _ loggedEntry) bool { return first <= i && i <= last })
	return func(error) {}
}

func (p *commitTap) forget(group uint64) {
	p.l.mu.Lock()
	defer p.l.mu.Unlock()
	p.pending[group] = map[uint64]loggedEntry{}
}

func (p *commitTap) machine(group uint64, m machine) machine {
	p.forget(group)
	return &commitMachine{m, p, group}
}

type commitMachine struct {
	machine
	p     *commitTap
	group uint64
}

func (m *commitMachine) apply(index uint64, data []byte) (any, error) {
	l := m.p.l
	l.mu.Lock()
	pending := m.p.pending[m.group]
	pending[index] = loggedEntry{node: m.p.node, term: pending[index].term, sum: crc32.ChecksumIEEE(data), bytes: len(data)}
	for _, i := range slices.Sorted(maps.Keys(pending)) {
		if i <= index {
			l.commitLocked(m.group, i, pending[i])
			delete(pending, i)
		}
	}
	hold := l.mu.hold
	l.mu.Unlock()
	if hold != nil && hold(m.p.node, m.group) != nil {
		<-hold(m.p.node, m.group)
	}
	return m.machine.apply(index, data)
}

func (m *commitMachine) restore(ctx context.Context, at shard.Mark, data []byte) error {
	m.p.forget(m.group)
	return m.machine.restore(ctx, at, data)
}
