package app

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
)

// conditions returns the problems of this node's features, for its health record. Discovery counts only until every provider has
// synchronized or failed. A failure is a problem of the job, which must neither keep the node unready nor stop a rollout.
func (f *clusterFeature) conditions(core *wiring.Core) cluster.Conditions {
	collector := f.collector.service
	c := cluster.Conditions{Alertmanager: core.Rules.Sender.Problem(), Discovering: collector.Starting()}
	if c.Discovering {
		c.Discovery = collector.DiscoveryProblem()
	}
	if n := f.node.assignment.Work(assign.Targets).Unreachable(); n > 0 {
		c.Targets = english.Plural(n, "target", "") + "; its server log has the addresses"
	}
	return c
}

// healthProblems reports each problem of each member, and a shard that full disks have made read-only.
func healthProblems(node *cluster.Node) (list []condition.Problem) {
	records := node.Health()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		for _, p := range records[name].Problems {
			text := fmt.Sprintf("Unhealthy node: %s %s.", name, p.Detail)
			list = append(list, healthCondition(string(p.Cause)).Problem(text, p.Since))
		}
	}
	if err := node.CheckDiskQuorums(); err != nil {
		list = append(list, condition.ReadOnly.WithRemedy(fmt.Sprintf("Samples are being rejected: %v.", err), time.Now()))
	}
	return list
}

// healthCondition returns the condition for a value of the cause label of strandline_cluster_node_unhealthy.
func healthCondition(cause string) *condition.Condition {
	switch cause {
	case "down":
		return condition.NodeDown
	case "disk":
		return condition.ReadOnly
	case "link":
		return condition.PeerUnreachable
	case "isolated":
		return condition.NoLeader
	case "discovery":
		return condition.DiscoveryFails
	}
	return condition.NodeUnhealthy
}
