package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Describe implements engine.Committer.
func (n *Node) Describe(ctx context.Context, mds []model.Metadata) error {
	op, err := json.Marshal(mds)
	if err != nil {
		return err
	}
	_, err = n.commitMeta(ctx, op)
	return err
}

// ChangeRecords implements engine.Committer.
func (n *Node) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	if err := c.Validate(); err != nil { // changes of the cluster map are validated only here
		return err
	}
	op, err := json.Marshal(c)
	if err != nil {
		return err
	}
	a, err := n.commitMeta(ctx, op)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	if err := n.groups.meta().fsm.wait(ctx, a.index, 0); err != nil {
		return err
	}
	if err := engine.Conflict(c, &a.r); err != nil && !(a.retried && n.storage.recordsMatch(c)) {
		return err
	}
	return nil
}

// recordsMatch reports whether the records have the values that a change would give them.
func (st *storage) recordsMatch(c *model.RecordChange) bool {
	want := map[string]model.Change{} // the last change per key
	for _, x := range c.Changes {
		want[x.Key] = x
	}
	for key, x := range want {
		is := slices.ContainsFunc(st.replicas.Records(key), func(r model.Record) bool { return r.Key == key && (x.Delete || bytes.Equal(r.Value, x.Value)) })
		if is == x.Delete {
			return false
		}
	}
	return true
}

// metaOutcome is the result of a proposal to the metadata group.
type metaOutcome struct {
	index   uint64
	r       shard.Result
	retried bool // an earlier attempt may have been applied
}

// commitMeta commits an operation to the metadata group, and retries temporary errors. If an earlier attempt was
// applied without a response, the retry of a record change with guards conflicts with it; see recordsMatch.
func (n *Node) commitMeta(ctx context.Context, op []byte) (metaOutcome, error) {
	ctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, []uint64{wire.MetaGroup})
	defer cancel()
	type response struct {
		metaOutcome
		err error
	}
	number := uint64(0)
	for retried := false; ; retried = true {
		done := make(chan response, 1)
		number = n.numbers.above(number)
		n.forwarder.propose(&proposal{
			group:      wire.MetaGroup,
			stamp:      stamp{life: n.life, number: number},
			op:         op,
			origin:     rpc.OriginOf(ctx),
			superseded: func() bool { return ctx.Err() != nil },
			done:       func(index uint64, r shard.Result, err error) { done <- response{metaOutcome{index, r, retried}, err} },
		})
		select {
		case a := <-done:
			if !errors.Is(a.err, model.ErrUnavailable) && !errors.Is(a.err, model.ErrOverloaded) {
				return a.metaOutcome, a.err
			}
		case <-time.After(peers.AttemptWait):
		case <-ctx.Done():
			return metaOutcome{}, fmt.Errorf("%w: the metadata change was not confirmed in time", model.ErrUnavailable)
		case <-n.ctx.Done():
			return metaOutcome{}, model.ErrClosed
		}
		if peers.Pause(ctx) != nil {
			return metaOutcome{}, fmt.Errorf("%w: the metadata group has no leader", model.ErrUnavailable)
		}
	}
}
