package main

import (
	"strings"
	"time"
)

// kubernetesShape is a query of a dashboard, a rule or a report. It is an instant query if step is 0.
type kubernetesShape struct {
	name       string
	span, step time.Duration
	expr       string
}

// request returns the query for data that ends at end, in milliseconds. Steps are aligned in UTC.
func (s kubernetesShape) request(end int64) request {
	expr := strings.NewReplacer("$cadvisor", `job="kubelet", metrics_path="/metrics/cadvisor"`, "$cluster", `cluster="prod-eu-west-1"`,
		"$namespace", `namespace="payments"`, "$pod", `namespace="monitoring", pod="monitoring-store-0"`).Replace(s.expr)
	return request{expr: strings.Join(strings.Fields(expr), " "), end: time.UnixMilli(end).Add(-17 * time.Second).Truncate(s.step), span: s.span, step: s.step}
}

// kubernetesQueries returns the queries for two days of data. Those whose names start with
// "dashboard" or "rule" are from kube-prometheus (Apache-2.0, commit 4d719f1d). The others are
// common ad hoc queries.
func kubernetesQueries() []kubernetesShape {
	const hour, minute = time.Hour, time.Minute
	return []kubernetesShape{
		{"memory-by-node", day, minute, `sum by (node) (container_memory_working_set_bytes * on (namespace, pod) group_left (node) kube_pod_info)`},
		{"cpu-by-workload", 2 * day, 2 * minute, `sum by (workload) (rate(container_cpu_usage_seconds_total{container!=""}[5m])
			* on (namespace, pod) group_left (workload) namespace_workload_pod:kube_pod_owner:relabel{$namespace})`},
		{"cpu-of-requests", hour, minute, `sum by (namespace, pod) (rate(container_cpu_usage_seconds_total{container!=""}[5m]))
			/ sum by (namespace, pod) (kube_pod_container_resource_requests{$namespace, resource="cpu"})`},
		{"cpu-by-namespace", 2 * day, 2 * minute, `sum by (namespace) (rate(container_cpu_usage_seconds_total[5m]))`},
		{"cpu-share", day, minute, `sum(rate(container_cpu_usage_seconds_total{container!="", $namespace}[5m])) / sum(rate(container_cpu_usage_seconds_total{container!=""}[5m]))`},
		{"top-memory", 6 * hour, minute, `topk(10, sum by (namespace, pod) (container_memory_working_set_bytes{container!=""}))`},
		{"pods-without-restarts", 6 * hour, minute, `count by (namespace) (kube_pod_info unless on (namespace, pod) kube_pod_container_status_restarts_total > 0)`},
		{"dashboard-cluster-memory", 6 * hour, minute, `sum(max by (cluster, namespace, pod, container) (container_memory_working_set_bytes{$cadvisor, $cluster, container!=""})) by (namespace)`},
		{"dashboard-cluster-network", day, minute, `sum((8 * rate(container_network_receive_bytes_total{$cadvisor, $cluster, namespace=~".+"}[4m]))) by (namespace)`},
		{"dashboard-cluster-pods", 0, 0, `sum(kube_pod_owner{job="kube-state-metrics", $cluster}) by (namespace)`},
		{"dashboard-namespace-network", 6 * hour, minute, `sum by (pod) ((8 * rate(container_network_receive_bytes_total{$cluster, namespace=~"payments"}[4m]))
			* on (cluster, namespace, pod) group_left () topk by (cluster, namespace, pod) (1, max by (cluster, namespace, pod) (kube_pod_info{host_network="false"})))`},
		{"dashboard-pod-memory", day, minute, `sum(max by (cluster, namespace, pod, container) (container_memory_working_set_bytes{$cadvisor, $cluster, $pod, container!="", image!=""})) by (container)`},
		{"dashboard-pod-throttling", hour, minute, `sum(increase(container_cpu_cfs_throttled_periods_total{$cadvisor, $pod, container!="", $cluster}[4m])) by (container)
			/ sum(increase(container_cpu_cfs_periods_total{$cadvisor, $pod, container!="", $cluster}[4m])) by (container)`},
		{"rule-cpu", 0, 0, `sum by (cluster, namespace, pod, container) (rate(container_cpu_usage_seconds_total{$cadvisor, image!=""}[5m]))
			* on (cluster, namespace, pod) group_left (node) topk by (cluster, namespace, pod) (1, max by (cluster, namespace, pod, node) (kube_pod_info{node!=""}))`},
		{"rule-memory", 0, 0, `container_memory_working_set_bytes{$cadvisor, image!=""}
			* on (cluster, namespace, pod) group_left (node) topk by (cluster, namespace, pod) (1, max by (cluster, namespace, pod, node) (kube_pod_info{node!=""}))`},
		{"rule-requests", 0, 0, `sum by (namespace, cluster) (sum by (namespace, pod, cluster) (
			max by (namespace, pod, container, cluster) (kube_pod_container_resource_requests{resource="memory", job="kube-state-metrics"})
			* on (namespace, pod, cluster) group_left () max by (namespace, pod, cluster) (kube_pod_status_phase{phase=~"Pending|Running"} == 1)))`},
	}
}

// kubernetesReports returns the capacity and cost reports for 30 days of data.
func kubernetesReports() []kubernetesShape {
	const month, hour = 30 * day, time.Hour
	return []kubernetesShape{
		{"memory-by-node", month, hour, `sum by (node) (container_memory_working_set_bytes * on (namespace, pod) group_left (node) kube_pod_info)`},
		{"cpu-by-workload", month, hour, `sum by (workload) (rate(container_cpu_usage_seconds_total{container!=""}[1h])
			* on (namespace, pod) group_left (workload) namespace_workload_pod:kube_pod_owner:relabel{$namespace})`},
		{"cpu-by-namespace", month, hour, `sum by (namespace) (rate(container_cpu_usage_seconds_total{container!=""}[1h]))`},
		{"cpu-of-requests", month, hour, `sum by (namespace) (rate(container_cpu_usage_seconds_total{container!=""}[1h]))
			/ sum by (namespace) (kube_pod_container_resource_requests{resource="cpu"})`},
		{"mean-memory", month, hour, `sum by (namespace) (avg_over_time(container_memory_working_set_bytes{container!=""}[1h]))`},
		{"peak-memory", month, hour, `max by (container) (max_over_time(container_memory_working_set_bytes{$namespace, container!=""}[1h]))`},
		{"daily-traffic", month, day, `sum by (namespace) (increase(container_network_receive_bytes_total[1d]))`},
		{"pods", month, hour, `count by (namespace) (kube_pod_info)`},
	}
}
