package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
)

// snapshot is the state from which the next step is decided.
type snapshot struct {
	name      string          // of the StatefulSet
	missing   bool            // the StatefulSet does not exist, so it has no pods
	pods      []pod           // by ordinal, one for each replica of the StatefulSet
	departing []string        // pods that still exist after a scale-down
	removing  []string        // drained nodes whose removal this run has requested, and whose volumes remain
	status    *cluster.Status // nil if statusErr is set
	statusErr error
}

type pod struct {
	name      string
	outdated  bool // it exists, is not terminating, and has an old revision
	ready     bool
	available bool // it has been ready for minReadySeconds
	mayReturn bool // it is not ready, but was within returnTimeout
}

type action string

const (
	done            action = "done"
	wait            action = "waiting"
	waitForResponse action = "waiting for a response"
	fail            action = "failed"
	replace         action = "replacing a pod that is down"
	evict           action = "restarting a pod"
	drain           action = "draining a node"
	add             action = "returning a drained node to service"
	remove          action = "removing a drained node"
	discard         action = "deleting the volume of a removed node"
)

// step is an action and the node that it applies to, or the reason for wait and fail.
type step struct {
	action action
	detail string
}

func waitFor(format string, args ...any) step { return step{wait, fmt.Sprintf(format, args...)} }

func (s *snapshot) waitForPlan() step {
	return waitFor("the plan %q is %s", s.status.Plan.Why, s.status.Plan.State)
}

// planDrain returns the next step towards a cluster in which only the first pods have data and votes.
func planDrain(s *snapshot, replicas int) step {
	switch {
	case len(s.pods) <= replicas:
		return step{action: done}
	case s.status == nil:
		return s.waitForStatus()
	case s.status.Plan.Open():
		return s.waitForPlan()
	}
	if err := s.checkLeaders(); err != nil { // the status may be outdated
		return waitFor("%v", err)
	}
	for _, n := range slices.Backward(s.status.Nodes) {
		switch {
		case s.ordinal(n.Name) < replicas:
		case n.State != placement.StateDraining || n.Replicas > 0:
			return step{drain, n.Name}
		case s.votes(n.Name):
			return waitFor("node %s is still a voter", n.Name)
		}
	}
	return step{action: done}
}

// planRollout returns the next step towards a cluster whose nodes are exactly the pods, at the current revision.
func planRollout(s *snapshot) step {
	if s.missing {
		return step{fail, fmt.Sprintf("StatefulSet %s does not exist; check its name and --namespace", s.name)}
	}
	// If the new revision may be broken, a pod that has merely crashed must be able to return with its old one.
	suspect := slices.ContainsFunc(s.pods, func(p pod) bool { return !p.outdated && !p.ready })
	for _, p := range s.pods {
		if p.outdated && s.isDown(p) && !(suspect && p.mayReturn) {
			return step{replace, p.name}
		}
	}
	if s.status == nil {
		return s.waitForStatus()
	}
	for _, n := range slices.Backward(s.status.Nodes) {
		switch i := s.ordinal(n.Name); {
		case i < len(s.pods):
		case n.Replicas > 0:
			return step{fail, fmt.Sprintf("the StatefulSet was scaled down, but node %s was not drained; "+
				"set replicas to %d again, and drain the node before you scale down", n.Name, i+1)}
		case s.status.Plan.Open():
			return s.waitForPlan()
		case slices.Contains(s.departing, n.Name):
			return waitFor("pod %s is terminating", n.Name)
		case n.State != placement.StateDraining: // it joined just before the scale-down
			return step{drain, n.Name}
		default:
			return step{remove, n.Name}
		}
	}
	// The status alone can be outdated. The removal proves that a volume is not needed, because a quorum rejects it
	// if the node stores a shard.
	for _, node := range s.removing {
		if s.ordinal(node) >= len(s.pods) && !slices.Contains(s.departing, node) {
			return step{discard, node}
		}
	}
	if p, ok := s.nextOutdated(); ok {
		if err := s.checkMayStop(p.name); err != nil {
			return waitFor("cannot restart pod %s yet: %v", p.name, err)
		}
		return step{evict, p.name}
	}
	if err := cmp.Or(s.checkAvailable(""), s.checkLeaders()); err != nil { // a pod without a quorum stays ready
		return waitFor("%v", err)
	}
	for _, n := range s.status.Nodes {
		switch {
		case n.State != placement.StateDraining || s.ordinal(n.Name) < 0:
		case s.status.Plan.Open():
			return s.waitForPlan()
		default: // a scale-down was abandoned
			return step{add, n.Name}
		}
	}
	return step{action: done}
}

// nextOutdated returns an outdated pod that is not ready, or else the last outdated one. It skips pods that the
// health of other nodes keeps from restarting, because the new revision may repair those nodes.
func (s *snapshot) nextOutdated() (pod, bool) {
	outdated := slices.DeleteFunc(slices.Clone(s.pods), func(p pod) bool { return !p.outdated })
	if len(outdated) == 0 {
		return pod{}, false
	}
	for _, p := range outdated {
		if !p.ready {
			return p, true
		}
	}
	for _, p := range slices.Backward(outdated) {
		if s.checkHealth(p.name) == nil {
			return p, true
		}
	}
	return outdated[len(outdated)-1], true
}

// isDown reports whether stopping a pod makes no replica unavailable. Readiness is not enough to decide that,
// because a node that is not ready can be needed for a quorum. Neither is the status, because it can come from a
// partitioned node, which shows in that it cannot reach a pod that is ready.
func (s *snapshot) isDown(p pod) bool {
	if p.ready {
		return false
	}
	if s.status == nil {
		return !slices.ContainsFunc(s.pods, func(p pod) bool { return p.ready })
	}
	return !s.reachable(p.name) && !slices.ContainsFunc(s.pods, func(p pod) bool { return p.ready && !s.reachable(p.name) })
}

func (s *snapshot) reachable(node string) bool {
	return slices.ContainsFunc(s.status.Nodes, func(n cluster.NodeStatus) bool { return n.Name == node && n.Answers })
}

func (s *snapshot) checkLeaders() error {
	for i := range s.status.Groups {
		if g := &s.status.Groups[i]; g.Leader == "" {
			return fmt.Errorf("%s has no leader", g.Group)
		}
	}
	return nil
}

// checkAvailable returns an error if a pod other than the given one is not available.
func (s *snapshot) checkAvailable(except string) error {
	for _, p := range s.pods {
		if p.name != except && !p.available {
			return fmt.Errorf("pod %s is not available", p.name)
		}
	}
	return nil
}

// checkHealth returns an error if another node is too unhealthy to stand in for the given one.
func (s *snapshot) checkHealth(node string) error {
	var own cluster.Health
	for i := range s.status.Nodes {
		if n := &s.status.Nodes[i]; n.Name == node && n.Health != nil {
			own = *n.Health
		}
	}
	for i := range s.status.Nodes {
		n := &s.status.Nodes[i]
		if n.Health == nil {
			continue
		}
		if problem, blocks := n.Health.BlocksRestartOf(own); blocks {
			return fmt.Errorf("node %s %s", n.Name, problem.Detail)
		}
	}
	return nil
}

// checkMayStop returns an error unless the node would be the only missing replica of each of its groups, and the
// other nodes can take over its work.
func (s *snapshot) checkMayStop(node string) error {
	if err := cmp.Or(s.checkHealth(node), s.checkAvailable(node), s.checkLeaders()); err != nil {
		return err
	}
	for i := range s.status.Groups {
		g := &s.status.Groups[i]
		others := 0
		for _, m := range g.Members {
			if !m.Voter || m.Address == node {
				continue
			}
			if others++; !m.Answers {
				return fmt.Errorf("the replica of %s on node %s is unavailable", g.Group, m.Address)
			}
		}
		if others < 2 && votesIn(g, node) {
			return fmt.Errorf("%s has fewer than three voters", g.Group)
		}
	}
	return nil
}

func (s *snapshot) votes(node string) bool {
	return slices.ContainsFunc(s.status.Groups, func(g cluster.GroupStatus) bool { return votesIn(&g, node) })
}

func votesIn(g *cluster.GroupStatus, node string) bool {
	return slices.ContainsFunc(g.Members, func(m cluster.Member) bool { return m.Voter && m.Address == node })
}

// ordinal returns the ordinal of a node's pod, or -1 if the node does not belong to the StatefulSet.
func (s *snapshot) ordinal(node string) int {
	suffix, ok := strings.CutPrefix(node, s.name+"-")
	if i, err := strconv.Atoi(suffix); ok && err == nil {
		return i
	}
	return -1
}

func (s *snapshot) waitForStatus() step {
	next := waitFor("the cluster status is unavailable: %v", s.statusErr)
	if isTimeout(s.statusErr) {
		next.action = waitForResponse
	}
	return next
}
