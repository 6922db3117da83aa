package cluster

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
)

// storage is the durable state of a node: its identity, WAL and replicas. It works without the network
// and without running groups, so that Recover can use it on the data directory of a stopped node.
type storage struct {
	ctx      context.Context // ends with the node
	opts     *Options
	replicas *engine.Replicas
	identity *identity
	// prepareInstall waits until a shard may install a snapshot from a node, and returns the source of its
	// blocks. It is nil in Recover, which installs none.
	prepareInstall func(ctx context.Context, shard uint64, from string, offer []byte) (shard.Fetch, error)
	metaMarking    sync.Mutex // held while metaMarkName is written
}

// openStorage loads the identity of a data directory, or creates one.
func openStorage(ctx context.Context, o *Options, r *engine.Replicas) (*storage, error) {
	id, err := loadIdentity(o)
	if err != nil {
		return nil, err
	}
	return &storage{ctx: ctx, opts: o, replicas: r, identity: id}, nil
}

// fail stops the node, unless it is already closing.
func (st *storage) fail(err error) {
	if st.ctx.Err() == nil {
		st.replicas.Fail(fmt.Errorf("cluster: %w", err))
	}
}

// allGroups yields the IDs of all groups of the cluster.
func (st *storage) allGroups() iter.Seq[uint64] { return groupsOf(st.replicas.Len()) }

func groupsOf(shards int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for i := range shards {
			if !yield(uint64(i)) {
				return
			}
		}
		yield(wire.MetaGroup)
	}
}

// numbered is a state machine and the ID of its group.
type numbered struct {
	id uint64
	machine
}

// machine returns the state machine of a group.
func (st *storage) machine(id uint64) machine {
	if id == wire.MetaGroup {
		return &metaMachine{storage: st, r: st.replicas}
	}
	return &shardMachine{storage: st, id: id, r: st.replicas.Replica(int(id)), s: st.replicas.Shard(int(id))}
}

// machines returns the state machines of the groups that have a replica on this node.
func (st *storage) machines() []numbered {
	var out []numbered
	me := st.identity.get()
	for id := range st.allGroups() {
		if state := me.Groups[id]; state == voter || state == learner || me.Groups == nil {
			out = append(out, numbered{id, st.machine(id)})
		}
	}
	return out
}
