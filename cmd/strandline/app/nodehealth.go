package app

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/server/api"
)

// reportConditions adds the problems of the services to this node's health record.
func (s *services) reportConditions() {
	if s.store.cluster == nil {
		return
	}
	s.store.cluster.ReportConditions(s.conditions)
}

// conditions returns the problems of this node's services. Discovery counts only until every provider has synchronized
// or failed. A failure is a problem of the job, which must neither keep the node unready nor stop a rollout.
func (s *services) conditions() cluster.Conditions {
	c := cluster.Conditions{Alertmanager: s.rules.sender.Problem(), Discovering: s.collector.Starting()}
	if c.Discovering {
		c.Discovery = s.collector.DiscoveryProblem()
	}
	if n := s.assignment.Work(assign.Targets).Unreachable(); n > 0 {
		c.Targets = english.Plural(n, "target", "") + "; its server log has the addresses"
	}
	return c
}

// deliveryNotifications reports that this node reaches no Alertmanager. Its health record omits that if no node does.
func deliveryNotifications(problem string) []api.Notification {
	if problem == "" {
		return nil
	}
	return []api.Notification{{Text: fmt.Sprintf("This server cannot deliver alerts: %s.", problem), Date: time.Now().UTC(), Active: true}}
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
