title: Kubernetes pod
description: Resource usage and state of the containers of a pod.
tags: [kubernetes]
range: 1h
links:
- {title: Cluster, dashboard: kubernetes-cluster}
- {title: Namespace, dashboard: kubernetes-namespace}
- {title: Workload, dashboard: kubernetes-workload}
- {title: Node, dashboard: kubernetes-node}
variables:
- name: namespace
  title: Namespace
  label: namespace
  match: kube_pod_info
- name: pod
  title: Pod
  label: pod
  match: kube_pod_info{namespace="$namespace"}
rows:
- panels:
  - title: Phase
    type: number
    width: 6
    label: phase
    queries:
    - expr: max by (phase) (kube_pod_status_phase{namespace="$namespace",pod="$pod"}) == 1
      instant: true
  - title: Node
    type: number
    width: 6
    label: node
    queries:
    - expr: max by (node) (kube_pod_info{namespace="$namespace",pod="$pod"})
      instant: true
  - title: Age
    type: number
    unit: seconds
    width: 6
    queries:
    - expr: time() - max(kube_pod_start_time{namespace="$namespace",pod="$pod"})
      instant: true
  - title: Restarts
    type: number
    unit: integer
    width: 6
    thresholds: [{color: green}, {value: 1, color: orange}]
    queries:
    - expr: |-
        sum(max by (container) (
          kube_pod_container_status_restarts_total{namespace="$namespace",pod="$pod"}
          or kube_pod_init_container_status_restarts_total{namespace="$namespace",pod="$pod"}))
- title: Resources
  panels:
  - title: CPU usage
    type: graph
    unit: cores
    queries:
    - expr: sum by (container) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",pod="$pod",container!="",container!="POD"}[$__rate_interval])))
      legend: '{{container}}'
    - expr: |-
        sum by (container) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{namespace="$namespace",pod="$pod",resource="cpu"}
            or kube_pod_init_container_resource_requests{namespace="$namespace",pod="$pod",resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",pod="$pod",phase=~"Pending|Running"} == 1))
      legend: '{{container}} request'
    - expr: |-
        sum by (container) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_limits{namespace="$namespace",pod="$pod",resource="cpu"}
            or kube_pod_init_container_resource_limits{namespace="$namespace",pod="$pod",resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",pod="$pod",phase=~"Pending|Running"} == 1))
      legend: '{{container}} limit'
  - title: Memory usage
    type: graph
    unit: bytes
    queries:
    - expr: sum by (container) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",pod="$pod",container!="",container!="POD"}))
      legend: '{{container}}'
    - expr: |-
        sum by (container) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{namespace="$namespace",pod="$pod",resource="memory"}
            or kube_pod_init_container_resource_requests{namespace="$namespace",pod="$pod",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",pod="$pod",phase=~"Pending|Running"} == 1))
      legend: '{{container}} request'
    - expr: |-
        sum by (container) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_limits{namespace="$namespace",pod="$pod",resource="memory"}
            or kube_pod_init_container_resource_limits{namespace="$namespace",pod="$pod",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",pod="$pod",phase=~"Pending|Running"} == 1))
      legend: '{{container}} limit'
  - title: CPU throttling
    description: Fraction of scheduling periods in which the container reached its CPU limit.
    type: graph
    unit: ratio
    queries:
    - expr: |-
        sum by (container) (max by (node, namespace, pod, container, id) (rate(container_cpu_cfs_throttled_periods_total{namespace="$namespace",pod="$pod",container!="",container!="POD"}[$__rate_interval])))
          / sum by (container) (max by (node, namespace, pod, container, id) (rate(container_cpu_cfs_periods_total{namespace="$namespace",pod="$pod",container!="",container!="POD"}[$__rate_interval])))
      legend: '{{container}}'
  - title: Network traffic
    description: A pod that uses the host network reports all traffic of its node.
    type: graph
    unit: bytes/s
    overrides: [{name: sent, negate: true}]
    queries:
    - expr: sum(max by (node, namespace, pod, interface) (rate(container_network_receive_bytes_total{namespace="$namespace",pod="$pod",pod!=""}[$__rate_interval])))
      legend: received
    - expr: sum(max by (node, namespace, pod, interface) (rate(container_network_transmit_bytes_total{namespace="$namespace",pod="$pod",pod!=""}[$__rate_interval])))
      legend: sent
- title: Containers
  panels:
  - title: Readiness
    type: timeline
    mappings: [{value: 1, text: ready, color: green}, {value: 0, text: not ready, color: red}]
    queries:
    - expr: |-
        max by (container) (
          kube_pod_container_status_ready{namespace="$namespace",pod="$pod"}
          or kube_pod_init_container_status_ready{namespace="$namespace",pod="$pod"}
            and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
      legend: '{{container}}'
  - title: Last termination
    type: table
    width: 12
    queries:
    - expr: |-
        max by (container, reason) (
          kube_pod_container_status_last_terminated_reason{namespace="$namespace",pod="$pod"}
          or kube_pod_init_container_status_last_terminated_reason{namespace="$namespace",pod="$pod"}) == 1
      name: Terminated
