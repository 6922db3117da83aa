# Generated from the Helm chart by `make manifests`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strandline-dashboards
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
data:
  kubernetes-cluster.yaml: |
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
  kubernetes-namespace.yaml: |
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
  kubernetes-node.yaml: |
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
  kubernetes-pod.yaml: |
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
  kubernetes-workload.yaml: |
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
