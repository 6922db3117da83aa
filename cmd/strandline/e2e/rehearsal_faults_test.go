package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/golang/snappy"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/cluster"
)

// lastingTime covers several resends of each alert, and the wait of StrandlineNodeUnhealthy.
const lastingTime = 65 * time.Second

// rehearsalFault is a kind of fault.
type rehearsalFault struct {
	name string
	// inject starts the fault, and records in the scene what it requires of the cluster.
	inject func(*scene) (heal func())
	// joins lists the faults during which this one can be injected. A built-in alert takes a minute to fire, so
	// faults overlap wherever the cluster must tolerate them together.
	joins []string
	// slot, if it is set, keeps this fault from overlapping with others that have the same slot.
	slot string
	// routine is set if the cluster must cope without an outage.
	routine bool
}

// rehearsalFaults returns all faults. Those that overlap are injected in this order.
func rehearsalFaults() []rehearsalFault {
	oneWay := []string{"inbound", "outbound"}
	partitions := []string{"inbound", "outbound", "link"}
	return []rehearsalFault{
		{name: "no-quorum", inject: (*scene).killQuorum},
		{name: "slow-discovery", inject: (*scene).restartWithSlowDiscovery, routine: true},
		{name: "failing-discovery", inject: (*scene).restartWithFailingDiscovery, routine: true},
		{name: "config-change", inject: (*scene).changeConfiguration, routine: true},
		{name: "starvation", inject: (*scene).starveAll, routine: true},
		{name: "distant", inject: (*scene).moveNodeAway, joins: []string{"starvation"}, routine: true},
		{name: "unreachable-targets", inject: (*scene).blockTargets},
		{name: "suspend", inject: (*scene).suspendNode},
		{name: "abrupt-full-disk", inject: (*scene).fillNodeDiskAbruptly},
		{name: "healing", inject: (*scene).loseNode},

		{name: "series-limit", inject: (*scene).reachSeriesLimit},
		{name: "kill", inject: (*scene).killNode, joins: []string{"series-limit"}},
		{name: "pause", inject: (*scene).pauseNode, joins: []string{"series-limit"}},
		{name: "rolling-restart", inject: (*scene).restartAll, joins: []string{"series-limit"}, routine: true},

		{name: "inbound", inject: (*scene).blockInbound},
		{name: "outbound", inject: (*scene).blockOutbound},
		{name: "link", inject: (*scene).cutOneLink},
		{name: "repeated-pauses", inject: (*scene).pauseRepeatedly, joins: oneWay, slot: "second replica"},
		{name: "full-disk", inject: (*scene).fillNodeDisk, joins: oneWay, slot: "second replica"},
		{name: "clock-10m-ahead", inject: wrongClock(10 * time.Minute), joins: partitions, slot: "clock"},
		{name: "clock-5m-behind", inject: wrongClock(-5 * time.Minute), joins: partitions, slot: "clock"},
		{name: "clock-17s-ahead", inject: wrongClock(17 * time.Second), joins: partitions, slot: "clock"},
		{name: "alertmanager", inject: (*scene).blockAlertmanager, joins: []string{"link"}},
		{name: "delay", inject: (*scene).delayNode, joins: []string{"link"}},
		{name: "missed-rotation", inject: (*scene).missRotation, joins: []string{"link"}, routine: true},
	}
}

func (s *scene) killNode() (heal func()) {
	n := s.pickReplica()
	s.kill(n)
	return func() { s.launch(n) }
}

// loseNode kills a node until the cluster has rebuilt its replicas on another one.
func (s *scene) loseNode() (heal func()) {
	n := s.pickReplica()
	require.True(s.t, hasReplica(&s.roles.status, n), "%v has nothing to heal", n)
	s.clusterCommand("resume-healing")
	s.kill(n)
	return func() {
		s.await(fmt.Sprint("the replacement of the replicas of ", n), func() error {
			var status cluster.Status
			err := getJSON(s.t.Context(), s.serving[0].base+"/api/v1/cluster/status", &status)
			if err == nil && (hasReplica(&status, n) || status.Plan.Open() || len(status.UnderReplicated) > 0) {
				return fmt.Errorf("under-replicated: %v; plan: %+v", status.UnderReplicated, status.Plan)
			}
			return err
		})
		s.clusterCommand("pause-healing")
		s.launch(n)
		s.rebalance()
	}
}

func hasReplica(status *cluster.Status, n *rehearsalNode) bool {
	return slices.ContainsFunc(status.Groups, func(g cluster.GroupStatus) bool {
		return g.Group != metadataGroup && slices.ContainsFunc(g.Members, func(m cluster.Member) bool { return m.Address == n.name })
	})
}

// pauseNode pauses a node for longer than its leases last.
func (s *scene) pauseNode() (heal func()) {
	n := s.pickReplica()
	s.minDuration = 10 * time.Second
	n.pause()
	return func() { n.signal(syscall.SIGCONT) }
}

// suspendNode stops a node together with its clocks, like a suspended virtual machine. Its wall clock is corrected later.
func (s *scene) suspendNode() (heal func()) {
	const duration = 20 * time.Second
	n := s.pickReplica()
	s.minDuration = duration + time.Second // so that the monotonic clock does not go back
	n.pause()
	return func() {
		n.suspended += duration
		s.setClock(n, -duration)
		n.signal(syscall.SIGCONT)
		s.awaitReady(n)
		s.awaitTargets(n)
		s.setClock(n, 0)
	}
}

// pauseRepeatedly pauses a node for two seconds in every four.
func (s *scene) pauseRepeatedly() (heal func()) {
	n := s.pickReplica()
	s.expectUnhealthy("unstable", n)
	process := n.child
	stop := inBackground(s.t, 2*time.Second, func(context.Context) error {
		process.pause()
		time.Sleep(2 * time.Second)
		process.signal(syscall.SIGCONT)
		return nil
	})
	s.t.Cleanup(stop)
	return stop
}

func (s *scene) restartAll() (heal func()) {
	s.rollout = true
	return func() {}
}

// restartWithSlowDiscovery restarts most nodes, which then receive no targets from the discovery service. It waits
// only for the replicas of each node, like a rollout that ignores discovery.
func (s *scene) restartWithSlowDiscovery() (heal func()) {
	release := s.targets.holdDiscovery()
	restarted := []*rehearsalNode{s.pick([]*rehearsalNode{s.roles.leader}), s.pick(s.roles.workers, s.nodes), s.pick(s.roles.workers, s.nodes)}
	const discoveryWait = 2 * time.Minute // after which a node becomes ready anyway
	launched := map[*rehearsalNode]time.Time{}
	for _, n := range restarted {
		s.excuse(n)
		s.stop(n)
		launched[n] = time.Now()
		s.launch(n)
		s.await(fmt.Sprint("the replicas of ", n), func() error { return s.replicated(n) })
		for n, at := range launched {
			ready := checkReady(s.t.Context(), n.base) == nil
			require.False(s.t, ready && time.Since(at) < discoveryWait, "%v is ready without its targets, so a rollout would continue", n)
		}
	}
	s.minDuration = lastingTime
	return release
}

// restartWithFailingDiscovery restarts a node while the discovery service fails for all. A rollout must continue.
func (s *scene) restartWithFailingDiscovery() (heal func()) {
	s.targets.failing.Store(true)
	n := s.pick(s.roles.workers, s.nodes)
	s.restart(n)
	s.minDuration = lastingTime
	return func() {
		s.targets.failing.Store(false)
		s.restart(n)                    // instead of waiting for the next refresh
		for _, other := range s.nodes { // Their refresh can have failed too.
			var metrics string
			s.await(fmt.Sprint("the metrics of ", other), func() (err error) {
				metrics, err = get(s.t.Context(), other.base+"/metrics")
				return err
			})
			if strings.Contains(metrics, "strandline_discovery_failing{") {
				s.restart(other)
			}
		}
	}
}

// changeConfiguration rolls out a setting that changes the definition of every target. Halfway, a node stays down
// until all targets have been scraped, which requires the nodes with both definitions.
func (s *scene) changeConfiguration() (heal func()) {
	s.writeScrapeConfig()
	for i, n := range s.nodes {
		if i == len(s.nodes)/2 {
			s.stop(n)
			s.awaitBallast(s.nodes[0], 0)
			s.launch(n)
			s.awaitReady(n)
		} else {
			s.restart(n)
		}
	}
	s.restartStandby() // It would otherwise report that its jobs differ.
	return func() {}
}

// starveAll pauses the nodes in turn, as too little CPU time would.
func (s *scene) starveAll() (heal func()) {
	var processes []*child
	for _, n := range s.nodes {
		processes = append(processes, n.child)
	}
	s.minDuration = 30*time.Second + lastingTime // each node has paused three times after the first part
	next := 0
	stop := inBackground(s.t, 500*time.Millisecond, func(context.Context) error {
		process := processes[next%len(processes)]
		next++
		process.pause()
		time.Sleep(1300 * time.Millisecond)
		process.signal(syscall.SIGCONT)
		return nil
	})
	s.t.Cleanup(stop)
	return stop
}

// moveNodeAway gives a node the round-trip time of another region.
func (s *scene) moveNodeAway() (heal func()) {
	s.minDuration = max(s.minDuration, lastingTime)
	return s.delay(s.pickScraper(s.roles.shardLeaders), 100*time.Millisecond)
}

// blockTargets drops the packets of a node to all targets, as a missing firewall entry would.
func (s *scene) blockTargets() (heal func()) {
	n := s.pickWorker()
	s.expectUnhealthy("targets", n)
	return s.network.drop(s.t, peers.Flow{From: n.host, To: peers.ClientHost, Port: s.targets.port})
}

// killQuorum kills two replicas of a shard, until every alert that is not resent has expired.
func (s *scene) killQuorum() (heal func()) {
	shards := slices.DeleteFunc(slices.Clone(s.roles.status.Groups), func(g cluster.GroupStatus) bool { return g.Group == metadataGroup })
	shard := shards[s.rng.IntN(len(shards))]
	replicas := slices.DeleteFunc(slices.Clone(s.nodes), func(n *rehearsalNode) bool {
		return !slices.ContainsFunc(shard.Members, func(m cluster.Member) bool { return m.Address == n.name })
	})
	down := []*rehearsalNode{s.pick(replicas), s.pick(replicas)}
	for _, n := range down {
		s.kill(n)
	}
	s.serving = nil
	s.expected = append(s.expected, builtInAlert{name: "StrandlineNoLeader"})
	s.minDuration = time.Until(s.alerts.lastExpiry()) + 5*time.Second
	return func() {
		for _, n := range down {
			s.launch(n)
		}
	}
}

// blockInbound blocks the cluster port of a leader, which can still connect to the other nodes.
func (s *scene) blockInbound() (heal func()) {
	n := s.pickReplica([]*rehearsalNode{s.roles.leader}, s.roles.shardLeaders)
	s.expectUnhealthy("inbound", n)
	var flows []peers.Flow
	for _, host := range s.otherHosts(n) {
		flows = append(flows, peers.Flow{From: host, To: n.host, Port: rehearsalClusterPort})
	}
	return s.network.drop(s.t, flows...)
}

func (s *scene) blockOutbound() (heal func()) {
	n := s.pickReplica()
	s.expectUnhealthy("outbound", n)
	var flows []peers.Flow
	for _, host := range s.otherHosts(n) {
		flows = append(flows, peers.Flow{From: n.host, To: host, Port: rehearsalClusterPort})
	}
	return s.network.drop(s.t, flows...)
}

// cutOneLink disconnects the metadata leader from a node in another zone. Both must keep serving clients.
func (s *scene) cutOneLink() (heal func()) {
	a := s.roles.leader
	others := slices.DeleteFunc(slices.Clone(s.nodes), func(n *rehearsalNode) bool { return n.zone == a.zone })
	b := others[s.rng.IntN(len(others))]
	s.logf("cutting the link between %v and %v", a, b)
	s.expected = append(s.expected, builtInAlert{name: "StrandlinePeerUnreachable"})
	return s.network.drop(s.t, peers.Flow{From: a.host, To: b.host}, peers.Flow{From: b.host, To: a.host})
}

func (s *scene) delayNode() (heal func()) {
	n := s.pickScraper(s.roles.shardLeaders)
	s.expectUnhealthy("slow", n)
	return s.delay(n, 300*time.Millisecond)
}

// delay delays the packets of a node to the others. It must keep its targets.
func (s *scene) delay(n *rehearsalNode, delay time.Duration) (heal func()) {
	s.busy = append(s.busy, n)
	restore, err := s.network.Delay(delay, n.host, s.otherHosts(n)...)
	require.NoError(s.t, err)
	return func() { require.NoError(s.t, restore()) }
}

func wrongClock(offset time.Duration) func(*scene) (heal func()) {
	return func(s *scene) func() {
		n := s.pickWorker()
		s.expectUnhealthy("clock", n)
		s.busy = append(s.busy, n)
		s.setClock(n, offset)
		return func() { s.setClock(n, 0) }
	}
}

func (s *scene) blockAlertmanager() (heal func()) {
	n := s.pickWorker()
	s.expectUnhealthy("alertmanager", n)
	s.idle = append(s.idle, n)
	return s.network.drop(s.t, peers.Flow{From: n.host, To: peers.ClientHost, Port: s.alerts.port})
}

// fillNodeDisk leaves a node less than min-free-bytes, as another program on its disk would.
func (s *scene) fillNodeDisk() (heal func()) { return s.fillDiskOf(s.pickReplica(), 34<<20) }

// fillNodeDiskAbruptly leaves a node no space in which to store its own metrics.
func (s *scene) fillNodeDiskAbruptly() (heal func()) { return s.fillDiskOf(s.pickReplica(), 0) }

func (s *scene) fillDiskOf(n *rehearsalNode, left int64) (heal func()) {
	s.expected = append(s.expected, builtInAlert{name: "StrandlineReadOnly", members: []string{n.name}})
	filler, err := os.Create(filepath.Join(n.disk.dir, "filler"))
	require.NoError(s.t, err)
	grow := func(context.Context) error { return growFiller(filler, left+1<<20) }
	require.NoError(s.t, grow(s.t.Context()))
	fillDisk(s.t, n.disk.dir, uint64(left))
	// A node with many series would otherwise end the fault by truncating its WAL.
	stopGrowing := inBackground(s.t, 100*time.Millisecond, grow)
	heal = sync.OnceFunc(func() {
		stopGrowing()
		require.NoError(s.t, filler.Close())
		require.NoError(s.t, os.Remove(filler.Name()))
	})
	s.t.Cleanup(heal)
	return heal
}

// growFiller takes all but left bytes of a disk that has at least min-free-bytes. It only allocates them, because
// writing this much data would stall the disks of the other nodes too.
func growFiller(filler *os.File, left int64) error {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(filler.Fd()), &disk); err != nil {
		return err
	}
	free := int64(disk.Bavail) * disk.Bsize
	if free < rehearsalMinFreeBytes {
		return nil
	}
	info, err := filler.Stat()
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(filler.Fd()), 0, info.Size(), free-left)
	if errors.Is(err, unix.ENOSPC) { // The node has taken some of the space.
		return nil
	}
	return err
}

// reachSeriesLimit writes new series until every shard rejects them. The remedy is to roll out a higher limit.
func (s *scene) reachSeriesLimit() (heal func()) {
	const batch = 1000
	writer := s.maxSeries // differs from the writers of the ledgers and of earlier scenes
	next := 0
	s.await("the series limit", func() error {
		var request []byte
		for range batch {
			request = field(request, 1, encodeSeries(writer, next, 1, time.Now().UnixMilli()))
			next++
		}
		status, text, err := post(s.t.Context(), http.DefaultClient, s.ingress.url(operator), v1, snappy.Encode(nil, request))
		if status == http.StatusBadRequest && strings.Contains(text, fmt.Sprintf("rejected: %d of", batch)) && strings.Contains(text, "max-series") {
			return nil
		}
		return errors.Join(err, fmt.Errorf("status %d: %s", status, text))
	})
	s.rollout = true
	return func() { s.maxSeries += seriesLimitStep }
}
