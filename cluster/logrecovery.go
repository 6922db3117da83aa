package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal"
)

// Log recovery runs when a node's WAL may lack entries that the node has acknowledged
// (wal.Log.Doubt). Taking part in Raft with such a log is unsafe:
//
//  1. The node's vote could elect a leader that lacks a committed entry.
//  2. The node could vote twice in a term.
//  3. The node could acknowledge entries from a leader that its lost vote had deposed.
//
// Before its groups start, the node therefore requests the term and the last log position from the
// other voters of each group. It then continues with:
//
//  1. The highest reported term, in which it counts as having voted.
//  2. A floor, which is the most recent of the reported positions. It does not vote for any node,
//     including itself, whose log ends before the floor.
//
// As a result, it votes as if it had the most recent log, which contains everything that its own
// log lost.
//
// # Why all voters must respond
//
// A quorum of responses is not enough. A leader that was not contacted may still count an
// acknowledgement that this node sent and then lost. In a group of five, one more acknowledgement
// after the responses would commit an entry that only two nodes store. If all voters respond, they
// include every leader that received an acknowledgement and every candidate that received a vote. A
// node responds only after its pending entries are synced.
//
// # Who the voters are
//
// The last membership change may itself be missing from the local log. The voters are therefore
// taken from the newest configuration that any node knows to be committed, and from all later ones
// in any node's log. An even newer configuration cannot have been committed: each differs from its
// predecessor by one voter, so each of its quorums includes a node that has responded. There are
// three special cases:
//
//  1. The argument does not hold for two voters, so non-voting members must also respond.
//  2. If a quorum is recovering, the last membership change may be missing from every log. All
//     nodes that hold the group according to the cluster map must then respond.
//  3. If the group had been reduced to this node, no other node knows of that change or has the
//     entries that were lost after it.
//
// # How recovery ends
//
// The amount of missing data does not matter. If the WAL is corrupt in the middle, the data after
// the corruption is quarantined (wal.Options.Quarantine), and is deleted when the node rejoins. A
// floor is removed once the node's own log has reached it.
//
// After a power failure, all nodes may be recovering concurrently. They respond to each other, and
// the node with the most recent log becomes the leader.
//
// A node that a live recovery has fenced need not respond, because it no longer takes part in any group
// (member_quorum.go).
//
// One case requires an operator: one of three nodes loses its data directory, and another loses the
// end of its log before the first has been re-replicated. The two may have been the quorum for an
// entry that the third node lacks.

// tail is the state of one group in a node's log.
type tail struct {
	term    uint64 // current term
	end     raftlog.Position
	members []raftlog.Configuration // see NewestConfigurations; empty if unknown
}

// tails is a node's report on all of its groups.
type tails struct {
	id         raft.ServerID
	recovering bool
	groups     map[uint64]tail
}

func (t *tails) has(group uint64) bool { _, ok := t.groups[group]; return ok }

// logRecovery lets a node rejoin safely when its WAL or data directory may lack acknowledged
// entries.
type logRecovery struct {
	n         *Node
	tails     atomic.Pointer[tails] // this node's report, set during recovery
	oldCopies chan string           // receives the name of a peer that detected a rollback; capacity 1
}

func newLogRecovery(n *Node) *logRecovery { return &logRecovery{n: n, oldCopies: make(chan string, 1)} }

// resolve blocks until this node may take part in Raft. It returns immediately if the WAL is
// complete.
func (lr *logRecovery) resolve(ctx context.Context) error {
	if err := lr.detectLostLog(); err != nil {
		return err
	}
	loss, err := lr.n.replicas.Log().Doubt()
	if err != nil || loss.Why == "" {
		return err
	}
	lr.n.opts.Logger.Error("cluster: this node's WAL may lack acknowledged entries; requesting the Raft log positions of the other nodes before voting", "why", loss.Why)
	mine, err := lr.n.storage.readTails()
	if err != nil {
		return err
	}
	if err := lr.checkOthersHold(loss, mine); err != nil {
		return err
	}
	lr.tails.Store(mine)
	defer lr.tails.Store(nil)
	defer lr.n.waitsFor("")
	reports := map[raft.ServerID]*tails{}
	var logged time.Time
	for {
		lr.requestTails(ctx, mine, reports)
		if more := mine.regain(reports); more != nil {
			mine = more
			lr.tails.Store(mine)
			continue
		}
		missing := slices.DeleteFunc(missingReports(mine, reports, lr.n.clusterMap.Holders), lr.n.hasFenced)
		if len(missing) == 0 {
			return lr.end(mine, reports)
		}
		if time.Since(logged) > 5*time.Second {
			why := lr.describe(ctx, missing, mine, reports)
			lr.n.opts.Logger.Warn("cluster: " + why)
			lr.n.waitsFor(why)
			logged = time.Now()
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(formWait):
		}
	}
}

// detectLostLog marks the WAL as incomplete if it has no term for a group in which this node is a
// voter, which happens when all segments are lost. The shard's files are no evidence of this,
// because a manifest installed from another replica is legitimately ahead of the log.
//
// It then aligns the metadata log with the metadata state.
func (lr *logRecovery) detectLostLog() error {
	me, log := lr.n.identity.get(), lr.n.replicas.Log()
	if !me.Started {
		return nil
	}
	for id := range lr.n.storage.allGroups() {
		if state := me.Groups[id]; state != voter && me.Groups != nil {
			continue
		}
		if _, ok := log.Value(wal.StreamID(id), raftlog.KeyCurrentTerm); ok {
			continue
		}
		if err := log.SetDoubt(fmt.Sprintf("the Raft log of %s is empty: WAL segments are missing or truncated", wire.GroupName(id))); err != nil {
			return err
		}
		break
	}
	return lr.alignMetaLog()
}

// requestTails requests a report from every known member. It includes members that have already
// responded, because the membership may have changed since.
func (lr *logRecovery) requestTails(ctx context.Context, mine *tails, reports map[raft.ServerID]*tails) {
	ask := map[string]bool{}
	for id := range mine.groups {
		for _, s := range requiredMembers(id, mine, reports) {
			ask[string(s.Address)] = true
		}
		if needsAllHolders(id, mine, reports) {
			for _, name := range lr.n.clusterMap.Holders(id) {
				ask[name] = true
			}
		}
	}
	delete(ask, lr.n.name)
	for name := range ask {
		cctx, cancel := context.WithTimeout(ctx, peers.AttemptWait)
		b, err := lr.n.peers.Link(name).Call(cctx, rpc.KindTails, 0, nil)
		cancel()
		if err != nil {
			continue
		}
		t, err := parseTails(b)
		if err != nil {
			continue
		}
		there, err := lr.n.hello(ctx, name)
		if err != nil || lr.n.replicas.Grow(there.shards()) != nil { // this node may have lost splits too
			continue
		}
		lr.n.starts.learnRemembered(name, there.Known)
		reports[t.id] = t
	}
}

// configurationsOf returns the relevant configurations of a group: the newest that any node knows
// to be committed, and all later ones.
func configurationsOf(id uint64, mine *tails, reports map[raft.ServerID]*tails) []raftlog.Configuration {
	all := slices.Clone(mine.groups[id].members)
	committed := uint64(0)
	for _, t := range append(slices.Collect(maps.Values(reports)), mine) {
		if members := t.groups[id].members; len(members) > 0 {
			all = append(all, members...)
			committed = max(committed, members[0].Index)
		}
	}
	return slices.DeleteFunc(all, func(c raftlog.Configuration) bool { return c.Index < committed })
}

// requiredMembers returns the members of a group that must respond, including this node.
func requiredMembers(id uint64, mine *tails, reports map[raft.ServerID]*tails) []raft.Server {
	var out []raft.Server
	for _, c := range configurationsOf(id, mine, reports) {
		voters := slices.DeleteFunc(c.Servers(), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
		if len(voters) < 3 { // a non-voter may have been promoted and be part of a quorum
			voters = c.Servers()
		}
		for _, s := range voters {
			if !slices.ContainsFunc(out, func(o raft.Server) bool { return o.ID == s.ID }) {
				out = append(out, s)
			}
		}
	}
	return out
}

// needsAllHolders reports whether all nodes that hold a group according to the cluster map must
// respond. That is the case if its members are unknown, or if a quorum may lack the last change.
func needsAllHolders(id uint64, mine *tails, reports map[raft.ServerID]*tails) bool {
	cs := configurationsOf(id, mine, reports)
	return len(cs) == 0 || slices.ContainsFunc(cs, func(c raftlog.Configuration) bool {
		return c.HasMajority(func(s raft.ServerID) bool { t := reports[s]; return s == mine.id || t != nil && t.recovering })
	})
}

// missingReports returns the members that must still respond, and the nodes whose member ID is
// unknown. holders returns the nodes that hold a group according to the cluster map.
func missingReports(mine *tails, reports map[raft.ServerID]*tails, holders func(uint64) []string) (missing []string) {
	for id := range mine.groups {
		to := requiredMembers(id, mine, reports)
		for _, s := range to {
			if t := reports[s.ID]; s.ID != mine.id && (t == nil || !t.has(id)) { // it may no longer hold the group
				missing = append(missing, string(s.ID))
			}
		}
		if !needsAllHolders(id, mine, reports) {
			continue
		}
		for _, name := range holders(id) {
			if name != wire.NodeName(mine.id) && !hasReported(name, id, reports) {
				missing = append(missing, name)
			}
		}
		if len(to) == 0 {
			missing = append(missing, "any member of "+wire.GroupName(id))
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// hasReported reports whether a node has responded for a group, under any Raft ID.
func hasReported(name string, id uint64, reports map[raft.ServerID]*tails) bool {
	for _, t := range reports {
		if wire.NodeName(t.id) == name && t.has(id) {
			return true
		}
	}
	return false
}

// end stores the floors, marks the votes as used, and completes the recovery.
func (lr *logRecovery) end(mine *tails, reports map[raft.ServerID]*tails) error {
	floors := map[uint64]raftlog.Position{}
	log := lr.n.replicas.Log()
	for id, g := range mine.groups {
		term, floor := max(g.term, g.end.Term), g.end
		for _, t := range reports {
			term = max(term, t.groups[id].term)
			if end := t.groups[id].end; floor.Before(end) {
				floor = end
			}
		}
		if g.end.Before(floor) {
			floors[id] = floor
		}
		if err := raftlog.SpendVote(log, wal.StreamID(id), term); err != nil {
			return err
		}
	}
	for _, t := range reports {
		for id := range t.groups {
			if mine.has(id) {
				continue
			}
			if err := lr.n.storage.markWiped(id); err != nil { // the mark may have been lost too
				return err
			}
		}
	}
	if err := lr.n.identity.change(func(s *self) {
		s.Floors = furthest(s.Floors, floors)
		s.regain(floors)
	}); err != nil {
		return err
	}
	lr.n.opts.Logger.Info("cluster: rejoining the Raft groups after WAL recovery", "groups_behind", len(floors))
	for _, step := range []func() error{log.DropQuarantined, lr.n.starts.endRecovery, log.ClearDoubt} {
		if err := step(); err != nil {
			return err
		}
	}
	lr.n.peers.Reconnect() // peers accept this node's requests again
	return nil
}

// alignMetaLog makes the metadata log continue after the metadata state, as a shard's log does. The
// state is durable, so it may be ahead of a truncated log.
func (lr *logRecovery) alignMetaLog() error {
	at, ok := lr.n.storage.machine(wire.MetaGroup).mark()
	if log := lr.n.replicas.Log(); ok && at.Applied > log.Last(metaStream) {
		return log.Reset(metaStream, at.Applied)
	}
	return nil
}

// checkOthersHold fails if more than the last batch may be missing and no other node has a group's
// data.
func (lr *logRecovery) checkOthersHold(loss wal.Doubt, mine *tails) error {
	if loss.Tail { // the batch may have been in flight; a standalone server also continues
		return nil
	}
	me := lr.n.identity.get()
	this := func(s raft.ServerID) bool { return s == mine.id }
	others := func(name string) bool { return name != lr.n.name }
	for id, g := range mine.groups {
		alone := slices.ContainsFunc(g.members, func(c raftlog.Configuration) bool { return c.HasMajority(this) }) && !slices.ContainsFunc(lr.n.clusterMap.Holders(id), others)
		if alone || me.Grown && !me.Started {
			return fmt.Errorf("%s, and no other node has %s; restore the data directory from a backup, or run `strandline cluster recover --data %s` to continue without the lost data",
				loss.Why, wire.GroupName(id), lr.n.opts.Dir)
		}
	}
	return nil
}

// readTails builds this node's report from the WAL. Its groups must not be running.
func (st *storage) readTails() (*tails, error) {
	log, me := st.replicas.Log(), st.identity.get()
	t := &tails{id: wire.ServerID(me.Name, me.Incarnation), recovering: true, groups: map[uint64]tail{}}
	of := map[wal.StreamID]*raftlog.History{}
	for id := range st.allGroups() {
		of[wal.StreamID(id)] = &raftlog.History{}
	}
	if err := log.Replay(func(wal.StreamID) uint64 { return 0 }, func(e *wal.Entry) error {
		of[e.Stream].Note(&raft.Log{Index: e.Index, Term: e.Term, Type: raft.LogType(e.Type), Data: e.Data})
		return nil
	}); err != nil {
		return nil, err
	}
	for _, m := range st.machines() {
		g, err := tailOf(log, m.id, m.machine, of[wal.StreamID(m.id)].Configurations(), 0)
		if err != nil {
			return nil, err
		}
		t.groups[m.id] = g
	}
	return t, nil
}

// tailOf reads the end of one group's log. The members come from the last flush and from logged,
// whose configurations are known to be committed up to index commit.
func tailOf(log *wal.Log, id uint64, m machine, logged []raftlog.Configuration, commit uint64) (t tail, err error) {
	stream := wal.StreamID(id)
	if b, ok := log.Value(stream, raftlog.KeyCurrentTerm); ok && len(b) == 8 {
		t.term = binary.LittleEndian.Uint64(b)
	}
	at, ok := m.mark()
	if ok {
		t.end = raftlog.Position{Term: at.Term, Index: at.Applied}
	}
	t.members = raftlog.NewestConfigurations(&at, logged, commit)
	if last := log.Last(stream); last > max(log.Base(stream), t.end.Index) {
		e, err := log.Get(stream, last)
		if err != nil {
			return t, err
		}
		t.end = raftlog.Position{Term: e.Term, Index: last}
	}
	return t, nil
}

// answerTails returns this node's report to a recovering node. If this node has recovered itself,
// it reports its floors. A leader first waits for its unsynced entries, because the recovering node
// may have acknowledged and lost them, and they count as soon as they are synced.
func (lr *logRecovery) answerTails() ([]byte, error) {
	t := lr.tails.Load()
	if t == nil {
		if !lr.n.started.Load() || lr.n.starts.old.Load() {
			return nil, rpc.ErrDown
		}
		t = &tails{id: lr.n.raftID, groups: map[uint64]tail{}}
		for _, g := range lr.n.groups.running() {
			if err := g.store.WaitSynced(math.MaxUint64); err != nil {
				return nil, err
			}
			x, err := tailOf(lr.n.replicas.Log(), g.id, g.machine, g.store.History.Configurations(), g.raft.CommitIndex())
			if err != nil {
				return nil, err
			}
			if floor := g.floor.Load(); floor != nil && x.end.Before(*floor) {
				x.end, t.recovering = *floor, true // its view of the membership may still be outdated
			}
			t.groups[g.id] = x
		}
	}
	b := wire.PutBool(wire.PutBytes(nil, t.id), t.recovering)
	for id, g := range t.groups {
		b = wire.PutUvarints(b, id, g.term, g.end.Term, g.end.Index, uint64(len(g.members)))
		for _, c := range g.members {
			b = wire.PutBytes(wire.PutUvarints(b, c.Index), c.Data)
		}
	}
	return b, nil
}

func parseTails(b []byte) (*tails, error) {
	d := wire.Decode(b)
	t := &tails{id: raft.ServerID(d.Bytes()), recovering: d.Bool(), groups: map[uint64]tail{}}
	for len(d.B) > 0 {
		id := d.Uvarint()
		g := tail{term: d.Uvarint(), end: raftlog.Position{Term: d.Uvarint(), Index: d.Uvarint()}}
		for n := d.Uvarint(); n > 0; n-- {
			c := raftlog.Configuration{Index: d.Uvarint(), Data: d.Bytes()}
			if d.Bad || !configures(c.Data) {
				return nil, rpc.ErrMessage
			}
			g.members = append(g.members, c)
		}
		t.groups[id] = g
	}
	return t, d.End()
}
