title: Kubernetes namespace
description: Resource usage of the pods in a namespace.
tags: [kubernetes]
range: 1h
links:
- {title: Cluster, dashboard: kubernetes-cluster}
- {title: Workload, dashboard: kubernetes-workload}
- {title: Pod, dashboard: kubernetes-pod}
- {title: Node, dashboard: kubernetes-node}
variables:
- name: namespace
  title: Namespace
  label: namespace
  match: kube_pod_info
rows:
- panels:
  - title: Running pods
    type: number
    unit: integer
    queries:
    - expr: sum(max by (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase="Running"}))
  - title: Pending pods
    type: number
    unit: integer
    thresholds: [{color: green}, {value: 1, color: orange}]
    queries:
    - expr: sum(max by (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase="Pending"}))
  - title: Failed pods
    type: number
    unit: integer
    thresholds: [{color: green}, {value: 1, color: orange}]
    queries:
    - expr: sum(max by (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase="Failed"}))
  - title: Restarts in the last hour
    type: number
    unit: integer
    thresholds: [{color: green}, {value: 1, color: orange}]
    queries:
    - expr: |-
        round(sum(max by (namespace, pod, container) (
          increase(kube_pod_container_status_restarts_total{namespace="$namespace"}[1h])
          or increase(kube_pod_init_container_status_restarts_total{namespace="$namespace"}[1h]))))
  - title: CPU usage
    type: number
    unit: cores
    queries:
    - expr: sum(max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval])))
  - title: Memory usage
    type: number
    unit: bytes
    queries:
    - expr: sum(max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",container!="",container!="POD"}))
- title: Pods
  panels:
  - title: CPU usage
    type: graph
    unit: cores
    stack: normal
    queries:
    - expr: sum by (pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval])))
      legend: '{{pod}}'
  - title: Memory usage
    description: The working set, which Kubernetes uses for eviction decisions.
    type: graph
    unit: bytes
    stack: normal
    queries:
    - expr: sum by (pod) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",container!="",container!="POD"}))
      legend: '{{pod}}'
  - title: Resources by pod
    type: table
    sortBy: Memory
    sortDesc: true
    overrides:
    - {name: CPU, unit: cores, decimals: 3}
    - {name: CPU requests, unit: cores, decimals: 3}
    - {name: Memory, unit: bytes, decimals: 2}
    - {name: Memory requests, unit: bytes, decimals: 2}
    - {name: Memory limits, unit: bytes, decimals: 2}
    - name: pod
      links:
      - {title: Pod, dashboard: kubernetes-pod, variables: {pod: '{{pod}}'}}
    queries:
    - expr: sum by (pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval])))
      name: CPU
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{namespace="$namespace",resource="cpu"}
            or kube_pod_init_container_resource_requests{namespace="$namespace",resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase=~"Pending|Running"} == 1))
      name: CPU requests
    - expr: sum by (pod) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",container!="",container!="POD"}))
      name: Memory
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{namespace="$namespace",resource="memory"}
            or kube_pod_init_container_resource_requests{namespace="$namespace",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase=~"Pending|Running"} == 1))
      name: Memory requests
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_limits{namespace="$namespace",resource="memory"}
            or kube_pod_init_container_resource_limits{namespace="$namespace",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase=~"Pending|Running"} == 1))
      name: Memory limits
  - title: Waiting containers
    type: table
    overrides:
    - name: pod
      links:
      - {title: Pod, dashboard: kubernetes-pod, variables: {namespace: '{{namespace}}', pod: '{{pod}}'}}
    queries:
    - expr: |-
        max by (namespace, pod, container, reason) (
          kube_pod_container_status_waiting_reason{namespace="$namespace"}
          or kube_pod_init_container_status_waiting_reason{namespace="$namespace"}) == 1
      name: Waiting
- title: Network and storage
  panels:
  - title: Network traffic
    description: Pods that use the host network are omitted, because each reports all traffic of its node.
    type: graph
    unit: bytes/s
    overrides: [{name: sent, negate: true}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, interface) (rate(container_network_receive_bytes_total{namespace="$namespace",pod!=""}[$__rate_interval]))
          unless on (namespace, pod) last_over_time(kube_pod_info{namespace="$namespace",host_network="true"}[$__rate_interval]))
      legend: received
    - expr: |-
        sum(max by (node, namespace, pod, interface) (rate(container_network_transmit_bytes_total{namespace="$namespace",pod!=""}[$__rate_interval]))
          unless on (namespace, pod) last_over_time(kube_pod_info{namespace="$namespace",host_network="true"}[$__rate_interval]))
      legend: sent
  - title: Volume usage
    type: graph
    unit: ratio
    min: 0
    max: 1
    queries:
    - expr: |-
        max by (persistentvolumeclaim) (kubelet_volume_stats_used_bytes{namespace="$namespace"})
          / max by (persistentvolumeclaim) (kubelet_volume_stats_capacity_bytes{namespace="$namespace"})
      legend: '{{persistentvolumeclaim}}'
