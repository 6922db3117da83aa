package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// ConfirmObject implements engine.Peers. It queries one voter at a time, because each reads the
// whole window. That can require a download, so there is no deadline: the call fails if the voter stops
// responding or its download stalls.
func (n allMembers) ConfirmObject(ctx context.Context, shard int, seal uint64, o shard.ObjectRef) error {
	g := n.groups.get(uint64(shard))
	if g == nil {
		return wire.ErrNoReplica
	}
	voters, request := g.voters(), wire.PutUvarints(wire.PutBytes(nil, o.Key), seal, uint64(o.Size), o.Content)
	agreed := 0
	if slices.ContainsFunc(voters, func(s raft.Server) bool { return s.ID == n.raftID }) {
		agreed++
	}
	var errs []error
	for _, s := range voters {
		if s.ID == n.raftID || agreed > len(voters)/2 {
			continue
		}
		if _, err := n.peers.Call(ctx, string(s.Address), rpc.KindVerifyObject, g.id, request); err != nil {
			errs = append(errs, fmt.Errorf("node %s: %w", s.Address, err))
		} else {
			agreed++
		}
	}
	if agreed <= len(voters)/2 {
		return errors.Join(append([]error{fmt.Errorf("%w: no quorum of replicas has confirmed the uploaded block", model.ErrUnavailable)}, errs...)...)
	}
	return nil
}

func (g *group) answerVerifyObject(ctx context.Context, data []byte) error {
	d := wire.Decode(data)
	o := shard.ObjectRef{Key: string(d.Bytes())}
	seal := d.Uvarint()
	o.Size, o.Content = int64(d.Uvarint()), d.Uvarint()
	if d.End() != nil || g.id == wire.MetaGroup {
		return rpc.ErrMessage
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()
	applied, stop := context.WithTimeout(ctx, g.node.opts.CommitTimeout)
	defer stop()
	if err := g.fsm.wait(applied, seal, 0); err != nil {
		return err
	}
	return g.node.replicas.VerifyObject(ctx, int(g.id), seal, o)
}

// ConfirmLocal implements engine.Peers. Every member of the group must respond, including those
// that are still being copied.
func (n allMembers) ConfirmLocal(ctx context.Context, shard int) error {
	g := n.groups.get(uint64(shard))
	if g == nil {
		return wire.ErrNoReplica
	}
	f := g.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return raftError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	for _, s := range f.Configuration().Servers {
		if _, err := n.peers.Call(ctx, string(s.Address), rpc.KindUsesTier, g.id, nil); err != nil {
			return fmt.Errorf("node %s: %w", s.Address, err)
		}
	}
	return nil
}

func (g *group) answerUsesTier() error {
	if g.id == wire.MetaGroup {
		return rpc.ErrMessage
	}
	return g.node.replicas.UsesTier(int(g.id))
}
