package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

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
	failed   int // the number of victims in that zone

	serving     []*rehearsalNode // must accept writes and return them; empty if the store is unavailable
	expected    []builtInAlert   // must reach Alertmanager before the faults are healed
	idle        []*rehearsalNode // must give up their rule groups
	busy        []*rehearsalNode // must keep scraping
	minDuration time.Duration
	rollout     bool // all nodes are restarted after the faults are healed
}

// clusterRoles describes the cluster before a scene.
type clusterRoles struct {
	status       cluster.Status
	leader       *rehearsalNode   // of the metadata group
	shardLeaders []*rehearsalNode // one per shard
	workers      []*rehearsalNode // see awaitWorkers
}

const metadataGroup = "metadata"

func (r *rehearsal) awaitRoles() (roles clusterRoles) {
	workers := r.awaitWorkers(r.nodes)
	r.await("a metadata leader", func() error {
		roles = clusterRoles{workers: workers}
		if err := getJSON(r.t.Context(), r.ingress.url(operator)+"/api/v1/cluster/status", &roles.status); err != nil {
			return err
		}
		for _, g := range roles.status.Groups {
			for _, n := range r.nodes {
				leads := slices.ContainsFunc(g.Members, func(m cluster.Member) bool { return m.ID == g.Leader && m.Address == n.name })
				if leads && g.Group == metadataGroup {
					roles.leader = n
				} else if leads {
					roles.shardLeaders = append(roles.shardLeaders, n)
				}
			}
		}
		if roles.leader == nil {
			return errors.New("there is none")
		}
		return nil
	})
	r.logf("the metadata leader is %v, and the workers are %v", roles.leader, roles.workers)
	return roles
}

// awaitWorkers returns those of the nodes that scrape targets and own groups with firing alerts, once there is one.
func (r *rehearsal) awaitWorkers(nodes []*rehearsalNode) (workers []*rehearsalNode) {
	r.await(fmt.Sprint("targets and rule groups on one of ", nodes), func() error {
		workers = nil
		for _, n := range nodes {
			metrics, err := get(r.t.Context(), n.base+"/metrics")
			if err != nil {
				return err
			}
			alerts := slices.ContainsFunc(assignedGroups(metrics), func(g string) bool { return strings.Contains(g, conditionGroupPrefix) })
			if alerts && hasTargets(metrics) {
				workers = append(workers, n)
			}
		}
		if len(workers) == 0 {
			return errors.New("no node has both")
		}
		return nil
	})
	return workers
}

// awaitNoGroups waits until a node has no rule groups. The arrival of their alerts does not prove that, because
// ordinary rebalancing can move the groups with alerts away, and others to the node.
func (r *rehearsal) awaitNoGroups(n *rehearsalNode) {
	r.await(fmt.Sprint("the rule groups to leave ", n), func() error {
		metrics, err := get(r.t.Context(), n.base+"/metrics")
		if groups := assignedGroups(metrics); len(groups) > 0 {
			return fmt.Errorf("it has %q", groups)
		}
		return err
	})
}

// awaitTargets waits until a node scrapes targets.
func (r *rehearsal) awaitTargets(n *rehearsalNode) {
	r.await(fmt.Sprint("targets on ", n), func() error {
		metrics, err := get(r.t.Context(), n.base+"/metrics")
		if err == nil && !hasTargets(metrics) {
			return errors.New("it has none")
		}
		return err
	})
}

// awaitScrapers returns those of the nodes that scrape targets, once there is one.
func (r *rehearsal) awaitScrapers(nodes []*rehearsalNode) (scrapers []*rehearsalNode) {
	r.await(fmt.Sprint("targets on one of ", nodes), func() error {
		scrapers = nil
		for _, n := range nodes {
			metrics, err := get(r.t.Context(), n.base+"/metrics")
			if err != nil {
				return err
			}
			if hasTargets(metrics) {
				scrapers = append(scrapers, n)
			}
		}
		if len(scrapers) == 0 {
			return errors.New("they have none")
		}
		return nil
	})
	return scrapers
}

// hasTargets reports whether a node's metrics show that it scrapes targets.
func hasTargets(metrics string) bool {
	return strings.Contains(metrics, "\nstrandline_scrape_active 1\n")
}

// assignedGroups returns the rule groups in a node's metrics, except for the built-in one that every node evaluates.
func assignedGroups(metrics string) (groups []string) {
	for line := range strings.Lines(metrics) {
		rest, ok := strings.CutPrefix(line, `strandline_rule_group_last_duration_seconds{rule_group="`)
		group, _, _ := strings.Cut(rest, `"`)
		if ok && !strings.HasSuffix(group, "strandline-availability") {
			groups = append(groups, group)
		}
	}
	return groups
}

// unharmed returns those of the nodes that are not victims.
func (s *scene) unharmed(nodes []*rehearsalNode) []*rehearsalNode {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *rehearsalNode) bool { return slices.Contains(s.victims, n) })
}

// pick chooses a new victim from the first list that has one.
func (s *scene) pick(preferences ...[]*rehearsalNode) *rehearsalNode {
	for _, nodes := range preferences {
		if candidates := s.unharmed(nodes); len(candidates) > 0 {
			victim := candidates[s.rng.IntN(len(candidates))]
			s.victims = append(s.victims, victim)
			s.logf("the victim is %v", victim)
			return victim
		}
	}
	s.t.Fatal("no node is left for this fault")
	return nil
}

// sometimesLeader returns the metadata leader half of the time, provided that it is one of the nodes.
func (s *scene) sometimesLeader(nodes []*rehearsalNode) []*rehearsalNode {
	if s.rng.IntN(2) == 0 && slices.Contains(nodes, s.roles.leader) {
		return []*rehearsalNode{s.roles.leader}
	}
	return nil
}

// pickWorker chooses a victim that has targets and firing alerts now. If earlier victims have all the work, it waits.
func (s *scene) pickWorker() *rehearsalNode {
	workers := s.awaitWorkers(s.unharmed(s.nodes))
	return s.pick(s.sometimesLeader(workers), workers)
}

// pickScraper chooses a victim that has targets now, if possible a preferred node. A node that has just restarted has
// none, and gets none while it keeps pausing, because targets move for balance only to a node that responds steadily.
func (s *scene) pickScraper(preferred []*rehearsalNode) *rehearsalNode {
	scrapers := s.awaitScrapers(s.unharmed(s.nodes))
	preferred = slices.DeleteFunc(slices.Clone(preferred), func(n *rehearsalNode) bool { return !slices.Contains(scrapers, n) })
	return s.pick(preferred, scrapers)
}

// pickReplica chooses a victim whose replicas will be unavailable, if possible a preferred node or a worker. Every
// shard keeps its quorum, because all such victims of a scene are in one zone, which must have two nodes.
func (s *scene) pickReplica(preferences ...[]*rehearsalNode) *rehearsalNode {
	unsuitable := func(n *rehearsalNode) bool {
		return s.lostZone != "" && n.zone != s.lostZone || strings.Count(rehearsalZones, n.zone) < 2
	}
	preferences = append(preferences, s.sometimesLeader(s.roles.workers), s.roles.workers, s.nodes)
	for i, nodes := range preferences {
		preferences[i] = slices.DeleteFunc(slices.Clone(nodes), unsuitable)
	}
	victim := s.pick(preferences...)
	s.lostZone = victim.zone
	s.failed++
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
