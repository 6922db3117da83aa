package serversim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// Each Kubernetes cluster has a Prometheus agent. Their targets differ only in the external label cluster.
const (
	pausingCluster = "eu" // the victim of the faults of agents
	healthyCluster = "us"
	lateCluster    = "ap" // always late by lateLag; none of its conditions ever holds

	hostCount = 3 // per cluster
	podCount  = 2 // per cluster

	// agentLag is the time from a scrape until an agent sends it. It is the default batch_send_deadline of Prometheus.
	agentLag = 5 * time.Second
	lateLag  = 5 * time.Minute
)

// kubeCluster is the state of the system that one agent monitors.
type kubeCluster struct {
	name  string
	lag   time.Duration
	hosts [hostCount]host
	pods  [podCount]pod
}

type host struct{ overloaded, erring, draining, rejecting, timingOut signal }

type pod struct{ notReady, waiting signal }

// newKubeCluster returns a cluster whose conditions hold most of the time, so that every pause of its agent affects alerts.
func newKubeCluster(rng *rand.Rand, start time.Time, name string) kubeCluster {
	// The first episodes start early, so that their alerts are pending or firing at the first fault.
	episodes := func(pause, episode func() time.Duration) signal {
		return newSignal(start.Add(between(rng, 0, warmUp)), pause, episode)
	}
	gauge := func() signal { return episodes(minutes(rng, 2, 6), minutes(rng, 6, 14)) }
	counter := func() signal { return episodes(minutes(rng, 4, 8), minutes(rng, 5, 12)) }

	c := kubeCluster{name: name, lag: agentLag}
	for i := range c.hosts {
		c.hosts[i].overloaded = gauge()
		c.hosts[i].erring = counter()
	}
	for i := range c.pods {
		c.pods[i].notReady = gauge()
		c.pods[i].waiting = episodes(minutes(rng, 4, 6), minutes(rng, 18, 30))
	}

	// Only one series causes each aggregated alert, so its episodes and pauses have the same minimum durations.
	c.hosts[0].rejecting = counter()
	c.hosts[1].timingOut = counter()
	if name == healthyCluster {
		c.hosts[0].draining = episodes(minutes(rng, 2, 4), minutes(rng, 4, 7))
	}
	return c
}

// samples returns a scrape of all targets of the agent.
func (c *kubeCluster) samples(t time.Time) (list []sample) {
	for i, h := range c.hosts {
		target := map[string]string{"cluster": c.name, "job": "node", "instance": fmt.Sprint("host-", i)}
		list = appendSamples(list, target, map[string]float64{
			"up":                    1,
			"host_overloaded":       h.overloaded.gauge(t),
			"host_draining":         h.draining.gauge(t),
			"host_errors_total":     h.erring.counter(t),
			"host_rejections_total": h.rejecting.counter(t),
			"host_timeouts_total":   h.timingOut.counter(t),
		})
	}

	// The series of kube-state-metrics have the labels of the pods that they describe. Only up has those of its own pod.
	podLabels := func(namespace, name string) map[string]string {
		return map[string]string{"cluster": c.name, "job": "kube-state-metrics", "instance": "exporter:8080", "namespace": namespace, "pod": name}
	}
	list = appendSamples(list, podLabels("monitoring", "kube-state-metrics-0"), map[string]float64{"up": 1})
	for i, p := range c.pods {
		list = appendSamples(list, podLabels("shop", fmt.Sprint("cart-", i)), map[string]float64{
			"kube_pod_not_ready": p.notReady.gauge(t),
			"kube_pod_waiting":   p.waiting.gauge(t),
		})
	}
	return list
}

// startSenders starts the sender of the queues and the agents.
func (d *deployment) startSenders(rng *rand.Rand, tr *truth) {
	d.queueSender = d.startSender("queues", tr.start, tr.queueSamples, func() time.Duration { return between(rng, 0, maxSenderLag) })

	for _, c := range tr.clusters {
		// The late agent has been late since before the start.
		first := tr.start.Add(-c.lag.Truncate(interval))
		agent := d.startSender(c.name, first, c.samples, func() time.Duration { return c.lag })
		if c.name == pausingCluster {
			d.pausingAgent = agent
		}
	}
	d.startHarmlessSenders(tr.start)
}
