package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

// waitsFor publishes what startup is waiting for and how to resolve it. An empty string ends the
// wait.
func (n *Node) waitsFor(why string) {
	n.waits.Store(&why)
	if n.opts.OnWait != nil {
		n.opts.OnWait(why)
	}
}

// describe lists the nodes that recovery is waiting for, and what the operator can do.
func (lr *logRecovery) describe(ctx context.Context, missing []string, mine *tails, reports map[raft.ServerID]*tails) string {
	for i, who := range missing {
		missing[i] += lr.whyUnreachable(ctx, who, reports)
	}
	todo := "remove it with `strandline cluster remove NODE --force`, or restart this node with an empty data directory"
	if alone := lacksMajority(mine, reports, lr.n.clusterMap.Holders); len(alone) > 0 {
		todo = fmt.Sprintf("the acknowledged writes of %s cannot be determined: run `strandline cluster recover` with --server against a node that has started, "+
			"or stop all nodes and run it on the data directory with the most recent data", strings.Join(alone, ", "))
	}
	return fmt.Sprintf("waiting for these nodes to report their Raft log positions: %s. Start them with their existing data directories. If one is permanently lost, %s",
		strings.Join(missing, ", "), todo)
}

// whyUnreachable returns, in parentheses, why a member or node does not respond, or "" if the
// reason is unknown.
func (lr *logRecovery) whyUnreachable(ctx context.Context, who string, reports map[raft.ServerID]*tails) string {
	name := wire.NodeName(raft.ServerID(who))
	if !slices.Contains(lr.n.clusterMap.Current().Members(placement.StateMember, placement.StateDraining, placement.StateRemoved), name) {
		return ""
	}
	another := func(id raft.ServerID) bool { return wire.NodeName(id) == name && string(id) != who && name != who }
	there, err := lr.n.hello(ctx, name)
	if err == nil && there.Name == name && another(wire.ServerID(name, there.Incarnation)) || slices.ContainsFunc(slices.Collect(maps.Keys(reports)), another) {
		return fmt.Sprintf(" (%s is running with a different data directory)", name)
	}
	return strings.TrimPrefix(lr.n.peers.Link(name).Awaited(), name)
}

// lacksMajority returns the groups that still need a report, and in which the members that have
// reported a complete log do not form a quorum without this node.
func lacksMajority(mine *tails, reports map[raft.ServerID]*tails, holders func(uint64) []string) (groups []string) {
	for id := range mine.groups {
		one := &tails{id: mine.id, groups: map[uint64]tail{id: mine.groups[id]}}
		if len(missingReports(one, reports, holders)) == 0 {
			continue
		}
		cs := configurationsOf(id, mine, reports)
		sure := func(s raft.ServerID) bool { t := reports[s]; return t != nil && t.has(id) && !t.recovering }
		if len(cs) == 0 || slices.ContainsFunc(cs, func(c raftlog.Configuration) bool { return !c.HasMajority(sure) }) {
			groups = append(groups, wire.GroupName(id))
		}
	}
	slices.Sort(groups)
	return groups
}
