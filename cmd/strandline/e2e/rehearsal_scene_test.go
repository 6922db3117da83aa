package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// scene is a period with faults. The faults choose their nodes from it, and record in it what the cluster must do.
type scene struct {
	*rehearsal
	rng     *rand.Rand
	roles   clusterRoles
	victims []*rehearsalNode
	// lostZone is the zone in which replicas are unavailable. Further replicas can fail only there.
	lostZone string

	serving     []*rehearsalNode // must accept writes and return them; empty if the store is unavailable
	expected    []builtInAlert   // must reach Alertmanager before the faults are healed
	minDuration time.Duration
	rollout     bool // all nodes are restarted after the faults are healed
}

// clusterRoles describes the cluster before a scene.
type clusterRoles struct {
	status       cluster.Status
	leader       *rehearsalNode   // of the metadata group
	shardLeaders []*rehearsalNode // one per shard
	workers      []*rehearsalNode // scrape targets and own groups with firing alerts
}

const (
	metadataGroup = "metadata"
	// minWorkers is the maximum number of victims in a scene.
	minWorkers = 3
)

// awaitRoles waits until enough nodes have work that a fault can disturb.
func (r *rehearsal) awaitRoles() (roles clusterRoles) {
	r.await("the distribution of targets and rule groups", func() (err error) {
		roles, err = r.readRoles()
		if err == nil && (roles.leader == nil || len(roles.workers) < minWorkers) {
			return fmt.Errorf("the metadata leader is %v, and the nodes with both are %v", roles.leader, roles.workers)
		}
		return err
	})
	return roles
}

func (r *rehearsal) readRoles() (roles clusterRoles, err error) {
	if err := getJSON(r.t.Context(), r.ingress.url(operator)+"/api/v1/cluster/status", &roles.status); err != nil {
		return roles, err
	}
	for _, n := range r.nodes {
		for _, g := range roles.status.Groups {
			leads := slices.ContainsFunc(g.Members, func(m cluster.Member) bool { return m.ID == g.Leader && m.Address == n.name })
			if leads && g.Group == metadataGroup {
				roles.leader = n
			} else if leads {
				roles.shardLeaders = append(roles.shardLeaders, n)
			}
		}
		metrics, err := get(r.t.Context(), n.base+"/metrics")
		if err != nil {
			return roles, err
		}
		var evaluates, scrapes bool
		for line := range strings.Lines(metrics) {
			if strings.HasPrefix(line, "strandline_rule_group_last_duration_seconds{") && strings.Contains(line, conditionGroupPrefix) {
				evaluates = true
			}
			if line == "strandline_scrape_active 1\n" {
				scrapes = true
			}
		}
		if evaluates && scrapes {
			roles.workers = append(roles.workers, n)
		}
	}
	return roles, nil
}

// pick chooses a victim among the candidates that are not victims yet.
func (s *scene) pick(candidates ...*rehearsalNode) *rehearsalNode {
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(n *rehearsalNode) bool { return slices.Contains(s.victims, n) })
	require.NotEmpty(s.t, candidates, "no node is left for this fault")
	victim := candidates[s.rng.IntN(len(candidates))]
	s.victims = append(s.victims, victim)
	s.logf("the victim is %v; the metadata leader is %v, and the workers are %v", victim, s.roles.leader, s.roles.workers)
	return victim
}

// anyWorker returns the nodes that have targets and firing alerts, and are not victims yet. Half of the time, it
// returns only the metadata leader, if that is one of them.
func (s *scene) anyWorker() []*rehearsalNode {
	workers := slices.DeleteFunc(slices.Clone(s.roles.workers), func(n *rehearsalNode) bool { return slices.Contains(s.victims, n) })
	if s.rng.IntN(2) == 0 && slices.Contains(workers, s.roles.leader) {
		return []*rehearsalNode{s.roles.leader}
	}
	return workers
}

func (s *scene) pickWorker() *rehearsalNode { return s.pick(s.anyWorker()...) }

// pickReplica chooses a victim whose replicas will be unavailable, from the first list that has a suitable one.
// Every shard keeps its quorum, because all such victims of a scene are in one zone, which must have two nodes.
func (s *scene) pickReplica(preferred ...[]*rehearsalNode) *rehearsalNode {
	unsuitable := func(n *rehearsalNode) bool {
		if s.lostZone != "" {
			return n.zone != s.lostZone || slices.Contains(s.victims, n)
		}
		return strings.Count(rehearsalZones, n.zone) < 2
	}
	var candidates []*rehearsalNode
	for _, nodes := range append(preferred, s.roles.workers, s.nodes) {
		if len(candidates) == 0 {
			candidates = slices.DeleteFunc(slices.Clone(nodes), unsuitable)
		}
	}
	victim := s.pick(candidates...)
	s.lostZone = victim.zone
	s.excuse(victim)
	return victim
}

// excuse exempts a node from serving clients.
func (s *scene) excuse(n *rehearsalNode) {
	s.serving = slices.DeleteFunc(s.serving, func(other *rehearsalNode) bool { return other == n })
}

// expectUnhealthy requires a built-in alert with the cause that names one of the nodes.
func (s *scene) expectUnhealthy(cause string, nodes ...*rehearsalNode) {
	want := builtInAlert{name: "StrandlineNodeUnhealthy", cause: cause}
	for _, n := range nodes {
		want.members = append(want.members, n.name)
	}
	s.expected = append(s.expected, want)
}
