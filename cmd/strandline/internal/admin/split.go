package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
)

// SplitPlan is the response of /api/v1/admin/cluster/split-plan.
type SplitPlan struct {
	Status engine.SplitStatus `json:"status"`
	// Splits lists the remaining steps until there are Status.Doubled shards, in order.
	Splits []ShardSplit `json:"splits"`
	// Starting reports that the last of Status.Shards does not accept writes yet.
	Starting bool `json:"starting,omitempty"`
	// Warnings describes the node failures that would delay a split, and whether it may cause samples to be deleted.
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

// splitPlan describes the split in progress, or otherwise the next one.
func (s *Service) splitPlan(ctx context.Context, _ api.Params) (any, error) {
	status, all, err := s.splitStatus(ctx)
	if err != nil {
		return nil, err
	}
	p := SplitPlan{Status: status, Splits: []ShardSplit{}}
	if all == nil {
		p.Starting = s.DB.ApplyingSplit()
	} else {
		p.Starting = all.Groups[status.Shards-1].Leader == ""
		p.Warnings = splitWarnings(all)
	}
	p.Warnings = append(p.Warnings, sizeLimitWarnings(s.bytesByNode(status, all), s.DB.Retention().Bytes)...)
	for i := range status.Doubled - status.Shards {
		step := ShardSplit{Shard: status.Next + i, NewShard: status.Shards + i}
		if all == nil {
			step.Bytes, step.TierBytes = s.DB.ShardBytes(step.Shard)
		} else {
			g := &all.Groups[step.Shard]
			step.Bytes = g.Bytes
			step.TierBytes = g.TierBytes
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

// bytesByNode returns the size of each node's replicas. all is nil on a standalone server.
func (s *Service) bytesByNode(status engine.SplitStatus, all *cluster.Status) map[string]int64 {
	sizes := map[string]int64{}
	for i := range status.Shards {
		if all == nil {
			local, tiered := s.DB.ShardBytes(i)
			sizes["this server"] += local + tiered
			continue
		}
		g := &all.Groups[i]
		for _, m := range g.Members {
			sizes["node "+m.Address] += g.Bytes + g.TierBytes
		}
	}
	return sizes
}

// splitSizePercent is the share of retention-bytes above which a split may exceed it. Each shard has its own indexes.
const splitSizePercent = 80

// sizeLimitWarnings names the nodes that are near a limit on the size of their blocks. There is no limit unless it is positive.
func sizeLimitWarnings(sizes map[string]int64, limit int64) (warnings []string) {
	if limit <= 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if percent := 100 * float64(sizes[name]) / float64(limit); percent > splitSizePercent {
			warnings = append(warnings, fmt.Sprintf("%s uses about %.0f%% of retention-bytes, and more shards need more space; "+
				"raise the limit before you split, or it may delete the oldest samples", name, percent))
		}
	}
	return warnings
}

// splitStatus returns the progress and, in a cluster, the cluster's status. It reflects every earlier
// start and cancellation on any node. Otherwise, a client could mistake a node that is behind for a canceled split.
func (s *Service) splitStatus(ctx context.Context) (engine.SplitStatus, *cluster.Status, error) {
	if s.Cluster == nil {
		return s.DB.SplitStatus(), nil, nil
	}
	if _, _, err := s.Cluster.Sync(ctx, cluster.Wanted{Level: cluster.Linearizable, Metadata: true}); err != nil {
		return engine.SplitStatus{}, nil, err
	}
	all := s.Cluster.Status(ctx)
	return *all.Split, &all, nil
}

// smallShardCount is the number of shards that one split can always reach, so that a store can outgrow a single shard.
const smallShardCount = 32

// MaxSplitTarget returns the highest number of shards that one split can reach. A split cannot be undone, so this limits the
// effect of a typo.
func MaxSplitTarget(status engine.SplitStatus) int { return max(status.Doubled, smallShardCount) }

// startSplit is idempotent.
func (s *Service) startSplit(ctx context.Context, p api.Params) (any, error) {
	target, err := strconv.Atoi(p.Get("target"))
	if err != nil {
		return nil, api.BadParam("target", fmt.Errorf("%.32q is not a number of shards", p.Get("target")))
	}
	status, _, err := s.splitStatus(ctx)
	if err != nil {
		return nil, err
	}

	if limit := MaxSplitTarget(status); target > limit {
		err = fmt.Errorf("%w: there are %d shards, and one split can increase them to at most %d, not %d", engine.ErrBadSplit, status.Shards, limit, target)
	} else {
		err = s.DB.Split(ctx, target)
	}
	if errors.Is(err, engine.ErrBadSplit) {
		return nil, api.BadData(err)
	}
	return noData{}, err
}

// cancelSplit stops the split after the current shard.
func (s *Service) cancelSplit(ctx context.Context, _ api.Params) (any, error) {
	return noData{}, s.DB.CancelSplit(ctx)
}
