title: Strandline cluster
description: Health, load and replication of all nodes in a cluster.
tags: [strandline]
range: 1h
rows:
- panels:
  - title: Nodes up
    type: number
    unit: integer
    queries:
    - expr: count(strandline_cluster_repairs_total)
  - title: Rule evaluators
    description: The number of nodes that evaluate rule groups.
    type: number
    unit: integer
    width: 8
    queries:
    - expr: sum(strandline_rule_evaluating{node!=""})
  - title: Ingestion rate
    type: number
    unit: samples/s
    description: Samples stored per second on the busiest node. Each sample is replicated to several nodes.
    queries:
    - expr: max(rate(strandline_samples_applied_total{node!=""}[$__rate_interval]))
  - title: Lowest free disk space
    type: number
    unit: bytes
    queries:
    - expr: min(strandline_disk_free_bytes{node!=""})
  - title: Read-only nodes
    type: number
    unit: integer
    thresholds:
    - {color: green}
    - {value: 1, color: red}
    queries:
    - expr: sum(strandline_read_only{node!=""})
- title: Nodes
  panels:
  - title: Nodes
    type: table
    height: 5
    queries:
    - name: Up since
      expr: max by (node, instance) (process_start_time_seconds{job="strandline",node!=""})
    - name: Series
      expr: sum by (node, instance) (strandline_head_series{node!=""})
    - name: Samples/s
      expr: sum by (node, instance) (rate(strandline_samples_applied_total{node!=""}[$__rate_interval]))
    - name: Blocks
      expr: sum by (node, instance) (strandline_block_bytes{node!=""})
    - name: Free disk
      expr: min by (node, instance) (strandline_disk_free_bytes{node!=""})
    - name: Memory
      expr: max by (node, instance) (process_resident_memory_bytes{job="strandline",node!=""})
    transformations:
    - type: organize
      order: [node, instance]
    overrides:
    - {name: Up since, unit: date}
    - {name: Samples/s, decimals: 1}
    - {name: Blocks, unit: bytes, decimals: 2}
    - {name: Free disk, unit: bytes, decimals: 2}
    - {name: Memory, unit: bytes, decimals: 2}
  - title: Ingestion rate
    type: graph
    unit: samples/s
    queries:
    - expr: sum by (node) (rate(strandline_samples_applied_total{node!=""}[$__rate_interval]))
  - title: Active series
    type: graph
    unit: number
    queries:
    - expr: sum by (node) (strandline_head_series{node!=""})
  - title: CPU usage
    type: graph
    unit: cores
    queries:
    - expr: sum by (node) (rate(process_cpu_seconds_total{job="strandline",node!=""}[$__rate_interval]))
  - title: HTTP requests
    type: graph
    unit: requests/s
    queries:
    - expr: sum by (node) (rate(strandline_http_requests_total{node!=""}[$__rate_interval]))
- title: Replication and distributed queries
  panels:
  - title: Block transfer rate
    description: Data copied from other nodes for repairs, replica catch-up and shard moves.
    type: graph
    unit: bytes/s
    queries:
    - expr: sum by (node) (rate(strandline_cluster_fetched_bytes_total[$__rate_interval]))
  - title: Pushed-down aggregations
    description: Aggregations that each node evaluated on behalf of other nodes.
    type: graph
    unit: ops/s
    queries:
    - expr: sum by (node) (rate(strandline_cluster_fragments_total[$__rate_interval]))
  - title: Repairs
    description: Corrupt blocks and shards that were restored from another replica since the node started.
    type: graph
    unit: integer
    queries:
    - expr: sum by (node) (strandline_cluster_repairs_total)
  - title: Diverged replicas
    description: Replicas that differed from the others and were replaced since the node started.
    type: graph
    unit: integer
    queries:
    - expr: sum by (node) (strandline_cluster_diverged_total)
