package shard

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// runJob runs fn as a job of this shard.
func (o *Options) runJob(ctx context.Context, kind budget.JobKind, fn func(context.Context) error) error {
	return o.Jobs.Run(ctx, kind, o.ID, fn)
}

// isPostponed reports whether runJob would return budget.ErrPostponed.
func (o *Options) isPostponed(kind budget.JobKind) bool {
	return o.Jobs != nil && o.Jobs.Postponed(kind, o.ID)
}

// skipPostponed returns nil for a postponed job, so that maintenance continues with other work.
func skipPostponed(err error) error {
	if errors.Is(err, budget.ErrPostponed) {
		return nil
	}
	return err
}

// rewriteKind returns the kind of the job that merges a group of blocks.
func (m *Manifest) rewriteKind(group []BlockRef) budget.JobKind {
	switch {
	case slices.ContainsFunc(group, func(b BlockRef) bool { return b.awaitsDownsampling(m.Dedups) }):
		return budget.JobDownsampling
	case slices.ContainsFunc(group, func(b BlockRef) bool { return b.awaitsDedup(m.Dedups, m.Deletes) }):
		return budget.JobDeduplication
	}
	return budget.JobCompaction
}
