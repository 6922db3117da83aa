package mover

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// checkpoint is the log entry, called a mark, at which a move's destination and the leader are compared.
type checkpoint struct {
	move   string // the plan, the shard and the destination
	leader string // when the mark was committed
	term   uint64
	token  string
	index  uint64 // or unknownIndex
}

// unknownIndex is the index of a mark whose leader runs a version that does not return it.
const unknownIndex = math.MaxUint64

// Verifier checks the new replica of one move. It is not safe for concurrent use.
type Verifier struct {
	Peers Peers
	mark  checkpoint // the latest
}

// Verify compares the hashes of the destination and the leader at the same entry, and advances x if they are equal.
// Hashing can take hours, so a mark stays in use after an election, unless the former leader fails.
func (c *Verifier) Verify(ctx context.Context, m *placement.Map, x *placement.Move, v *wire.GroupView) error {
	move := fmt.Sprintf("%s-%d-%s", m.Plan.ID, x.Shard, x.To)
	if c.mark.move != move || c.mark.index == unknownIndex && c.mark.term != v.Term {
		next := checkpoint{move: move, leader: v.Leader, term: v.Term, token: fmt.Sprintf("%s-%016x", move, rand.Uint64()), index: unknownIndex}
		b, err := c.Peers.Call(ctx, v.Leader, rpc.KindVerify, uint64(x.Shard), wire.PutMark(next.token, v.Leader, x.To))
		if err != nil {
			return err
		}
		if d := wire.Decode(b); len(b) > 0 {
			next.index = d.Uvarint()
			if err := d.End(); err != nil {
				return err
			}
		}
		c.mark = next
	}
	leader := c.mark.leader
	var sums [2]hashAt
	for i, name := range []string{leader, x.To} {
		var err error
		sums[i], err = c.hashOf(ctx, name, uint64(x.Shard))
		if errors.Is(err, wire.ErrBehind) {
			return fmt.Errorf("waiting for the hash from %s: %w", name, err)
		}
		if err != nil {
			if name == leader && leader != v.Leader {
				c.mark = checkpoint{}
			}
			return fmt.Errorf("failed to get the hash from %s: %w", name, err)
		}
	}
	if sums[0] != sums[1] {
		c.mark = checkpoint{}
		return fmt.Errorf("shard %d at entry %d: %s has hash %016x, but %s at entry %d has %016x: the new replica differs from the leader", x.Shard, sums[0].index, leader, sums[0].sum, x.To, sums[1].index, sums[1].sum)
	}
	x.Phase = placement.PhasePromoting
	x.Index = sums[0].index
	x.Hash = fmt.Sprintf("%016x", sums[0].sum)
	return nil
}

// hashOf returns a node's hash at the mark. If the node has passed the mark without one, the next Verify proposes
// a new mark.
func (c *Verifier) hashOf(ctx context.Context, name string, id uint64) (hashAt, error) {
	b, err := c.Peers.Call(ctx, name, rpc.KindHashOf, id, []byte(c.mark.token))
	if err != nil {
		return hashAt{}, err
	}
	d := wire.Decode(b)
	h := hashAt{index: d.Uvarint()}
	if len(d.B) > 0 {
		h.sum = d.Uvarint()
		return h, d.End()
	}
	if h.index >= c.mark.index {
		c.mark = checkpoint{}
	}
	return hashAt{}, errors.Join(d.End(), fmt.Errorf("%w: at entry %d", wire.ErrBehind, h.index))
}

type hashAt struct{ index, sum uint64 }
