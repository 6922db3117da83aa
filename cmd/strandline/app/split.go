package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
)

// SplitPlan is the response of /api/v1/admin/cluster/split-plan.
type SplitPlan struct {
	Status engine.SplitStatus `json:"status"`
	// Splits lists the remaining steps until there are Status.Doubled shards, in order.
	Splits []ShardSplit `json:"splits"`
	// Starting reports that the last of Status.Shards does not accept writes yet.
	Starting bool `json:"starting,omitempty"`
	// Warnings describes the node failures that would delay a split.
	Warnings []string `json:"warnings,omitempty"`
}

// ShardSplit describes the split of one shard.
type ShardSplit struct {
	Shard    int `json:"shard"`
	NewShard int `json:"newShard"`
	// Nodes have the replicas of both shards. The list is empty on a standalone server.
	Nodes []string `json:"nodes,omitempty"`
	// Bytes is the size of one replica on disk and in memory. It is 0 if no replica is reachable.
	Bytes int64 `json:"bytes"`
	// TierBytes is the additional size in the object-store tier.
	TierBytes int64 `json:"tierBytes"`
}

// splitter implements api.Splitter.
type splitter struct{ *storage }

// Plan implements api.Splitter.
func (s splitter) Plan(ctx context.Context) (any, error) {
	status, all, err := s.status(ctx)
	if err != nil {
		return nil, err
	}
	p := SplitPlan{Status: status, Splits: []ShardSplit{}}
	if all == nil {
		p.Starting = s.db.ApplyingSplit()
	} else {
		p.Starting, p.Warnings = all.Groups[status.Shards-1].Leader == "", splitWarnings(all)
	}
	for i := range status.Doubled - status.Shards {
		step := ShardSplit{Shard: status.Next + i, NewShard: status.Shards + i}
		if all == nil {
			step.Bytes, step.TierBytes = s.db.ShardBytes(step.Shard)
		} else {
			g := &all.Groups[step.Shard]
			step.Bytes, step.TierBytes = g.Bytes, g.TierBytes
			for _, m := range g.Members {
				step.Nodes = append(step.Nodes, m.Address)
			}
			slices.Sort(step.Nodes)
		}
		p.Splits = append(p.Splits, step)
	}
	return p, nil
}

func splitWarnings(s *cluster.Status) (warnings []string) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; !n.Answers {
			warnings = append(warnings, fmt.Sprintf("node %s is unreachable; start it before you split", n.Name))
		} else if n.DiskFull {
			warnings = append(warnings, fmt.Sprintf("node %s is out of disk space; the split waits at its shards until you free some", n.Name))
		}
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.LacksQuorum() {
			warnings = append(warnings, g.Group+" has no quorum, and cannot split until it has one")
		}
	}
	return warnings
}

// status returns the progress and, in a cluster, the cluster's status. It reflects every earlier
// Start and Cancel on any node. Otherwise, a client could mistake a node that is behind for a canceled split.
func (s splitter) status(ctx context.Context) (engine.SplitStatus, *cluster.Status, error) {
	if s.cluster == nil {
		return s.db.SplitStatus(), nil, nil
	}
	if _, _, err := s.cluster.Sync(ctx, cluster.Wanted{Level: cluster.Linearizable, Metadata: true}); err != nil {
		return engine.SplitStatus{}, nil, err
	}
	all := s.cluster.Status(ctx)
	return *all.Split, &all, nil
}

// Start implements api.Splitter. A split cannot be undone, so one request doubles the shards at most once.
func (s splitter) Start(ctx context.Context, target int) error {
	status, _, err := s.status(ctx)
	if err != nil {
		return err
	}
	if target > status.Doubled {
		err = fmt.Errorf("%w: there are %d shards, and one split can increase them to at most %d, not %d", engine.ErrBadSplit, status.Shards, status.Doubled, target)
	} else {
		err = s.db.Split(ctx, target)
	}
	if errors.Is(err, engine.ErrBadSplit) {
		return &query.Error{Kind: query.BadData, Err: err}
	}
	return err
}

// Cancel implements api.Splitter.
func (s splitter) Cancel(ctx context.Context) error { return s.db.CancelSplit(ctx) }

// checkShardsSetting explains why raising the setting has added no shards. A value that is lower than the
// number of shards is normal after a split.
func (s *storage) checkShardsSetting(log *slog.Logger, setting int) {
	if status := s.db.SplitStatus(); setting > status.Target {
		log.Info("the shards setting applies only to a new data directory; run `strandline cluster split` to add shards", "setting", setting, "shards", status.Shards)
	}
}
