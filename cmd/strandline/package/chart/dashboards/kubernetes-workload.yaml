title: Kubernetes workload
description: Resource usage of the pods of a Deployment, StatefulSet, DaemonSet or Job.
tags: [kubernetes]
range: 1h
links:
- {title: Cluster, dashboard: kubernetes-cluster}
- {title: Namespace, dashboard: kubernetes-namespace}
- {title: Pod, dashboard: kubernetes-pod}
- {title: Node, dashboard: kubernetes-node}
variables:
- name: namespace
  title: Namespace
  label: namespace
  match: kube_pod_info
- name: kind
  title: Kind
  values: [Deployment, StatefulSet, DaemonSet, Job]
- name: workload
  title: Workload
  label: owner_name
  match: '{__name__=~"kube_pod_owner|kube_replicaset_owner",namespace="$namespace",owner_kind="$kind"}'
rows:
- panels:
  - title: Pods
    type: number
    unit: integer
    width: 6
    queries:
    - expr: |-
        count(max by (namespace, pod) (kube_pod_info{namespace="$namespace"})
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
  - title: Ready pods
    type: number
    unit: integer
    width: 6
    queries:
    - expr: |-
        sum(max by (namespace, pod) (kube_pod_status_ready{namespace="$namespace",condition="true"})
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
  - title: CPU usage
    type: number
    unit: cores
    width: 6
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval]))
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
  - title: Memory usage
    type: number
    unit: bytes
    width: 6
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",container!="",container!="POD"})
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
- title: Pods
  panels:
  - title: CPU usage
    type: graph
    unit: cores
    stack: normal
    queries:
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval]))
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      legend: '{{pod}}'
  - title: Memory usage
    description: The working set, which Kubernetes uses for eviction decisions.
    type: graph
    unit: bytes
    stack: normal
    queries:
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",container!="",container!="POD"})
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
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
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval]))
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      name: CPU
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{namespace="$namespace",resource="cpu"}
            or kube_pod_init_container_resource_requests{namespace="$namespace",resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase=~"Pending|Running"} == 1)
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      name: CPU requests
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{namespace="$namespace",container!="",container!="POD"})
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      name: Memory
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{namespace="$namespace",resource="memory"}
            or kube_pod_init_container_resource_requests{namespace="$namespace",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase=~"Pending|Running"} == 1)
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      name: Memory requests
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_limits{namespace="$namespace",resource="memory"}
            or kube_pod_init_container_resource_limits{namespace="$namespace",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{namespace="$namespace",restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{namespace="$namespace",phase=~"Pending|Running"} == 1)
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      name: Memory limits
- title: Health
  panels:
  - title: CPU throttling
    description: Fraction of scheduling periods in which a container reached its CPU limit.
    type: graph
    unit: ratio
    queries:
    - expr: |-
        sum by (pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_cfs_throttled_periods_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval]))
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
          / sum by (pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_cfs_periods_total{namespace="$namespace",container!="",container!="POD"}[$__rate_interval]))
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      legend: '{{pod}}'
  - title: Container restarts
    type: graph
    unit: number
    queries:
    - expr: |-
        sum by (pod) (max by (namespace, pod, container) (
            increase(kube_pod_container_status_restarts_total{namespace="$namespace"}[$__rate_interval])
            or increase(kube_pod_init_container_status_restarts_total{namespace="$namespace"}[$__rate_interval]))
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      legend: '{{pod}}'
  - title: Network traffic
    description: Pods that use the host network are omitted, because each reports all traffic of its node.
    type: graph
    unit: bytes/s
    overrides: [{name: sent, negate: true}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, interface) (rate(container_network_receive_bytes_total{namespace="$namespace",pod!=""}[$__rate_interval]))
          unless on (namespace, pod) last_over_time(kube_pod_info{namespace="$namespace",host_network="true"}[$__rate_interval])
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      legend: received
    - expr: |-
        sum(max by (node, namespace, pod, interface) (rate(container_network_transmit_bytes_total{namespace="$namespace",pod!=""}[$__rate_interval]))
          unless on (namespace, pod) last_over_time(kube_pod_info{namespace="$namespace",host_network="true"}[$__rate_interval])
          and on (namespace, pod) (
            kube_pod_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}
            or kube_pod_owner{namespace="$namespace",owner_kind="ReplicaSet"} and on (owner_name) label_replace(
              kube_replicaset_owner{namespace="$namespace",owner_kind="$kind",owner_name="$workload"}, "owner_name", "$1", "replicaset", "(.+)")))
      legend: sent
