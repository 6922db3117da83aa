package app

import (
	"context"
	"log/slog"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// ruleMemoryInterval is how often the memory of the rule groups is reported to the cluster.
	ruleMemoryInterval = 5 * time.Second
	// compareTimeout limits how long a starting node waits for the settings of the others.
	compareTimeout = time.Second
)

// clusterFeature serves the other nodes, takes part in distributing the work, and reports this node's health to them.
// A standalone server does not have it.
type clusterFeature struct {
	wiring.FeatureDefaults
	node      *clusterNode
	collector *collectorFeature
	standby   *standbyFeature
	log       *slog.Logger

	isAnnounced bool // the first Reload has run
}

// Calls implements wiring.Feature.
func (f *clusterFeature) Calls() []httpjson.CallHandler { return f.node.assignment.Calls() }

// Start begins to serve the requests of other nodes, because all other features have started.
func (f *clusterFeature) Start(c *wiring.Core) error {
	f.node.Answer(httpjson.NewCallMux(c.Calls()).Serve)
	return nil
}

// StartTasks implements wiring.Feature.
func (f *clusterFeature) StartTasks(c *wiring.Core) (stop func()) {
	assignment := func(ctx context.Context) { f.node.assignment.Run(ctx, f) }

	reportRuleMemory := func(ctx context.Context) {
		for clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), ruleMemoryInterval)) {
			f.node.Work(topology.RuleGroups).SetMemory(c.Rules.Manager.UnitMemory())
		}
	}

	disconnectIfRemoved := func(ctx context.Context) {
		if f.node.AwaitRemoval(ctx) == nil {
			f.log.Warn("this node was removed from the cluster: disconnecting live clients so that they use another node")
			c.Live.Server.Drain("this node was removed from the cluster")
		}
	}
	return wiring.Background(assignment, reportRuleMemory, disconnectIfRemoved)
}

// Synchronized implements assign.Discovery.
func (f *clusterFeature) Synchronized() bool { return f.collector.service.Synchronized() }

// Starting implements assign.Discovery. It also keeps work away from a node that is waiting for the other side of its standby pair.
func (f *clusterFeature) Starting() bool {
	return f.collector.service.Starting() || f.standby.Waiting()
}

// Reload completes the start of the node, once all features have their first settings.
func (f *clusterFeature) Reload(c *wiring.Core) {
	if f.isAnnounced {
		return
	}
	f.isAnnounced = true

	f.node.ReportConditions(func() cluster.Conditions { return f.conditions(c) })

	// A node with other scopes than the majority should learn that before it serves its routes. Peers that it cannot
	// reach yet are compared at the next check.
	ctx, cancel := context.WithTimeout(context.Background(), compareTimeout)
	defer cancel()
	f.node.RefreshSettings(ctx)
	f.node.accessCompared.Store(true)
}

// Drain transfers this node's leaderships to other nodes. A node whose storage has failed must stop without that delay.
func (f *clusterFeature) Drain() error {
	if !f.node.isLeaving {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), wiring.DrainTimeout)
	defer cancel()
	f.node.Drain(ctx)
	return nil
}
