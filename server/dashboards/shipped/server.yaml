title: Strandline server
description: What one or more servers take, answer and keep.
tags: [strandline]
range: 1h
variables:
- name: instance
  title: Server
  label: instance
  match: strandline_head_series
  multi: true
  all: true
rows:
- panels:
  - title: Takes writes
    type: number
    mappings:
    - {value: "0", text: "yes", color: green}
    - {value: "1", text: "no: the disk is full", color: red}
    queries:
    - expr: max(strandline_read_only{instance=~"$instance"})
      instant: true
  - title: Samples stored
    type: number
    unit: samples/s
    queries:
    - expr: sum(rate(strandline_samples_applied_total{instance=~"$instance"}[$__rate_interval]))
  - title: Series
    type: number
    unit: number
    queries:
    - expr: sum(strandline_head_series{instance=~"$instance"})
  - title: Queries
    type: number
    unit: queries/s
    queries:
    - expr: sum(rate(strandline_queries_total{instance=~"$instance"}[$__rate_interval]))
  - title: Requests that failed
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
  - title: Free disk
    type: number
    unit: bytes
    queries:
    - expr: min(strandline_disk_free_bytes{instance=~"$instance"})
- title: Writes
  panels:
  - title: Samples stored
    type: graph
    unit: samples/s
    queries:
    - expr: sum by (node, instance) (rate(strandline_samples_applied_total{instance=~"$instance"}[$__rate_interval]))
  - title: Write requests by answer
    type: graph
    unit: requests/s
    stack: normal
    queries:
    - expr: sum by (code) (rate(strandline_http_requests_total{instance=~"$instance",route="write"}[$__rate_interval]))
      legend: '{{code}}'
  - title: Samples that changed nothing, or something
    description: Duplicates are retries, and harmless. Those that overwrite had another value at their time.
    type: graph
    unit: samples/s
    queries:
    - expr: sum(rate(strandline_samples_duplicate_total{instance=~"$instance"}[$__rate_interval]))
      legend: duplicate
    - expr: sum(rate(strandline_samples_overwritten_total{instance=~"$instance"}[$__rate_interval]))
      legend: overwriting
    - expr: sum(rate(strandline_samples_too_old_total{instance=~"$instance"}[$__rate_interval]))
      legend: before the retention
  - title: Data received
    type: graph
    unit: bytes/s
    queries:
    - expr: sum(rate(strandline_ingest_compressed_bytes_total{instance=~"$instance"}[$__rate_interval]))
      legend: compressed
    - expr: sum(rate(strandline_ingest_body_bytes_total{instance=~"$instance"}[$__rate_interval]))
      legend: unpacked
- title: Queries and other requests
  panels:
  - title: 99 % of requests are answered within
    type: graph
    unit: seconds
    queries:
    - expr: histogram_quantile(0.99, sum by (route, le) (rate(strandline_http_request_duration_seconds_bucket{instance=~"$instance",route!="live"}[$__rate_interval]))) >= 0
      legend: '{{route}}'
  - title: Queries by what answered
    type: graph
    unit: queries/s
    stack: normal
    queries:
    - expr: sum by (engine) (rate(strandline_queries_total{instance=~"$instance"}[$__rate_interval]))
  - title: Time to the answer
    type: heatmap
    unit: seconds
    queries:
    - expr: sum by (le) (rate(strandline_http_request_duration_seconds_bucket{instance=~"$instance"}[$__rate_interval]))
  - title: Live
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
  - title: Blocks
    type: graph
    unit: bytes
    stack: normal
    queries:
    - expr: sum by (tier) (strandline_block_bytes{instance=~"$instance"})
  - title: Free disk
    type: graph
    unit: bytes
    min: 0
    queries:
    - expr: min by (node, instance, tier) (strandline_disk_free_bytes{instance=~"$instance"})
  - title: Log
    type: graph
    unit: bytes/s
    queries:
    - expr: sum by (node, instance) (rate(strandline_log_written_bytes_total{instance=~"$instance"}[$__rate_interval]))
  - title: Damage
    description: Blocks in quarantine, and times that the log was found damaged. The manual's page on recovery says what to do.
    type: graph
    unit: integer
    queries:
    - expr: sum by (node, instance) (strandline_blocks_quarantined{instance=~"$instance"})
      legend: '{{node}} {{instance}}: blocks'
    - expr: sum by (node, instance) (strandline_log_damaged_total{instance=~"$instance"})
      legend: '{{node}} {{instance}}: log'
- title: Process
  panels:
  - title: CPU
    type: graph
    unit: cores
    width: 8
    queries:
    - expr: rate(process_cpu_seconds_total{job="strandline",instance=~"$instance"}[$__rate_interval])
      legend: '{{node}} {{instance}}'
  - title: Memory
    type: graph
    unit: bytes
    width: 8
    queries:
    - expr: process_resident_memory_bytes{job="strandline",instance=~"$instance"}
      legend: '{{node}} {{instance}}'
  - title: Open files
    type: graph
    unit: ratio
    width: 8
    description: Of those that the system lets it open.
    queries:
    - expr: process_open_fds{job="strandline",instance=~"$instance"} / process_max_fds{job="strandline",instance=~"$instance"}
      legend: '{{node}} {{instance}}'
