package cluster

import (
	"context"
	"math"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/health"
	"github.com/strandline-db/strandline/cluster/internal/probe"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

type (
	// Health is the health record of a node: its problems, and the measurements from which they are derived.
	Health = health.Record
	// Problem is a reason why a node is unhealthy. It has a Cause, a Detail that completes a sentence
	// whose subject is the node, and the time Since which it has existed.
	Problem = health.Problem
	// Cause is the kind of a Problem, such as "inbound" or "clock".
	Cause = health.Cause
	// Duty is a responsibility that only healthy nodes should have.
	Duty = health.Duty
	// Conditions are the problems that a node detects outside of its storage: why no Alertmanager accepts its
	// alerts, why its service Discovery has not synchronized, and which scrape Targets only other nodes can reach.
	// An empty string means that there is no problem.
	Conditions = health.Conditions
)

// The duties for which Node.Penalty ranks nodes.
const (
	DutyServe  = health.DutyServe  // receiving client traffic from a load balancer
	DutyScrape = health.DutyScrape // scraping targets
	DutyRules  = health.DutyRules  // evaluating rule groups
)

func newHealthMonitor(n *Node) *health.Monitor {
	return health.NewMonitor(health.Options{
		Self:      n.name,
		Members:   func() []string { return n.clusterMap.Holders(wire.MetaGroup) },
		Local:     n.localHealth,
		Fsyncs:    n.fsyncs,
		Probe:     n.probeHealth,
		Heartbeat: n.opts.Heartbeat,
		Now:       n.replicas.Options().Clock.Now,
		Elapsed:   n.opts.passed,
		Logger:    n.opts.Logger,
	})
}

// Health returns the current record of each member, as this node sees it. The caller must not modify the map.
func (n *Node) Health() map[string]Health { return n.health.Records() }

// Penalty ranks a member for a duty. It is 0 if the member is fit, and grows with the severity of its problems.
// A duty should go to the candidates with the lowest penalty, so that it is performed even if none is fit.
func (n *Node) Penalty(node string, d Duty) int { return n.health.Records()[node].Penalty(d) }

// ReportConditions sets the function that adds this node's Conditions to its health record. It is called
// concurrently and often, and must not block.
func (n *Node) ReportConditions(f func() Conditions) {
	n.conditions.Store(&conditionSource{get: f, since: time.Now()})
}

// conditionSource is the argument of ReportConditions, and the time of that call.
type conditionSource struct {
	get   func() Conditions
	since time.Time
}

// Now returns the time of this node's clock, or the cluster's median while the two differ by more than 2 seconds. Unlike
// the health record, it changes immediately when the local clock is set.
func (n *Node) Now() time.Time {
	now, _ := n.health.Time()
	return now
}

// localHealth implements health.Options.Local.
func (n *Node) localHealth() health.Report {
	disk := n.replicas.Disk()
	r := health.Report{Life: n.life, Starting: !n.started.Load() || n.starts.old.Load(), DiskFull: disk.ReadOnly, DiskCritical: disk.Critical}
	if disk.SpareBytes != math.MaxInt64 {
		r.SpareBytes = &disk.SpareBytes
	}
	if conditions := n.conditions.Load(); conditions != nil {
		r.Conditions = conditions.get()
	}
	return r
}

// fsyncs implements health.Options.Fsyncs.
func (n *Node) fsyncs() (count int64, total time.Duration) {
	stats := n.replicas.Log().Stats()
	return stats.Fsyncs, stats.SyncTime
}

// probeHealth implements health.Options.Probe.
func (n *Node) probeHealth(ctx context.Context, node string, own health.Report) (health.Report, time.Time, error) {
	response, err := n.probe(ctx, node, probe.Request{Health: own})
	if err != nil {
		return response.Health, time.Time{}, err
	}
	return response.Health, time.UnixMilli(response.Now), nil
}

// keepsWriting reports whether this node accepts samples although its disk is nearly full.
func (n *Node) keepsWriting() bool { return health.KeepsWriting(n.Health()[n.name]) }
