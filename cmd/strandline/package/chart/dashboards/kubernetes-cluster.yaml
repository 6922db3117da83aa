title: Kubernetes cluster
description: Capacity, usage and health of the whole cluster.
tags: [kubernetes]
range: 1h
links:
- {title: Namespace, dashboard: kubernetes-namespace}
- {title: Workload, dashboard: kubernetes-workload}
- {title: Pod, dashboard: kubernetes-pod}
- {title: Node, dashboard: kubernetes-node}
rows:
- panels:
  - title: CPU used
    description: Usage of all containers, relative to the allocatable CPU.
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{container!="",container!="POD"}[$__rate_interval])))
          / sum(max by (node) (kube_node_status_allocatable{resource="cpu"}))
  - title: CPU requested
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{resource="cpu"}
            or kube_pod_init_container_resource_requests{resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
          / sum(max by (node) (kube_node_status_allocatable{resource="cpu"}))
  - title: Memory used
    description: Working set of all containers, relative to the allocatable memory.
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (container_memory_working_set_bytes{container!="",container!="POD"}))
          / sum(max by (node) (kube_node_status_allocatable{resource="memory"}))
  - title: Memory requested
    type: gauge
    unit: ratio
    thresholds: [{color: green}, {value: 0.8, color: orange}, {value: 0.95, color: red}]
    queries:
    - expr: |-
        sum(max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{resource="memory"}
            or kube_pod_init_container_resource_requests{resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
          / sum(max by (node) (kube_node_status_allocatable{resource="memory"}))
  - title: Nodes not ready
    type: number
    unit: integer
    thresholds: [{color: green}, {value: 1, color: orange}]
    queries:
    - expr: sum(1 - max by (node) (kube_node_status_condition{condition="Ready",status="true"}))
  - title: Pending pods
    type: number
    unit: integer
    thresholds: [{color: green}, {value: 1, color: orange}]
    queries:
    - expr: sum(max by (namespace, pod) (kube_pod_status_phase{phase="Pending"}))
- title: Namespaces
  panels:
  - title: CPU usage
    type: graph
    unit: cores
    stack: normal
    queries:
    - expr: sum by (namespace) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{container!="",container!="POD"}[$__rate_interval])))
      legend: '{{namespace}}'
  - title: Memory usage
    description: The working set, which Kubernetes uses for eviction decisions.
    type: graph
    unit: bytes
    stack: normal
    queries:
    - expr: sum by (namespace) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{container!="",container!="POD"}))
      legend: '{{namespace}}'
  - title: Resources by namespace
    type: table
    sortBy: Memory
    sortDesc: true
    overrides:
    - {name: CPU, unit: cores, decimals: 3}
    - {name: CPU requests, unit: cores, decimals: 3}
    - {name: Memory, unit: bytes, decimals: 2}
    - {name: Memory requests, unit: bytes, decimals: 2}
    - {name: Memory limits, unit: bytes, decimals: 2}
    - name: namespace
      links:
      - {title: Namespace, dashboard: kubernetes-namespace, variables: {namespace: '{{namespace}}'}}
    queries:
    - expr: sum by (namespace) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{container!="",container!="POD"}[$__rate_interval])))
      name: CPU
    - expr: |-
        sum by (namespace) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{resource="cpu"}
            or kube_pod_init_container_resource_requests{resource="cpu"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
      name: CPU requests
    - expr: sum by (namespace) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{container!="",container!="POD"}))
      name: Memory
    - expr: |-
        sum by (namespace) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_requests{resource="memory"}
            or kube_pod_init_container_resource_requests{resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
      name: Memory requests
    - expr: |-
        sum by (namespace) (max by (node, namespace, pod, container) (
            kube_pod_container_resource_limits{resource="memory"}
            or kube_pod_init_container_resource_limits{resource="memory"}
              and on (namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"})
          and on (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1))
      name: Memory limits
- title: Nodes
  panels:
  - title: Resources by node
    type: table
    sortBy: Memory
    sortDesc: true
    overrides:
    - {name: CPU, unit: cores, decimals: 3}
    - {name: Allocatable CPU, unit: cores, decimals: 3}
    - {name: Memory, unit: bytes, decimals: 2}
    - {name: Allocatable memory, unit: bytes, decimals: 2}
    - name: node
      links:
      - {title: Node, dashboard: kubernetes-node, variables: {node: '{{node}}'}}
    queries:
    - expr: sum by (node) (max by (node, namespace, pod, container, id) (rate(container_cpu_usage_seconds_total{container!="",container!="POD"}[$__rate_interval])))
      name: CPU
    - expr: max by (node) (kube_node_status_allocatable{resource="cpu"})
      name: Allocatable CPU
    - expr: sum by (node) (max by (node, namespace, pod, container) (container_memory_working_set_bytes{container!="",container!="POD"}))
      name: Memory
    - expr: max by (node) (kube_node_status_allocatable{resource="memory"})
      name: Allocatable memory
- title: Health
  panels:
  - title: Pods by phase
    type: graph
    unit: integer
    stack: normal
    queries:
    - expr: sum by (phase) (max by (namespace, pod, phase) (kube_pod_status_phase))
      legend: '{{phase}}'
  - title: Container restarts
    type: graph
    unit: number
    queries:
    - expr: |-
        sum by (namespace) (max by (namespace, pod, container) (
          increase(kube_pod_container_status_restarts_total[$__rate_interval])
          or increase(kube_pod_init_container_status_restarts_total[$__rate_interval])))
      legend: '{{namespace}}'
  - title: Waiting containers
    type: table
    overrides:
    - name: pod
      links:
      - {title: Pod, dashboard: kubernetes-pod, variables: {namespace: '{{namespace}}', pod: '{{pod}}'}}
    queries:
    - expr: |-
        max by (namespace, pod, container, reason) (
          kube_pod_container_status_waiting_reason
          or kube_pod_init_container_status_waiting_reason) == 1
      name: Waiting
