title: Strandline server
description: Ingestion, queries, storage and resource usage of Strandline servers.
tags: [strandline]
range: 1h
variables:
- name: instance
  title: Instance
  label: instance
  match: strandline_head_series
  multi: true
  all: true
rows:
- panels:
  - title: Accepting writes
    type: number
    mappings:
    - {value: "0", text: "Yes", color: green}
    - {value: "1", text: "No (disk full)", color: red}
    queries:
    - expr: max(strandline_read_only{instance=~"$instance"})
      instant: true
  - title: Ingestion rate
    type: number
    unit: samples/s
    queries:
    - expr: sum(rate(strandline_samples_applied_total{instance=~"$instance"}[$__rate_interval]))
  - title: Active series
    type: number
    unit: number
    queries:
    - expr: sum(strandline_head_series{instance=~"$instance"})
  - title: Query rate
    type: number
    unit: queries/s
    queries:
    - expr: sum(rate(strandline_queries_total{instance=~"$instance"}[$__rate_interval]))
  - title: HTTP 5xx rate
    type: number
    unit: ratio
    thresholds:
    - {color: green}
    - {value: 0.001, color: orange}
    - {value: 0.01, color: red}
    queries:
    - expr: |-
        (sum(rate(strandline_http_requests_total{instance=~"$instance",code=~"5.."}[$__rate_interval])) or vector(0))
          / sum(rate(strandline_http_requests_total{instance=~"$instance"}[$__rate_interval]))
  - title: Free disk space
    type: number
    unit: bytes
    queries:
    - expr: min(strandline_disk_free_bytes{instance=~"$instance"})
- title: Writes
  panels:
  - title: Ingestion rate
    type: graph
    unit: samples/s
    queries:
    - expr: sum by (node, instance) (rate(strandline_samples_applied_total{instance=~"$instance"}[$__rate_interval]))
  - title: Write requests by status code
    type: graph
    unit: requests/s
    stack: normal
    queries:
    - expr: sum by (code) (rate(strandline_http_requests_total{instance=~"$instance",route="write"}[$__rate_interval]))
      legend: '{{code}}'
  - title: Duplicate, overwritten and expired samples
    description: Duplicates come from retries and are harmless. A sample is overwritten when a different value arrives for the same timestamp. Samples older than the retention period are dropped.
    type: graph
    unit: samples/s
    queries:
    - expr: sum(rate(strandline_samples_duplicate_total{instance=~"$instance"}[$__rate_interval]))
      legend: duplicate
    - expr: sum(rate(strandline_samples_overwritten_total{instance=~"$instance"}[$__rate_interval]))
      legend: overwritten
    - expr: sum(rate(strandline_samples_too_old_total{instance=~"$instance"}[$__rate_interval]))
      legend: older than retention
  - title: Data received
    type: graph
    unit: bytes/s
    queries:
    - expr: sum(rate(strandline_ingest_compressed_bytes_total{instance=~"$instance"}[$__rate_interval]))
      legend: compressed
    - expr: sum(rate(strandline_ingest_body_bytes_total{instance=~"$instance"}[$__rate_interval]))
      legend: uncompressed
- title: Queries and other requests
  panels:
  - title: Request latency by route (p99)
    type: graph
    unit: seconds
    queries:
    - expr: histogram_quantile(0.99, sum by (route, le) (rate(strandline_http_request_duration_seconds_bucket{instance=~"$instance",route!="live"}[$__rate_interval]))) >= 0
      legend: '{{route}}'
  - title: Queries by engine
    type: graph
    unit: queries/s
    stack: normal
    queries:
    - expr: sum by (engine) (rate(strandline_queries_total{instance=~"$instance"}[$__rate_interval]))
  - title: Request latency distribution
    type: heatmap
    unit: seconds
    queries:
    - expr: sum by (le) (rate(strandline_http_request_duration_seconds_bucket{instance=~"$instance"}[$__rate_interval]))
  - title: Live queries
    type: graph
    unit: number
    queries:
    - expr: sum(strandline_live_client_subscriptions{instance=~"$instance"})
      legend: subscriptions
    - expr: sum(strandline_live_queries{instance=~"$instance"})
      legend: distinct queries
    - expr: sum(strandline_live_slow_clients{instance=~"$instance"})
      legend: slow clients
- title: Storage
  panels:
  - title: Block size by tier
    type: graph
    unit: bytes
    stack: normal
    queries:
    - expr: sum by (tier) (strandline_block_bytes{instance=~"$instance"})
  - title: Free disk space
    type: graph
    unit: bytes
    min: 0
    queries:
    - expr: min by (node, instance, tier) (strandline_disk_free_bytes{instance=~"$instance"})
  - title: WAL write rate
    type: graph
    unit: bytes/s
    queries:
    - expr: sum by (node, instance) (rate(strandline_log_written_bytes_total{instance=~"$instance"}[$__rate_interval]))
  - title: Corruption
    description: Quarantined blocks and detected WAL corruptions. For recovery steps, run `strandline manual recovery`.
    type: graph
    unit: integer
    queries:
    - expr: sum by (node, instance) (strandline_blocks_quarantined{instance=~"$instance"})
      legend: '{{node}} {{instance}}: blocks'
    - expr: sum by (node, instance) (strandline_log_damaged_total{instance=~"$instance"})
      legend: '{{node}} {{instance}}: WAL'
- title: Remote write
  panels:
  - title: Remote write lag
    type: graph
    unit: seconds
    width: 8
    description: Time since the oldest unsent sample was written. It is empty unless the remote-write setting is enabled.
    queries:
    - expr: max by (destination) (strandline_remote_write_lag_seconds{instance=~"$instance"})
      legend: '{{destination}}'
  - title: Forwarded samples
    type: graph
    unit: samples/s
    width: 8
    queries:
    - expr: sum by (destination) (rate(strandline_remote_write_samples_total{instance=~"$instance"}[$__rate_interval]))
      legend: '{{destination}}'
  - title: Samples rejected by destinations
    type: graph
    unit: samples/s
    width: 8
    queries:
    - expr: sum by (destination) (rate(strandline_remote_write_rejected_samples_total{instance=~"$instance"}[$__rate_interval]))
      legend: '{{destination}}'
- title: Process
  panels:
  - title: CPU usage
    type: graph
    unit: cores
    width: 8
    queries:
    - expr: rate(process_cpu_seconds_total{job="strandline",instance=~"$instance"}[$__rate_interval])
      legend: '{{node}} {{instance}}'
  - title: Memory usage
    type: graph
    unit: bytes
    width: 8
    queries:
    - expr: process_resident_memory_bytes{job="strandline",instance=~"$instance"}
      legend: '{{node}} {{instance}}'
  - title: File descriptor usage
    type: graph
    unit: ratio
    width: 8
    description: Open file descriptors as a percentage of the process limit.
    queries:
    - expr: process_open_fds{job="strandline",instance=~"$instance"} / process_max_fds{job="strandline",instance=~"$instance"}
      legend: '{{node}} {{instance}}'
