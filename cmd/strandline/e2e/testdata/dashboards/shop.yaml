title: Shop
description: Traffic, latency and resource usage of the shop services.
tags: [shop]
range: 1h
variables:
- {name: service, title: Service, label: service, match: http_requests_total, multi: true, all: true}
rows:
- panels:
  - title: Requests
    type: number
    width: 5
    unit: requests/s
    queries:
    - expr: sum(rate(http_requests_total{service=~"$service"}[$__rate_interval]))
  - title: Latency (p99)
    type: number
    width: 5
    unit: seconds
    thresholds:
    - {color: green}
    - {value: 2, color: orange}
    queries:
    - expr: histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket{service=~"$service"}[$__rate_interval])))
  - title: Faster than 160 ms
    type: gauge
    unit: ratio
    thresholds:
    - {color: red}
    - {value: 0.5, color: orange}
    - {value: 0.7, color: green}
    queries:
    - expr: sum(rate(http_request_duration_seconds_bucket{service=~"$service", le="0.16"}[$__rate_interval])) / sum(rate(http_request_duration_seconds_bucket{service=~"$service", le="+Inf"}[$__rate_interval]))
  - title: Top services
    type: bar
    width: 10
    height: 4
    unit: requests/s
    queries:
    - expr: sum by (service) (rate(http_requests_total{service=~"$service"}[$__rate_interval]))
- title: Traffic
  panels:
  - title: Requests by service
    type: graph
    unit: requests/s
    queries:
    - expr: sum by (service) (rate(http_requests_total{service=~"$service"}[$__rate_interval]))
  - title: Latency distribution
    type: heatmap
    queries:
    - expr: sum by (le) (rate(http_request_duration_seconds_bucket{service=~"$service"}[$__rate_interval]))
- title: Resources
  panels:
  - title: Memory
    type: graph
    stack: normal
    legend: right
    queries:
    - expr: process_resident_memory_bytes{job="shop"}
  - title: Processes
    decimals: 1
    type: table
    width: 12
    queries:
    - {name: memory, expr: 'process_resident_memory_bytes{job="shop"}'}
    transformations:
    - {type: organize, exclude: [job]}
    overrides:
    - name: memory
      thresholds:
      - {value: 300000000, color: orange}
