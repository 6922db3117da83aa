title: Everything
description: Every key has a value here.
tags: [a, b c]
range: 6h
from: now-6M
interval: 30s
links:
- title: Docs
  url: https://example.org/
variables:
- name: region
  title: Region
  label: region
  match: up{job="x"}
  texts:
    eu: Europe
  regex: ^(..)-
  multi: true
  all: true
  allValue: .*
  default: [$__all]
- name: busiest
  query: topk(5, up)
  label: instance
  grafanaRegex: /^(?<text>[^:]+)/i
  sort: query
- name: env
  values: [prod, test]
  hidden: true
- name: window
  intervals: [auto, 5m]
- name: cluster
  constant: ""
- name: search
  textbox: api
- name: Filters
  filters: true
  default: [env|=|prod]
annotations:
- name: Alerts
  alerts: true
  match: '{severity="page"}'
  disabled: true
- name: Restarts
  query: process_start_time_seconds * 1000
  valueAsTime: true
  text: '{{instance}} restarted'
  color: orange
rows:
- title: Traffic
  collapsed: true
  repeat: region
  panels:
  - title: Requests
    type: graph
    description: all of them
    width: 12
    height: 9
    left: 0
    top: 1
    legend: right
    legendValues: [min, avg]
    sortBy: avg
    sortDesc: true
    range: 1d
    minStep: $window
    maxPoints: 100
    axisLabel: out (-) / in (+)
    unit: requests/s
    decimals: 0
    min: 0
    max: 1.5
    stack: normal
    scale: log
    draw: bars
    color: green
    thresholds:
    - {color: green}
    - {value: 0, color: orange}
    - {value: 1, color: red}
    mappings:
    - {value: "1", text: up}
    - {from: 2, to: 3, text: some}
    - {regex: a.*, color: red}
    - {empty: true, text: none}
    links:
    - title: Pods
      dashboard: pods
      variables:
        ns: '{{ns}}'
    queries:
    - name: in
      expr: sum(rate(a[$__rate_interval]))
      legend: '{{x}}'
      instant: true
      hidden: true
      interval: 1m
    overrides:
    - query: in
      title: In
      axis: right
      negate: true
      hidden: true
      unit: bytes
      decimals: 0
      min: 0
      max: 1
      stack: percent
      scale: linear
      draw: points
      color: blue
      thresholds:
      - {value: 1, color: red}
      mappings:
      - {value: "", text: x}
      links:
      - title: x
        url: /x
    - except: [in, out]
      hideFromLegend: true
      hideFromTooltip: true
    - name: out
      title: Out
    - regex: o.*
      negate: true
  - type: number
    repeat: region
    calculation: max
    label: version
    noSparkline: true
    from: now/d
    stepFactor: 2
    queries:
    - expr: up
      intervalVariable: window
  - type: text
    text: |
      # Hello
      you
  - type: table
    queries:
    - expr: up
    transformations:
    - type: joinByField
      field: instance
      mode: inner
    - type: organize
      include: [job, instance, Value]
      exclude: [job]
      order: [instance]
      rename:
        Value: up
