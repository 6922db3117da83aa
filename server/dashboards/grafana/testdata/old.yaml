# old-shop
# : variable "filters": the filter "n" > is omitted because it is not a label matcher
# : options of annotation Deploys not applied: annotation.step=5m
# Load: the queries specify different steps: all of them use the largest
# Load: the panel's alert is omitted: add it to a rule file
# Help: HTML markup is removed; only the text is imported
# Alerts, Logs: the panel is omitted: it has no PromQL query
# Logs: query A is omitted: its data source is Loki
title: Old shop
tags: [shop]
range: 6h
links:
- title: Runbook
  url: https://example.org/run?x=${host}
variables:
- name: host
  label: instance
  match: node_load1
  grafanaRegex: /(.*):9100/
  multi: true
  all: true
- name: step
  intervals: [auto, 1m, 5m, 1h]
  default: [5m]
- name: top
  query: topk(3, sum by (handler) (rate(http_requests_total[5m])))
  grafanaRegex: /handler="([^"]+)"/
  sort: query
- name: filters
  filters: true
  default: [env|=~|a|b]
annotations:
- name: Deploys
  query: changes(version[1m])
rows:
- title: Load of ${host}
  repeat: host
  panels:
  - title: Load
    type: graph
    width: 16
    height: 7
    legend: right
    stepFactor: 2
    axisLabel: load
    unit: number
    min: 0
    stack: normal
    thresholds:
    - {value: 8, color: red}
    queries:
    - expr: node_load1{instance=~"${host}"}
      legend: one
    - expr: avg_over_time(node_load1{instance=~"$host"}[$step])
      legend: '{{instance}}'
      intervalVariable: step
    overrides:
    - name: one
      color: red
    - regex: .*busy.*
      axis: right
      unit: percent
      min: 0
      max: 100
      stack: none
    - name: out
      negate: true
  - title: Free
    type: number
    width: 8
    height: 7
    calculation: avg
    unit: ratio
    decimals: 1
    thresholds:
    - {color: red}
    - {value: 0.1, color: orange}
    - {value: 0.2, color: green}
    mappings:
    - {empty: true, text: N/A}
    queries:
    - expr: min(node_filesystem_avail_bytes / node_filesystem_size_bytes)
  - type: number
    width: 8
    height: 7
    calculation: lastNotNull
    noSparkline: true
    unit: nodes
    queries:
    - expr: count(up)
- panels:
  - title: Hosts
    type: table
    width: 24
    height: 8
    queries:
    - expr: node_load1
    - expr: node_load5
    overrides:
    - regex: .*
      hidden: true
    - name: instance
      title: Host
      hidden: false
      links:
      - title: Details
        dashboard: abc
        variables:
          host: '{{value}}'
    - name: A
      title: Load
      hidden: false
      unit: number
      decimals: 2
      thresholds:
      - {color: green}
      - {value: 4, color: orange}
      - {value: 8, color: red}
  - title: Help
    type: text
    width: 24
    height: 8
    text: |-
      ## Help

      Ask [us](https://example.org/) & wait.
