package dist

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// The times of a generated cluster, in seconds.
const (
	sampleInterval = 30
	generatedEnd   = 1800
	rateWindow     = 300
	// churnTime is when containers restart and pods are deleted. It is in the last rate window and halfway between two
	// samples, so that the extrapolation of rate is exact.
	churnTime = generatedEnd - 135
)

const (
	generatedNodes = 4
	nodeCores      = 16
	nodeMemory     = 64e9
	// hostTraffic is the traffic of a node's own interface, which every pod on the host network reports.
	hostTraffic = 1e6
)

type podState int

const (
	podHealthy podState = iota
	podRestarted
	podSucceeded
	podFailed
	podUnschedulable
	podCrashing
)

type generatedPod struct {
	namespace, kind, workload, name, node string
	state                                 podState
	hostNetwork                           bool
}

func (p *generatedPod) labels() string {
	return fmt.Sprintf("namespace=%q,pod=%q", p.namespace, p.name)
}

// running reports whether the containers of the pod use resources.
func (p *generatedPod) running() bool { return p.state == podHealthy || p.state == podRestarted }

func (p *generatedPod) phase() string {
	switch p.state {
	case podSucceeded:
		return "Succeeded"
	case podFailed:
		return "Failed"
	case podUnschedulable:
		return "Pending"
	}
	return "Running"
}

// fact is the true value of a quantity for a container or a pod at generatedEnd.
type fact struct {
	quantity string
	labels   map[string]string
	value    float64
}

// generatedCluster has the series that the kubelets and kube-state-metrics would report for a random cluster, and the
// facts from which they were generated.
type generatedCluster struct {
	random *rand.Rand
	pods   []*generatedPod
	facts  []fact
	series strings.Builder // in the format of promqltest's load command
}

// generateCluster returns a cluster whose only faults are the node node-down and the workloads in the namespace broken.
func generateCluster(seed uint64) *generatedCluster {
	c := &generatedCluster{random: rand.New(rand.NewPCG(seed, 0))}
	for i := range generatedNodes {
		c.addNode(fmt.Sprint("node-", i), true)
	}
	c.addNode("node-down", false)
	for _, namespace := range []string{"shop", "test"} { // with the same names
		c.addWorkload(namespace, "Deployment", "web", podHealthy, podRestarted, podHealthy)
		c.addWorkload(namespace, "StatefulSet", "web", podHealthy, podRestarted)
		c.addWorkload(namespace, "DaemonSet", "agent", podHealthy, podHealthy, podHealthy)
		c.addWorkload(namespace, "Job", "report", podSucceeded)
	}
	c.addWorkload("broken", "Deployment", "api", podHealthy, podCrashing)
	c.addWorkload("broken", "StatefulSet", "db", podUnschedulable)
	c.addWorkload("broken", "Job", "migrate", podFailed)

	// The traffic of a deleted pod stays in the rate window after its kube_pod_info has ended.
	deleted := `namespace="shop",pod="deleted",node="node-0"`
	c.addSeries("kube_pod_info", deleted+`,host_network="true"`, 0, churnTime, func(int) float64 { return 1 })
	c.addCounter("container_network_receive_bytes_total", deleted+`,interface="eth0"`, 0, churnTime, hostTraffic)
	c.addCounter("container_network_transmit_bytes_total", deleted+`,interface="eth0"`, 0, churnTime, hostTraffic)
	return c
}

// addSeries adds a series that exists from start to end. Every series is scraped by two jobs.
func (c *generatedCluster) addSeries(name, labels string, start, end int, value func(second int) float64) {
	var values []string
	for second := 0; second <= generatedEnd; second += sampleInterval {
		if second > end {
			values = append(values, "stale")
			break
		}
		if second < start {
			values = append(values, "_")
			continue
		}
		values = append(values, strconv.FormatFloat(value(second), 'f', -1, 64))
	}
	for _, job := range []string{"first", "second"} {
		fmt.Fprintf(&c.series, "\t%s{%s,job=%q} %s\n", name, labels, job, strings.Join(values, " "))
	}
}

func (c *generatedCluster) addGauge(name, labels string, value float64) {
	c.addSeries(name, labels, 0, generatedEnd, func(int) float64 { return value })
}

func (c *generatedCluster) addCounter(name, labels string, start, end int, rate float64) {
	c.addSeries(name, labels, start, end, func(second int) float64 { return rate * float64(second-start) })
}

func (c *generatedCluster) addFlag(name, labels string, set bool) {
	if set {
		c.addGauge(name, labels, 1)
	} else {
		c.addGauge(name, labels, 0)
	}
}

func (c *generatedCluster) addFact(p *generatedPod, container, quantity string, value float64) {
	labels := map[string]string{"namespace": p.namespace, "kind": p.kind, "workload": p.workload, "pod": p.name, "node": p.node, "container": container}
	c.facts = append(c.facts, fact{quantity, labels, value})
}

func (c *generatedCluster) addNode(name string, ready bool) {
	node := fmt.Sprintf("node=%q", name)
	c.addGauge("kube_node_info", node, 1)
	c.addFlag("kube_node_status_condition", node+`,condition="Ready",status="true"`, ready)
	c.addFlag("kube_node_status_condition", node+`,condition="Ready",status="false"`, !ready)
	c.addFlag("kube_node_status_condition", node+`,condition="DiskPressure",status="true"`, false)
	c.addFlag("kube_node_status_condition", node+`,condition="DiskPressure",status="false"`, true)
	c.addGauge("kube_node_status_allocatable", node+`,resource="cpu"`, nodeCores)
	c.addGauge("kube_node_status_allocatable", node+`,resource="memory"`, nodeMemory)
	c.facts = append(c.facts, fact{"allocatable cpu", map[string]string{"node": name}, nodeCores},
		fact{"allocatable memory", map[string]string{"node": name}, nodeMemory})
	// The root cgroup includes all containers.
	c.addCounter("container_cpu_usage_seconds_total", node+`,id="/"`, 0, generatedEnd, nodeCores)
	c.addGauge("container_memory_working_set_bytes", node+`,id="/"`, nodeMemory)
	c.addCounter("container_network_receive_bytes_total", node+`,id="/",interface="eth0"`, 0, generatedEnd, hostTraffic)
}

// addWorkload adds a workload with one pod for each state. The pods of a DaemonSet use the host network.
func (c *generatedCluster) addWorkload(namespace, kind, name string, states ...podState) {
	ownerKind, owner := kind, name
	if kind == "Deployment" {
		ownerKind = "ReplicaSet"
		owner = name + "-5d"
		c.addGauge("kube_replicaset_owner", fmt.Sprintf("namespace=%q,replicaset=%q,owner_kind=%q,owner_name=%q", namespace, owner, kind, name), 1)
	}
	desired, ready := float64(len(states)), 0.0
	for i, state := range states {
		p := &generatedPod{namespace: namespace, kind: kind, workload: name, name: fmt.Sprint(owner, "-", i), state: state, hostNetwork: kind == "DaemonSet"}
		if state != podUnschedulable {
			p.node = fmt.Sprint("node-", c.random.IntN(generatedNodes))
		}
		if p.running() {
			ready++
		}
		c.addGauge("kube_pod_owner", fmt.Sprintf("%s,owner_kind=%q,owner_name=%q", p.labels(), ownerKind, owner), 1)
		c.addPod(p)
	}
	labels := fmt.Sprintf("namespace=%q,%s=%q", namespace, strings.ToLower(kind), name)
	switch kind {
	case "Deployment":
		c.addGauge("kube_deployment_spec_replicas", labels, desired)
		c.addGauge("kube_deployment_status_replicas_available", labels, ready)
	case "StatefulSet":
		c.addGauge("kube_statefulset_replicas", labels, desired)
		c.addGauge("kube_statefulset_status_replicas_ready", labels, ready)
	case "DaemonSet":
		c.addGauge("kube_daemonset_status_number_unavailable", labels, desired-ready)
	case "Job":
		c.addFlag("kube_job_failed", fmt.Sprintf(`namespace=%q,job_name=%q,condition="true"`, namespace, name), states[0] == podFailed)
	}
}

func (c *generatedCluster) addPod(p *generatedPod) {
	c.pods = append(c.pods, p)
	placed := fmt.Sprintf("%s,node=%q", p.labels(), p.node)
	c.addGauge("kube_pod_info", fmt.Sprintf(`%s,host_network="%t"`, placed, p.hostNetwork), 1)
	for _, phase := range []string{"Pending", "Running", "Succeeded", "Failed", "Unknown"} {
		c.addFlag("kube_pod_status_phase", fmt.Sprintf("%s,phase=%q", p.labels(), phase), phase == p.phase())
	}
	if p.state == podUnschedulable {
		c.addGauge("kube_pod_status_unschedulable", p.labels(), 1)
	} else {
		c.addFlag("kube_pod_status_ready", p.labels()+`,condition="true"`, p.running())
	}
	if p.state == podCrashing {
		c.addGauge("kube_pod_container_status_waiting_reason", p.labels()+`,container="app",reason="CrashLoopBackOff"`, 1)
	}

	c.addResources(p, "kube_pod_container", "app", true)
	c.addGauge("kube_pod_init_container_info", p.labels()+`,container="sidecar",restart_policy="Always"`, 1)
	c.addResources(p, "kube_pod_init_container", "sidecar", true)
	c.addGauge("kube_pod_init_container_info", p.labels()+`,container="setup"`, 1)
	c.addResources(p, "kube_pod_init_container", "setup", false)
	if !p.running() {
		return
	}
	c.addUsage(p, "app", p.state == podRestarted)
	c.addUsage(p, "sidecar", false)
	// The cgroup of the pod includes its containers.
	c.addCounter("container_cpu_usage_seconds_total", placed+`,id="/pod"`, 0, generatedEnd, nodeCores)
	c.addGauge("container_memory_working_set_bytes", placed+`,id="/pod"`, nodeMemory)
	for _, direction := range []string{"receive", "transmit"} {
		rate := float64(hostTraffic)
		if !p.hostNetwork {
			rate = float64(1 + c.random.IntN(1000))
			c.addFact(p, "", direction, rate)
		}
		c.addCounter("container_network_"+direction+"_bytes_total", placed+`,interface="eth0"`, 0, generatedEnd, rate)
	}
}

// addResources adds the requests and limits of a container. They count only if it is lasting and the pod has not finished.
func (c *generatedCluster) addResources(p *generatedPod, prefix, container string, lasting bool) {
	for _, resource := range []string{"cpu", "memory"} {
		for _, kind := range []string{"requests", "limits"} {
			value := float64(1+c.random.IntN(20)) / 10
			if resource == "memory" {
				value *= 1e9
			}
			c.addGauge(prefix+"_resource_"+kind, fmt.Sprintf("%s,node=%q,container=%q,resource=%q", p.labels(), p.node, container, resource), value)
			if lasting && p.state != podSucceeded && p.state != podFailed {
				c.addFact(p, container, resource+" "+kind, value)
			}
		}
	}
}

// addUsage adds the series of cAdvisor. A container that restarts continues with another id, and is no longer throttled.
func (c *generatedCluster) addUsage(p *generatedPod, container string, restarts bool) {
	cores, memory := float64(1+c.random.IntN(100))/100, float64(1+c.random.IntN(1000))*1e6
	c.addFact(p, container, "cpu", cores)
	c.addFact(p, container, "memory", memory)
	add := func(id string, start, end int, throttledPeriods float64) {
		labels := fmt.Sprintf("%s,node=%q,container=%q,id=%q", p.labels(), p.node, container, id)
		c.addCounter("container_cpu_usage_seconds_total", labels, start, end, cores)
		c.addCounter("container_cpu_cfs_periods_total", labels, start, end, 10)
		c.addCounter("container_cpu_cfs_throttled_periods_total", labels, start, end, throttledPeriods)
		c.addSeries("container_memory_working_set_bytes", labels, start, end, func(int) float64 { return memory })
	}
	if !restarts {
		add("/only", 0, generatedEnd, 0)
		return
	}
	add("/old", 0, churnTime, 10)
	add("/new", churnTime, generatedEnd, 0)
	labels := fmt.Sprintf("%s,container=%q", p.labels(), container)
	c.addSeries("kube_pod_container_status_restarts_total", labels, 0, generatedEnd, func(second int) float64 { return float64(second / churnTime) })
	c.addSeries("kube_pod_container_status_last_terminated_reason", labels+`,reason="Error"`, churnTime, generatedEnd, func(int) float64 { return 1 })
}

// sum adds up the facts of a quantity that have all the labels of all filters.
func (c *generatedCluster) sum(quantity string, filters ...map[string]string) (total float64) {
	for _, f := range c.facts {
		matches := f.quantity == quantity
		for _, filter := range filters {
			for name, value := range filter {
				matches = matches && f.labels[name] == value
			}
		}
		if matches {
			total += f.value
		}
	}
	return total
}
