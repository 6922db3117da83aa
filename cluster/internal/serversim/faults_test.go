package serversim

import (
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/simnet"
)

// impact is the extent to which a fault may disturb scrapes and alerts. The zero value allows no delay, and
// only the missed scrape of scrapeMissedInMove.
type impact int

const (
	// takeover allows a delay until other nodes have taken over the work of the victims.
	takeover impact = iota + 1
	// lateSamples delays the alerts on the samples of the sender without up.
	lateSamples
	// agentCutOff delays the samples of one agent, and holds the alerts on them.
	agentCutOff
	// agentDown does the same, but the samples are lost.
	agentDown
	// outage allows a delay until the servers have recovered.
	outage
	// promotion allows an outage until the standby has been promoted, and another while the cluster takes over again.
	promotion
)

func (i impact) pausesAgent() bool { return i == agentCutOff || i == agentDown }

// catchUpTime is the time after an outage or a pause until an alert with a "for" of one minute is current.
const catchUpTime = recoveryTime + time.Minute

// alertDelay returns the time after the end of a fault until such an alert is current.
func (i impact) alertDelay() time.Duration {
	if i == 0 || i == takeover {
		return takeoverTime
	}
	return catchUpTime
}

// fault is a kind of fault.
type fault struct {
	name        string
	inject      func(d *deployment, victims []*server) (heal func())
	victims     int // the number of nodes
	minDuration time.Duration
	maxDuration time.Duration // zero means twice the minimum
	impact      impact
	// pages are built-in alerts of which the fault must raise at least one. It may also raise those in mayPage, but no other.
	pages, mayPage []page
	// losesAlerts is set if Alertmanager restarts at the time of the healing.
	losesAlerts bool
	// blocksHandover is set if the victims keep their rule groups, but cannot pass their state to each other.
	blocksHandover bool
	// promotes is set if the standby is promoted, and the cluster again at the time of the healing.
	promotes bool
}

// page describes a built-in alert.
type page struct{ name, cause, sender string }

func faults() []fault {
	const (
		brief   = 5 * time.Second
		lasting = 2 * time.Minute // long enough for the built-in alert
		dead    = maxHold + time.Minute
		// promoted is long enough for the judge to require current alerts from the standby.
		promoted = catchUpTime + maxDelay + time.Minute
	)
	down := []page{{name: "StrandlineNodeDown"}}
	noLeader := []page{{name: "StrandlineNoLeader"}}
	noPeer := []page{{name: "StrandlinePeerUnreachable"}}
	noPrimary := []page{{name: "StrandlinePrimaryUnreachable"}}
	behind := []page{{name: "StrandlineRemoteWriteBehind"}} // from a promoted standby, while the former primary is unreachable
	silent := []page{silentPage()}
	anySilent := []page{{name: silentPage().name}} // from a partitioned primary, which no sender reaches
	unhealthy := func(cause string) []page { return []page{{name: "StrandlineNodeUnhealthy", cause: cause}} }
	return []fault{
		{name: "kill", inject: killNodes, victims: 1, minDuration: lasting, impact: takeover, pages: down},
		{name: "agent-cut-off", inject: cutOffAgent, minDuration: lasting, maxDuration: 6 * time.Minute, impact: agentCutOff, mayPage: silent},
		{name: "agent-down", inject: stopAgent, minDuration: lasting, maxDuration: 6 * time.Minute, impact: agentDown, mayPage: silent},
		{name: "agent-dead", inject: stopAgent, minDuration: dead, maxDuration: dead + time.Minute, impact: agentDown, pages: silent},
		{name: "backlog", inject: stallSender, minDuration: 90 * time.Second, impact: lateSamples},
		{name: "crash", inject: killNodes, victims: 1, minDuration: brief, impact: takeover},
		{name: "power-off", inject: powerOffNode, victims: 1, minDuration: lasting, impact: takeover, pages: down},
		{name: "isolation", inject: isolateNode, victims: 1, minDuration: lasting, impact: takeover, pages: down, mayPage: noLeader, losesAlerts: true},
		{name: "inbound", inject: blockInbound, victims: 1, minDuration: lasting, impact: takeover, pages: unhealthy("inbound")},
		{name: "outbound", inject: blockOutbound, victims: 1, minDuration: lasting, impact: takeover, pages: unhealthy("outbound")},
		{name: "link", inject: cutLink, victims: 2, minDuration: lasting, impact: takeover, pages: noPeer, blocksHandover: true},
		{name: "delay", inject: delayNode(300 * time.Millisecond), victims: 1, minDuration: lasting, pages: unhealthy("slow")},
		{name: "distant", inject: delayNode(100 * time.Millisecond), victims: 1, minDuration: lasting},
		{name: "alertmanager", inject: blockService(alertmanagerAddr), victims: 1, minDuration: lasting, impact: takeover, pages: unhealthy("alertmanager")},
		{name: "targets", inject: blockService(targetsAddr), victims: 1, minDuration: lasting, impact: takeover, pages: unhealthy("targets")},
		{name: "rollout", inject: rollOut, victims: nodeCount, minDuration: brief},
		{name: "slow-discovery", inject: restartWithSlowDiscovery, victims: nodeCount, minDuration: brief, impact: outage, mayPage: down},
		{name: "two-nodes", inject: killNodes, victims: 2, minDuration: lasting, impact: outage, pages: slices.Concat(down, noLeader), mayPage: noPrimary},
		{name: "no-quorum", inject: killNodes, victims: nodeCount - 1, minDuration: 3 * time.Minute, impact: outage, pages: noLeader, mayPage: noPrimary},
		{name: "blackout", inject: killNodes, victims: nodeCount, minDuration: 45 * time.Second, impact: outage, mayPage: down},
		{name: "switchover", inject: switchOver, minDuration: lasting, impact: takeover, promotes: true},
		{name: "failover", inject: failOver, victims: nodeCount, minDuration: promoted, impact: promotion, mayPage: slices.Concat(down, behind), promotes: true},
		{name: "site-partition", inject: partitionSite, minDuration: promoted, impact: promotion, mayPage: slices.Concat(behind, anySilent), promotes: true},
	}
}

func killNodes(d *deployment, victims []*server) (heal func()) {
	d.kill(victims...)
	return func() { d.start(victims...) }
}

func powerOffNode(d *deployment, victims []*server) (heal func()) {
	d.crash(victims[0], (*simnet.Process).PowerOff)
	return func() { d.start(victims...) }
}

// linksFrom returns the links from a node to the others. port is empty for all their ports.
func (d *deployment) linksFrom(n *server, port string) (links []simnet.Link) {
	for _, other := range d.nodes {
		if other != n {
			links = append(links, simnet.Link{From: n.host, To: other.host + port})
		}
	}
	return links
}

// linksTo returns the links from the other nodes to a node. port is empty for all its ports.
func (d *deployment) linksTo(n *server, port string) (links []simnet.Link) {
	for _, l := range d.linksFrom(n, "") {
		links = append(links, simnet.Link{From: l.To, To: n.host + port})
	}
	return links
}

// isolateNode partitions a node from the others. It still reaches Alertmanager, which restarts shortly before the
// partition ends. The node must not restore the alerts that the others have resolved.
func isolateNode(d *deployment, victims []*server) (heal func()) {
	restore := d.network.Cut(slices.Concat(d.linksFrom(victims[0], ""), d.linksTo(victims[0], ""))...)
	return func() {
		d.alertmanager.restart()
		time.Sleep(time.Minute)
		restore()
	}
}

func blockInbound(d *deployment, victims []*server) (heal func()) {
	return d.network.Cut(d.linksTo(victims[0], clusterPort)...)
}

func blockOutbound(d *deployment, victims []*server) (heal func()) {
	return d.network.Cut(d.linksFrom(victims[0], clusterPort)...)
}

func cutLink(d *deployment, victims []*server) (heal func()) {
	link := simnet.Link{From: victims[0].host, To: victims[1].host}
	return d.network.Cut(link, link.Reverse())
}

func delayNode(delay time.Duration) func(*deployment, []*server) func() {
	return func(d *deployment, victims []*server) func() {
		return d.network.Degrade(simnet.Quality{Delay: delay}, d.linksFrom(victims[0], "")...)
	}
}

// blockService drops the packets of a node to a service, as a missing firewall entry would.
func blockService(addr string) func(*deployment, []*server) func() {
	return func(d *deployment, victims []*server) func() {
		return d.network.Cut(simnet.Link{From: victims[0].host, To: addr})
	}
}

// disconnectStandby partitions the standby from the cluster. Other clients still reach both.
func (d *deployment) disconnectStandby() (restore func()) {
	links := []simnet.Link{{From: standbyHost, To: clusterAddr}}
	for _, n := range d.nodes {
		links = append(links, simnet.Link{From: n.host, To: standbyHost})
	}
	return d.network.Cut(links...)
}

// rollOut restarts the nodes as the manual describes, while the standby is unreachable.
func rollOut(d *deployment, victims []*server) (heal func()) {
	restore := d.disconnectStandby()
	for _, n := range victims {
		d.stop(n)
		d.start(n)
	}
	return restore
}

// slowDiscovery is the response time of the discovery service in restartWithSlowDiscovery.
const slowDiscovery = 50 * time.Second

// restartWithSlowDiscovery restarts all nodes together. The rules must wait for the targets.
func restartWithSlowDiscovery(d *deployment, victims []*server) (heal func()) {
	d.targets.discoveryDelay.Store(int64(slowDiscovery))
	d.kill(victims...)
	return func() {
		d.start(victims...)
		time.Sleep(slowDiscovery) // The nodes are ready earlier, because none of them has any targets.
		d.targets.discoveryDelay.Store(0)
	}
}

func stallSender(d *deployment, _ []*server) (heal func()) {
	d.queueSender.stalled.Store(true)
	return func() { d.queueSender.stalled.Store(false) }
}

func cutOffAgent(d *deployment, _ []*server) (heal func()) {
	d.pausingAgent.stalled.Store(true)
	return func() { d.pausingAgent.stalled.Store(false) }
}

func stopAgent(d *deployment, _ []*server) (heal func()) {
	d.pausingAgent.down.Store(true)
	return func() { d.pausingAgent.down.Store(false) }
}

// switchOver promotes the standby while the cluster is running.
func switchOver(d *deployment, _ []*server) (heal func()) {
	d.promote(d.standby)
	return d.failBack
}

// failOver loses the cluster while the standby lacks its latest samples.
func failOver(d *deployment, victims []*server) (heal func()) {
	restore := d.disconnectStandby()
	time.Sleep(40 * time.Second)
	d.kill(victims...)
	restore()
	time.Sleep(20 * time.Second)
	d.promote(d.standby)
	return func() {
		d.start(victims...)
		d.failBack()
	}
}

// partitionSite promotes the standby while the cluster runs without a connection to anything else. The cluster's scrapes
// fail, and their results must not reach the promoted side. It learns of the promotion before it reaches Alertmanager
// again, so it must withdraw its queued notifications.
func partitionSite(d *deployment, _ []*server) (heal func()) {
	var links []simnet.Link
	for _, n := range d.nodes {
		links = append(links, simnet.Link{From: n.host, To: servicesHost})
	}
	restoreStandby := d.disconnectStandby()
	d.promote(d.standby)
	restoreServices := d.network.Cut(links...)
	return func() {
		restoreStandby()
		time.Sleep(takeoverTime)
		restoreServices()
		d.failBack()
	}
}

// failBack promotes the cluster as soon as it has caught up.
func (d *deployment) failBack() {
	d.awaitStandby(d.nodes[0])
	d.promote(d.nodes[0])
}
