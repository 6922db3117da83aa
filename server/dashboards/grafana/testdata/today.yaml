# today_1
# Requests: query E is omitted: its data source is __expr__
# Requests: overrides for fields matched byType "number" are omitted
# Requests: the series that were hidden by clicking the legend are shown
# Gone: the library panel is omitted because the file does not contain it; export the dashboard for sharing externally to include it
# Pods: transformation "sortBy" is omitted
# By code: a panel of type "piechart" is shown as a bar
# Logs: query A is omitted: its data source is loki
# Logs: the panel is omitted: it has no PromQL query
# Requests: options not applied: query.expression=$A*2, query.type=math, override.custom.lineStyle.fill=dash
title: Today
from: now/d
variables:
- name: prefix
  constant: shop
- name: env
  title: Environment
  values: [prod, test, 'a,b']
  texts:
    prod: Production
    test: Test
  default: [test]
- name: pod
  label: pod
  match: up{env="$env", a=~"b,c"}
  all: true
  allValue: .+
- name: version
  query: count by (version) (build_info)
  grafanaRegex: /"(.+)"/
  sort: query
- name: search
  textbox: abc
rows:
- panels:
  - title: Up
    type: number
    width: 4
    height: 3
    repeat: pod
    calculation: lastNotNull
    noSparkline: true
    mappings:
    - {value: "0", text: down, color: red}
    - {value: "1", text: up, color: green}
    - {from: 2, text: many}
    - {regex: x.*, text: X}
    - {empty: true, text: –}
    queries:
    - expr: up{pod="$pod"}
  - title: Version
    type: number
    width: 4
    height: 3
    calculation: name
    queries:
    - expr: build_info
      legend: '{{version}}'
- title: Traffic
  panels:
  - title: Requests
    type: graph
    width: 12
    height: 8
    legend: none
    axisLabel: "n"
    unit: requests/s
    min: 0
    stack: normal
    thresholds:
    - {value: 100, color: red}
    queries:
    - expr: rate(${prefix}_requests_total{pod=~"${pod:regex}"}[$__rate_interval])
    - name: C
      expr: latency_seconds{pod=~"$pod", env="$env"}
      legend: '{{pod}}'
      hidden: true
    overrides:
    - regex: .*
      links:
      - title: Pods
        dashboard: pods
        variables:
          pod: '{{pod}}'
    - query: C
      axis: right
      unit: seconds
      stack: none
    - regex: err.*
      color: red
  - title: Errors
    type: number
    width: 6
    height: 4
    calculation: avg
    unit: ratio
    max: 1
    thresholds:
    - {color: green}
    - {value: 0.05, color: red}
    queries:
    - expr: sum(rate(errors_total[$__range]))
- title: Closed
  collapsed: true
  panels:
  - title: Pods
    type: table
    width: 24
    height: 8
    queries:
    - expr: cpu
    - expr: memory
    - expr: disk
    transformations:
    - type: joinByField
      field: pod
    - type: organize
      exclude: [job]
      order: [pod, B, A]
      rename:
        A: CPU
        B: Memory
        pod: Pod
    overrides:
    - name: CPU
      unit: ratio
      thresholds:
      - {color: green}
      - {value: 0.8, color: yellow}
    - name: C
      hidden: true
  - title: Latency
    type: heatmap
    width: 12
    height: 8
    unit: seconds
    queries:
    - expr: sum by (le) (rate(latency_seconds_bucket[$__rate_interval]))
      legend: '{{le}}'
  - title: By code
    type: bar
    width: 12
    height: 8
    calculation: lastNotNull
    sortBy: query
    range: 1d
    queries:
    - expr: sum by (code) (increase(http_requests_total[$__range]))
  - title: The same
    type: graph
    width: 12
    height: 8
    queries:
    - expr: build_info
      legend: '{{version}}'
- panels:
  - type: text
    width: 24
    height: 2
    text: See **docs** of ${env}, <https://example.org>
