package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
)

// Splitter splits the shards of a cluster or of a standalone server. It must be safe for concurrent use.
type Splitter interface {
	// Plan describes the split in progress, or otherwise the next one. The result is encoded as JSON.
	Plan(ctx context.Context) (any, error)
	// Start starts to split shards in the background until there are target of them. It is idempotent.
	Start(ctx context.Context, target int) error
	// Cancel stops the split after the current shard.
	Cancel(ctx context.Context) error
}

var errNoSplitter = errors.New("this server does not support splitting shards")

func (a *API) splitPlan(ctx context.Context, _ *form) (*answer, error) {
	if a.opts.Splitter == nil {
		return nil, badData(errNoSplitter)
	}
	v, err := a.opts.Splitter.Plan(ctx)
	if err != nil {
		return nil, err
	}
	return plain(v)
}

func (a *API) split(ctx context.Context, f *form) (*answer, error) {
	if a.opts.Splitter == nil {
		return nil, badData(errNoSplitter)
	}
	target, err := strconv.Atoi(f.get("target"))
	if err != nil {
		return nil, badParam(fmt.Errorf("%.32q is not a number of shards", f.get("target")), "target")
	}
	if err := a.opts.Splitter.Start(ctx, target); err != nil {
		return nil, err
	}
	return plain(struct{}{})
}

func (a *API) cancelSplit(ctx context.Context, _ *form) (*answer, error) {
	if a.opts.Splitter == nil {
		return nil, badData(errNoSplitter)
	}
	if err := a.opts.Splitter.Cancel(ctx); err != nil {
		return nil, err
	}
	return plain(struct{}{})
}
