title: Kubernetes node
description: Capacity, conditions and pods of a node.
tags: [kubernetes]
range: 1h
links:
- {title: Cluster, dashboard: kubernetes-cluster}
- {title: Namespace, dashboard: kubernetes-namespace}
- {title: Workload, dashboard: kubernetes-workload}
- {title: Pod, dashboard: kubernetes-pod}
variables:
- name: node
  title: Node
  label: node
  match: kube_node_info
rows:
- panels:
  - title: CPU used
    description: Usage of all containers, relative to the allocatable CPU.
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{node="$node",container!="",container!="POD"}[$__rate_interval])))
          / sum(max by (node) (kube_node_status_allocatable{node="$node",resource="cpu"}))
  - title: CPU requested
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{node="$node",resource="cpu"}
            or kube_pod_init_container_resource_requests{node="$node",resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
          / sum(max by (node) (kube_node_status_allocatable{node="$node",resource="cpu"}))
  - title: Memory used
    description: Working set of all containers, relative to the allocatable memory.
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (container_memory_working_set_bytes{node="$node",container!="",container!="POD"}))
          / sum(max by (node) (kube_node_status_allocatable{node="$node",resource="memory"}))
  - title: Memory requested
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{node="$node",resource="memory"}
            or kube_pod_init_container_resource_requests{node="$node",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
          / sum(max by (node) (kube_node_status_allocatable{node="$node",resource="memory"}))
  - title: Pod capacity used
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: sum(max by (node) (kubelet_running_pods{node="$node"})) / sum(max by (node) (kube_node_status_allocatable{node="$node",resource="pods"}))
  - title: Kubelet version
    type: number
    label: kubelet_version
    queries:
    - expr: max by (kubelet_version) (kube_node_info{node="$node"})
      instant: true
- title: Pods
  panels:
  - title: CPU usage
    type: graph
    unit: cores
    stack: normal
    queries:
    - expr: sum by (namespace, pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{node="$node",container!="",container!="POD"}[$__rate_interval])))
      legend: '{{namespace}}/{{pod}}'
  - title: Memory usage
    description: The working set, which Kubernetes uses for eviction decisions.
    type: graph
    unit: bytes
    stack: normal
    queries:
    - expr: sum by (namespace, pod) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{node="$node",container!="",container!="POD"}))
      legend: '{{namespace}}/{{pod}}'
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
      - {title: Pod, dashboard: kubernetes-pod, variables: {namespace: '{{namespace}}', pod: '{{pod}}'}}
    queries:
    - expr: sum by (namespace, pod) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{node="$node",container!="",container!="POD"}[$__rate_interval])))
      name: CPU
    - expr: |-
        sum by (namespace, pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{node="$node",resource="cpu"}
            or kube_pod_init_container_resource_requests{node="$node",resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
      name: CPU requests
    - expr: sum by (namespace, pod) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{node="$node",container!="",container!="POD"}))
      name: Memory
    - expr: |-
        sum by (namespace, pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{node="$node",resource="memory"}
            or kube_pod_init_container_resource_requests{node="$node",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
      name: Memory requests
    - expr: |-
        sum by (namespace, pod) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_limits{node="$node",resource="memory"}
            or kube_pod_init_container_resource_limits{node="$node",resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
      name: Memory limits
- title: Health
  panels:
  - title: Conditions
    type: timeline
    mappings: [{value: 1, text: "true", color: blue}, {value: 0, text: "false", color: grey}]
    queries:
    - expr: max by (condition) (kube_node_status_condition{node="$node",status="true"})
      legend: '{{condition}}'
  - title: Network traffic
    description: Pods that use the host network are omitted, because each reports all traffic of its node.
    type: graph
    unit: bytes/s
    overrides: [{name: sent, negate: true}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, interface) (rate(container_network_receive_bytes_total{node="$node",pod!=""}[$__rate_interval]))
          unless on (namespace, pod) last_over_time(kube_pod_info{node="$node",host_network="true"}[$__rate_interval]))
      legend: received
    - expr: |-
        sum(max by (node, namespace, pod, interface) (rate(container_network_transmit_bytes_total{node="$node",pod!=""}[$__rate_interval]))
          unless on (namespace, pod) last_over_time(kube_pod_info{node="$node",host_network="true"}[$__rate_interval]))
      legend: sent
