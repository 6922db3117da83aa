package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// A replica has diverged if it has applied something else than the others up to the same entry.
// That does not happen while nodes keep what they have acknowledged. It can if one forgets it
// unnoticed, as with an older copy of its folder that only nodes which are down could tell.
//
// An entry that was applied is never overwritten. If the leader has another one in its place,
//
//  1. what the leader sends is refused,
//  2. a copy of the replica's state is put in quarantine, as a data folder of its own inside the
//     folder, since it may be the last to hold what was acknowledged, and
//  3. the replica begins with nothing, as one whose files were damaged (repair_lost.go). Raft
//     brings the leader's state. Meanwhile other nodes answer reads of it.

// divergedDir is where, in the data folder, the states of such replicas lie.
const divergedDir = "diverged"

// contradicts reports whether this replica has applied an entry with the same index and another term.
func (g *group) contradicts(theirs raftlog.Position) bool {
	applied := g.fsm.position()
	if theirs.Index == 0 || theirs.Index > applied.Index {
		return false
	}
	ours := raft.Log{Term: applied.Term}
	if theirs.Index < applied.Index && g.cached.GetLog(theirs.Index, &ours) != nil {
		return false // it has been truncated
	}
	return ours.Term != theirs.Term
}

// lastContradiction returns the last entry of a request that contradicts an applied one. Comparing only the last common entry
// is not sufficient: after a node has lost its votes, two leaders can have written the same index in the same term.
func (g *group) lastContradiction(r *raft.AppendEntriesRequest) (_ raftlog.Position, found bool) {
	for _, e := range slices.Backward(r.Entries) {
		if theirs := (raftlog.Position{Term: e.Term, Index: e.Index}); g.contradicts(theirs) {
			return theirs, true
		}
	}
	previous := raftlog.Position{Term: r.PrevLogTerm, Index: r.PrevLogEntry}
	return previous, g.contradicts(previous)
}

// RejectDiverged returns nil if a leader's request agrees with the applied entries, or if Raft will reject it for its term.
func (g *group) RejectDiverged(command any) error {
	var theirs raftlog.Position
	var term uint64
	var diverged bool
	switch r := command.(type) {
	case *raft.AppendEntriesRequest:
		term = r.Term
		theirs, diverged = g.lastContradiction(r)
	case *raft.InstallSnapshotRequest:
		term = r.Term
		theirs = raftlog.Position{Term: r.LastLogTerm, Index: r.LastLogIndex}
		diverged = g.contradicts(theirs)
	}
	if !diverged {
		return nil
	}
	r := g.started.Load()
	if r == nil { // The current term is not known yet. The leader retries.
		return raftlog.ErrDiverged
	}
	if term < r.CurrentTerm() {
		return nil
	}
	g.quarantine(fmt.Sprintf("the leader's entry %d differs from the one that this replica applied", theirs.Index), theirs)
	return raftlog.ErrDiverged
}

// rejectDivergedState returns nil if a leader's state, which is to take the place of that of this
// replica, holds all that was applied here, as far as the term histories tell.
func (g *group) rejectDivergedState(theirs *shard.Mark) error {
	applied := g.fsm.consumed()
	if raftlog.SameTerms(g.store.Terms(applied), theirs.Terms, applied) {
		return nil
	}
	g.quarantine(fmt.Sprintf("the leader's snapshot at entry %d conflicts with entry %d, which this replica applied", theirs.Applied, applied),
		raftlog.Position{Term: theirs.Term, Index: theirs.Applied})
	return raftlog.ErrDiverged
}

// quarantine has a replica that has diverged fetched anew. From then on this node votes for no log
// that ends before floor; zero: the end of its own.
func (g *group) quarantine(why string, floor raftlog.Position) {
	if g.quarantined.Swap(true) {
		return
	}
	n := g.node
	n.metrics.diverged.Inc()
	n.opts.Logger.Error("cluster: a replica has diverged; quarantining and re-replicating it",
		"group", g.name(), "why", why)
	n.wg.Go(func() {
		kept := ""
		for {
			err := n.runner.restartGroup(g.id, func() (err error) {
				if kept == "" {
					if kept, err = n.storage.keepCopy(g); err != nil {
						return err
					}
				}
				return n.storage.emptyReplica(g, floor)
			})
			if err == nil {
				n.notes.note(g.id, note{text: fmt.Sprintf("was quarantined at %s: %s; previous data: %s",
					time.Now().UTC().Format(time.RFC3339), why, kept)})
				return
			}
			if n.ctx.Err() != nil {
				return
			}
			n.opts.Logger.Error("cluster: cannot quarantine a diverged replica yet",
				"group", g.name(), "err", err)
			n.notes.note(g.id, note{text: fmt.Sprintf("cannot be quarantined yet: %v; %s", err, why)})
			select {
			case <-time.After(repairEvery):
			case <-n.ctx.Done():
				return
			}
		}
	})
}

// keepCopy copies the state of a halted replica, and returns the directory. It never overwrites a copy, because a
// replica may diverge again at the same entry.
func (st *storage) keepCopy(g *group) (kept string, err error) {
	name := path.Join(st.opts.Dir, divergedDir, fmt.Sprintf("%s-%d", strings.ReplaceAll(g.name(), " ", "-"), g.fsm.consumed()))
	kept = name
	for i := 2; ; i++ {
		if _, err := st.opts.FS.Stat(kept); errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return "", err
		}
		kept = fmt.Sprintf("%s-%d", name, i)
	}
	if g.id == wire.MetaGroup {
		err = st.replicas.KeepMeta(kept)
	} else {
		err = st.replicas.KeepShard(st.ctx, int(g.id), kept)
	}
	if model.IsDamage(err) || errors.Is(err, shard.ErrDamaged) {
		return "not kept because it was corrupt", nil
	}
	if err != nil {
		return "", err
	}
	return kept, nil
}

// emptyReplica deletes the data of a halted replica. It stores the floor and the loss first, so it can be repeated
// after a crash.
func (st *storage) emptyReplica(g *group, floor raftlog.Position) error {
	if floor == (raftlog.Position{}) {
		t, err := tailOf(st.replicas.Log(), g.id, g.machine, nil, 0)
		if err != nil {
			return err
		}
		floor = t.end
	}
	if err := st.identity.change(func(s *self) {
		s.Floors = furthest(s.Floors, map[uint64]raftlog.Position{g.id: floor})
		if s.Lost = maps.Clone(s.Lost); s.Lost == nil {
			s.Lost = map[uint64]uint64{}
		}
		s.Lost[g.id] = floor.Index
	}); err != nil {
		return err
	}
	var err error
	if g.id == wire.MetaGroup {
		err = st.emptyMeta()
	} else {
		err = st.replicas.Shard(int(g.id)).Wipe(st.ctx)
	}
	return errors.Join(err, st.replicas.Log().Reset(wal.StreamID(g.id), 0))
}

// cutOverruled cuts the end of the log, which a leader's state overrules and nobody has applied.
// Raft has to begin anew: it never looks for the end of its log again.
func (g *group) cutOverruled(from uint64) {
	n := g.node
	n.opts.Logger.Warn("cluster: truncating unapplied Raft log entries that conflict with the leader's snapshot",
		"group", g.name(), "from", from)
	n.wg.Go(func() {
		err := n.runner.restartGroup(g.id, func() error {
			last, err := g.store.LastIndex()
			if err == nil && last >= from {
				err = g.store.DeleteRange(from, last)
			}
			return err
		})
		if err != nil && n.ctx.Err() == nil {
			n.fail(err)
		}
	})
}

// flushApplied makes durable what a halted replica has applied, so that the next one begins
// behind it.
func (g *group) flushApplied() error {
	applied := g.fsm.position()
	if at, _ := g.machine.mark(); applied.Index <= at.Applied {
		return nil
	}
	at, err := g.markAt(applied)
	if err != nil {
		return err
	}
	c := g.machine.freeze()
	defer c.release()
	return c.persist(at)
}

// markAt returns the mark for a flush at the entry that the state machine has applied last, or is applying.
func (g *group) markAt(p raftlog.Position) (shard.Mark, error) {
	at, _ := g.machine.mark()
	at.Applied, at.Term, at.Terms = p.Index, p.Term, g.store.Terms(p.Index)
	if c := g.fsm.members(); c.Index > at.ConfigurationIndex {
		at.Configuration, at.ConfigurationIndex = c.Data, c.Index
	}
	if len(at.Configuration) == 0 {
		return at, fmt.Errorf("%w: %s has applied entry %d but has no membership configuration", ErrIdentity, g.name(), at.Applied)
	}
	return at, nil
}

// furthest joins floors.
func furthest(a, b map[uint64]raftlog.Position) map[uint64]raftlog.Position {
	out := maps.Clone(b)
	for id, p := range a {
		if q, ok := out[id]; !ok || q.Before(p) {
			out[id] = p
		}
	}
	return out
}
