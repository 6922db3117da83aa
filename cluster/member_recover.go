package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Survivor is what Recover finds in a folder.
type Survivor struct {
	Node, Cluster string
	Doubt         string // why the end of the WAL may be missing; empty if it is complete
	Damage        []engine.Finding
	Groups        []SurvivingGroup
}

// SurvivingGroup is one group in a folder. What the group committed behind Last is lost;
// what it had not committed up to Last is kept.
type SurvivingGroup struct {
	Group         string
	Held          bool // false: this node has no replica, and all of the group is lost
	Whole         bool // false: the replica has no vote or was being filled, and much may be missing
	Flushed, Last uint64
	Term          uint64 // of Last
	Members       []string
}

// Recover makes a folder the first of a new cluster. It is for a cluster that has lost its majority
// for good, and dir is the folder that one of its nodes has left. The node must not run. o are the
// engine's options.
//
//  1. confirm sees first what there is. If it returns false, nothing is changed.
//  2. What is damaged is mended as far as it can be read.
//  3. Cluster and node get new ids. So neither the old nodes nor this one, as it was, can come into
//     it.
//
// A Recover that broke off is to be run again. Until then the node does not start.
func Recover(ctx context.Context, dir string, o engine.Options, confirm func(*Survivor) bool) error {
	o.EnsureDefaults()
	if _, err := o.FS.Stat(path.Join(dir, identityName)); err != nil {
		return fmt.Errorf("%w: %s is not the data directory of a cluster node: %w", ErrIdentity, dir, err)
	}
	var found *Survivor
	look := o
	look.FS, look.Logger = vfs.NewOverlay(o.FS), slog.New(slog.DiscardHandler) // found reports the result
	corruption, err := recoverWith(ctx, dir, look, func(st *storage) (err error) {
		found, err = st.survivor()
		return err
	})
	if err != nil {
		return err
	}
	found.Damage = corruption
	if !confirm(found) {
		return ErrDeclined
	}
	_, err = recoverWith(ctx, dir, o, (*storage).startNewCluster)
	return err
}

// recoverWith opens the folder for do, after what is damaged was mended.
func recoverWith(ctx context.Context, dir string, o engine.Options, do func(*storage) error) ([]engine.Finding, error) {
	return engine.RecoverReplica(ctx, dir, o, func(r *engine.Replicas) error {
		opts := &Options{Dir: dir, FS: o.FS, Logger: o.Logger, recovering: true}
		opts.EnsureDefaults()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		st, err := openStorage(ctx, opts, r)
		if err != nil {
			return err
		}
		if st.identity.get().Cluster == "" {
			return fmt.Errorf("%w: %s has never been part of a cluster, so there is nothing to recover", ErrIdentity, dir)
		}
		return do(st)
	})
}

// startNewCluster makes this node the only member of a new cluster.
func (st *storage) startNewCluster() error {
	if err := st.renewIdentity(); err != nil {
		return err
	}
	if err := st.applyMeta(); err != nil {
		return err
	}
	var clear model.RecordChange // the map of the old cluster
	for _, r := range st.replicas.Records(placement.Prefix) {
		clear.Changes = append(clear.Changes, model.Change{Key: r.Key, Delete: true})
	}
	if _, err := st.replicas.ChangeRecords(0, []model.RecordChange{clear}); err != nil {
		return err
	}
	if err := st.replicas.SuspendSizeLimit(); err != nil { // this node now leads every shard
		return err
	}
	if err := st.flushAllWith(st.ctx, firstConfiguration(st.identity.get().Members, 0, st.replicas.Len())); err != nil {
		return err
	}
	if err := st.replicas.RecordRecovery(); err != nil {
		return err
	}
	if err := errors.Join(st.replicas.Log().KeepQuarantined(), st.replicas.Log().ClearDoubt()); err != nil {
		return err
	}
	return st.identity.change(func(s *self) { s.Recovering, s.Started = false, true })
}

// survivor describes the contents of the data directory.
func (st *storage) survivor() (*Survivor, error) {
	me := st.identity.get()
	loss, err := st.replicas.Log().Doubt()
	if err != nil {
		return nil, err
	}
	t, err := st.readTails()
	if err != nil {
		return nil, err
	}
	out := &Survivor{Node: me.Name, Cluster: me.Cluster, Doubt: loss.Why}
	for id := range st.allGroups() {
		g := SurvivingGroup{Group: wire.GroupName(id)}
		state, tail := me.Groups[id], t.groups[id]
		g.Held = me.Groups == nil || state == voter || state == learner
		_, lost := me.Lost[id]
		g.Whole = g.Held && state != learner && !lost
		at, _ := st.machine(id).mark()
		g.Flushed, g.Last, g.Term = at.Applied, tail.end.Index, tail.end.Term
		if len(tail.members) > 0 {
			for _, s := range tail.members[len(tail.members)-1].Servers() {
				g.Members = append(g.Members, string(s.ID))
			}
		}
		out.Groups = append(out.Groups, g)
	}
	return out, nil
}

// renewIdentity gives the data directory a new identity, unless an interrupted recovery has done so. Afterwards, it
// cannot rejoin the old cluster.
func (st *storage) renewIdentity() error {
	if st.identity.get().Recovering {
		return nil
	}
	groups := map[uint64]replicaState{}
	for id := range st.allGroups() {
		groups[id] = voter
	}
	return st.identity.change(func(s *self) {
		s.Version, s.Restored = identityVersion, nil
		s.Incarnation = newIncarnation()
		s.Members = map[string]string{s.Name: s.Incarnation}
		s.Cluster, s.Grown, s.Recovering, s.Started = clusterID(s.Members), true, true, false
		s.Alone = false // the remaining nodes of the old cluster must not stop this one
		s.Addresses, s.Floors, s.Lost, s.Fenced, s.Groups = nil, nil, nil, nil, groups
	})
}

// applyMeta applies the metadata entries in the WAL. It is idempotent.
func (st *storage) applyMeta() error {
	m, log := st.machine(wire.MetaGroup), st.replicas.Log()
	at, _ := m.mark()
	for i := max(at.Applied, log.Base(metaStream)) + 1; i <= log.Last(metaStream); i++ {
		e, err := log.Get(metaStream, i)
		if err != nil {
			return err
		}
		if raft.LogType(e.Type) != raft.LogCommand {
			continue
		}
		if _, err := m.apply(i, e.Data); err != nil {
			return err
		}
	}
	return nil
}
