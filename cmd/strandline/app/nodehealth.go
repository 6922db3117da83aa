package app

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster"
)

// reportConditions adds the problems of the services to this node's health record.
func (s *services) reportConditions() {
	if s.store.cluster == nil {
		return
	}
	s.store.cluster.ReportConditions(func() cluster.Conditions {
		return cluster.Conditions{Alertmanager: s.rules.sender.Problem(), Discovery: s.collector.DiscoveryProblem(), Discovering: s.collector.Starting()}
	})
}

// healthNotifications adds a notification for each problem of each member, and for a shard that full disks have made
// read-only. node is nil in standalone mode.
func healthNotifications(node *cluster.Node, add notifyFunc) {
	if node == nil {
		return
	}
	records := node.Health()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		for _, p := range records[name].Problems {
			add(fmt.Sprintf("Unhealthy node: %s %s.", name, p.Detail), p.Since)
		}
	}
	if err := node.CheckDiskQuorums(); err != nil {
		add(fmt.Sprintf("Samples are being rejected: %v.", err), time.Now())
	}
}
