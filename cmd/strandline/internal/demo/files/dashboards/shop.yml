title: Shop
description: Orders, revenue, latency and hosts of a small shop. All data is generated.
tags: [demo]
range: 15m
interval: 5s
annotations:
- {name: Alerts, alerts: true}
rows:
- panels:
  - title: Active users
    type: number
    width: 6
    unit: integer
    queries:
    - expr: sum(shop_active_users)
  - title: Orders per minute
    type: number
    width: 6
    unit: integer
    queries:
    - expr: sum(exact_increase(shop_orders_total[1m]))
  - title: Revenue in the last hour, USD
    type: number
    width: 6
    unit: integer
    queries:
    - expr: round(sum(exact_increase(shop_revenue_dollars_total[1h])))
  - title: Failed checkouts
    type: number
    width: 6
    unit: ratio
    decimals: 1
    thresholds:
    - {color: green}
    - {value: 0.05, color: red}
    queries:
    - expr: sum(rate(http_requests_total{service="checkout",code=~"5.."}[$__rate_interval])) / sum(rate(http_requests_total{service="checkout"}[$__rate_interval]))
- title: Services
  panels:
  - title: Requests
    type: graph
    width: 8
    height: 6
    unit: requests/s
    min: 0
    queries:
    - expr: sum by (service) (rate(http_requests_total[$__rate_interval]))
  - title: Errors
    type: graph
    width: 8
    height: 6
    unit: ratio
    queries:
    - expr: sum by (service) (rate(http_requests_total{code=~"5.."}[$__rate_interval])) / sum by (service) (rate(http_requests_total[$__rate_interval]))
  - title: Latency, 95th percentile
    type: graph
    width: 8
    height: 6
    unit: seconds
    queries:
    - expr: histogram_quantile(0.95, sum by (service, le) (rate(http_request_duration_seconds_bucket[$__rate_interval])))
- title: Sales
  panels:
  # One query returns both totals, so that they are always from the same time.
  - title: Orders today
    description: The total of the counters of the shop's instances, most of which have been replaced, and the total in its ledger.
    type: number
    width: 8
    from: now/d
    unit: integer
    queries:
    - expr: sum by (job) (exact_increase({__name__=~"shop_(ledger_)?orders_total"}[$__range]))
      legend: '{{job}}'
      instant: true
  - title: Revenue today, USD
    description: The total of the counters of the shop's instances, most of which have been replaced, and the total in its ledger.
    type: number
    width: 8
    from: now/d
    unit: none
    decimals: 2
    queries:
    - expr: sum by (job) (exact_increase({__name__=~"shop_(ledger_)?revenue_dollars_total"}[$__range]))
      legend: '{{job}}'
      instant: true
  - title: Order counters by instance
    description: Each redeploy replaces the instances, and their counters start again.
    type: graph
    width: 8
    height: 4
    range: 1d
    legend: none
    queries:
    - expr: sum by (instance) (shop_orders_total)
  - title: Revenue per hour
    type: graph
    width: 16
    height: 6
    range: 7d
    minStep: 1h
    draw: bars
    stack: normal
    unit: USD
    queries:
    - expr: sum by (region) (exact_increase(shop_revenue_dollars_total[$__interval]))
    overrides:
    - {name: europe, color: green}
  - title: Active users by region
    type: graph
    width: 8
    height: 6
    range: 1d
    min: 0
    queries:
    - expr: sum by (region) (shop_active_users)
    overrides:
    - {name: europe, color: green}
- title: Hosts
  panels:
  - title: CPU
    type: graph
    width: 8
    height: 6
    min: 0
    queries:
    - expr: host_cpu_usage_ratio
  - title: Memory
    type: graph
    width: 8
    height: 6
    min: 0
    queries:
    - expr: host_memory_used_bytes
  - title: Disk space
    type: graph
    width: 8
    height: 6
    range: 1d
    min: 0
    max: 1
    queries:
    - expr: host_disk_usage_ratio
