# new-shop
# : tabs are converted to rows
# Hello: the panel is always shown: its condition is omitted
# Shared: the library panel is omitted because the file does not contain it; export the dashboard for sharing externally to include it
title: New shop
tags: [shop]
range: 30m
variables:
- name: job
  title: Job
  label: job
  match: up
  multi: true
  all: true
- name: code
  values: [2.., 5..]
  default: [5..]
  hidden: true
- name: window
  intervals: [5m, 1h]
- name: cluster
  constant: eu
- name: word
  textbox: ""
rows:
- title: First
- title: Traffic
  repeat: job
  panels:
  - title: Requests of $job
    type: graph
    description: all
    width: 16
    height: 9
    legend: right
    minStep: 30s
    unit: requests/s
    queries:
    - expr: rate(http_requests_total{job=~"$job", code=~"$code"}[$__rate_interval])
      legend: '{{code}}'
  - title: Jobs
    type: table
    width: 8
    height: 9
    queries:
    - expr: count by (job) (up)
    transformations:
    - type: organize
      rename:
        Value: Targets
- title: Second
  panels:
  - title: Hello
    type: text
    width: 12
    height: 5
    text: '# Hello'
