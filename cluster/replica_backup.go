package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"strings"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// SyncAll returns once the replicas here hold everything that was acknowledged anywhere
// before the call. It fails with model.ErrUnavailable if a group has no leader or no majority.
func (n *Node) SyncAll(ctx context.Context) error {
	if n.groups.meta() == nil {
		return fmt.Errorf("%w: this node has not started yet", model.ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	return n.readIndex.catchUp(ctx, Linearizable, n.shards.readableGroups())
}

// CopyElsewhere calls copy with what another node that holds a shard offers of it: all that
// was acknowledged before the call. If that fails, it asks the next. The error is
// model.ErrUnavailable if there is none, and otherwise that of the last.
func (n *Node) CopyElsewhere(ctx context.Context, shard int, copy func(data []byte, fetch shard.Fetch) error) error {
	err := fmt.Errorf("%w: no node with a replica of shard %d can be reached", model.ErrUnavailable, shard)
	for _, name := range n.clusterMap.Holders(uint64(shard)) {
		if name == n.name {
			continue
		}
		if err = n.copyFrom(ctx, name, uint64(shard), copy); err == nil || ctx.Err() != nil || errors.Is(err, model.ErrReadOnly) {
			return err
		}
		n.opts.Logger.Info("cluster: failed to copy a shard", "shard", shard, "from", name, "err", err)
	}
	return err
}

func (n *Node) copyFrom(ctx context.Context, name string, shard uint64, copy func(data []byte, fetch shard.Fetch) error) error {
	l, id := n.peers.Bulk(name), rand.Uint64()|1
	b, err := l.Call(ctx, rpc.KindCut, shard, wire.PutUvarints(nil, id))
	if b, err = reads.AwaitWork(ctx, l, id, b, err); err != nil {
		return err
	}
	d := wire.Decode(b)
	offer := d.Uvarint()
	d.Uvarint() // the entry that it has come to; the offer says it too
	if d.Bad {
		return rpc.ErrMessage
	}
	defer l.Start(rpc.KindRelease, shard, wire.PutUvarints(nil, offer), func([]byte, error) {})
	return copy(d.B, n.fetches.blocksOf(shard, name))
}

// answerCut brings the replica here to where its leader is, makes that durable and offers it.
func (n *Node) answerCut(ctx context.Context, from *rpc.Wire, groupID uint64, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	id := d.Uvarint()
	if err := d.End(); err != nil || id == 0 || groupID >= placement.MaxShards {
		return nil, rpc.ErrMessage
	}
	return n.reads.StartWork(ctx, from, id, func(ctx context.Context) ([]byte, error) {
		g := n.groups.get(groupID)
		if g == nil || !n.shards.Holds(int(groupID)) {
			return nil, wire.ErrNoReplica
		}
		cctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
		defer cancel()
		if err := n.readIndex.catchUp(cctx, Linearizable, []*group{g}); err != nil {
			return nil, err
		}
		least := n.replicas.Shard(int(groupID)).Applied()
		if err := g.flush(ctx); err != nil {
			return nil, err
		}
		b, err := n.offers.lend(groupID, least, engine.LocalShard.Offer)
		if err == nil && !n.shards.Holds(int(groupID)) { // it may have been wiped meanwhile
			err = wire.ErrNoReplica
		}
		return b, err
	})
}

// Holds fails with ErrRefused if the replica of a shard here is none that answers reads.
func (n *Node) Holds(shard int) error {
	if n.shards.Holds(shard) {
		return nil
	}
	return fmt.Errorf("%w: node %s does not store shard %d; its replicas are on %s",
		ErrRefused, n.name, shard, strings.Join(n.clusterMap.Current().Shards[shard].Replicas, ", "))
}

// OwnsFolder tells whether a data folder is that of a cluster's node.
func OwnsFolder(fsys vfs.FS, dir string) (bool, error) {
	_, err := fsys.Stat(path.Join(dir, identityName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
