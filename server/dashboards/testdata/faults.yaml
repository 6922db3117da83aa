titel: Shop
panels: []
rows:
- name: x
  panels:
  - 5
# f.yaml:1: unknown key "titel": use "title"
# f.yaml:2: unknown key "panels": panels must be inside a row: nest them under "rows:" and "- panels:"
# f.yaml:4: unknown key "name": use "title"
# f.yaml:6: found "5", expected a panel: use keys such as title and type
---
tags: {a: b}
# f.yaml:1: found a mapping, expected a list: start each item with "- "
---
title: x
variables:
- name: a b
  values: [x]
- name: job
  label: job
  constant: x
- name: job
  options: [a, b]
- name: w
  intervals: [5 min]
  allValue: x
- name: m
  query: up
  match: up
rows:
- repeat: nope
  panels:
  - title: CPU
    type: timeseries
    width: 25
    height: -1
    left: 1
    targets: []
    queries:
    - query: up
    - expr: up
      expr: up
      instant: 5
      interval: soon
  - title: Two
    type: graph
    left: 20
    top: 0
    width: 12
    repeat: w
    stack: 'true'
    min: 5
    max: 4
    decimals: 1.5
    unit: [x]
    thresholds: [{value: 5}, {color: red}]
    transformations: [{type: sort}]
# f.yaml:9: unknown key "options": use "values"
# f.yaml:24: unknown key "targets": use "queries"
# f.yaml:26: unknown key "query": use "expr"
# f.yaml:28: duplicate key "expr": remove one
# f.yaml:29: "5" is not a boolean: use true or false
# f.yaml:30: "soon" is not a duration: use a value such as 30s, 5m or 1h30m
# f.yaml:40: "1.5" is not an integer: use a value such as 8
# f.yaml:41: found a list, expected a single value
---
title: x
rows:
- panels:
  - title: T
    type: table
    min: high
    queries: {expr: up}
    thresholds:
    - {value: 5, color: amber}
    - {value: 4, color: red}
    mappings:
    - {value: 1, from: 1}
    - {text: x}
    transformations:
    - {type: merge, field: x, exclude: [a]}
    overrides:
    - {query: B, name: x, axis: left}
  - type: text
    text: hi
    queries: [{expr: ' '}]
    links:
    - {title: x, url: 'javascript:alert(1)'}
    - {url: /x}
  - type: graph
    links: /x
# f.yaml:6: "high" is not a number: use a value such as 0.5
# f.yaml:7: found a mapping, expected a list: start each item with "- "
# f.yaml:25: found "/x", expected a list: start each item with "- "
---
a: b: c
# f.yaml: invalid YAML: mapping values are not allowed in this context; quote strings that contain ": " or start with a special character
---
title: [
# f.yaml:1: invalid YAML: did not find expected node content; quote strings that contain ": " or start with a special character
---
# nothing
# f.yaml: the dashboard is empty: it requires at least "title: ..."
---
{"title": "Nodes", "schemaVersion": 39, "panels": []}
# f.yaml: this is a Grafana dashboard: convert it with `strandline dashboard import FILE --output NAME.yaml`
---
- title: x
# f.yaml:1: found a list, expected a dashboard: use keys such as title and description
---
title: x
variables:
- name: a b
  values: [x]
- name: job
  label: job
  constant: x
- name: job
  values: [a, b]
- name: w
  intervals: [5 min]
  allValue: x
- name: m
  query: up
  match: up
rows:
- repeat: nope
  panels:
  - title: CPU
    type: timeseries
    width: 25
    height: -1
    left: 1
    queries:
    - expr: up
  - title: Two
    type: graph
    left: 20
    top: 0
    width: 12
    repeat: w
    stack: 'true'
    min: 5
    max: 4
    decimals: 20
# f.yaml:3: name: "a b" is not a valid variable name: use letters, digits and _, and do not start with __
# f.yaml:5: variable "job": set exactly one of label, query, values, intervals, constant, textbox and filters as the source of its values
# f.yaml:8: duplicate variable "job": rename one of them
# f.yaml:11: variable "w": "5 min" is not a duration: use a value such as 5m, or auto
# f.yaml:12: variable "w": allValue requires the All option: add "all: true"
# f.yaml:15: variable "m": match can only be used together with "label"
# f.yaml:17: repeat: unknown variable "nope": use a name defined under "variables"
# f.yaml:19: panel "CPU": set both left and top, or neither
# f.yaml:20: type: unknown value "timeseries": use one of graph, number, gauge, table, bar, heatmap, timeline, text
# f.yaml:21: width: 25 is out of range: use 1 to 24 grid columns
# f.yaml:22: height: -1 is out of range: use 1 to 200
# f.yaml:26: panel "Two": does not fit in the 24 grid columns: reduce left (which starts at 0) or width
# f.yaml:26: panel "Two": repeated panels are positioned automatically: remove left and top, or remove repeat
# f.yaml:26: panel "Two": queries are missing: add "queries:" followed by "- expr: ..."
# f.yaml:32: stack: unknown value "true": use one of normal, percent, none
# f.yaml:33: min must be less than max: swap them, or remove one
# f.yaml:35: decimals: 20 is out of range: use 0 to 15
---
title: x
rows:
- panels:
  - title: T
    type: table
    thresholds:
    - {value: 5, color: amber}
    - {value: 4, color: red}
    - {color: red}
    - {value: 7}
    mappings:
    - {value: 1, from: 1}
    - {text: x}
    transformations:
    - {type: merge, field: x, exclude: [a]}
    overrides:
    - {query: B, name: x, axis: left}
    queries:
    - expr: up
  - type: text
    text: hi
    queries: [{expr: ' '}]
    links:
    - {title: x, url: 'javascript:alert(1)'}
    - {url: /x}
  - links: []
  - type: graph
    transformations: [{type: merge}]
# f.yaml:7: color: unknown value "amber": use one of green, yellow, orange, red, blue, purple, grey
# f.yaml:8: thresholds must be in ascending order: put the lower value first
# f.yaml:9: only the first threshold may omit its value: add a value
# f.yaml:10: a threshold requires a color: use {value: ..., color: ...}
# f.yaml:12: a mapping must specify the values it matches: set one of value, from and to, regex, or "empty: true"
# f.yaml:12: a mapping has no effect: set text or color
# f.yaml:13: a mapping must specify the values it matches: set one of value, from and to, regex, or "empty: true"
# f.yaml:15: field and mode apply only to joinByField, which requires a field: use {type: joinByField, field: ...}
# f.yaml:15: include, exclude, order and rename apply only to organize: put them in {type: organize, ...}
# f.yaml:17: an override must specify what it applies to: set one of query, name, regex and except
# f.yaml:17: query: unknown value "B": use one of A
# f.yaml:17: axis: unknown value "left": use one of right
# f.yaml:20: panel "": a text panel cannot have queries, and other panels cannot have text: split it into two panels
# f.yaml:22: expr: must not be empty: use a PromQL expression, such as "expr: up"
# f.yaml:24: url: "javascript:alert(1)" is not allowed: it must start with https://, http:// or /
# f.yaml:25: a link requires a title and either url or dashboard: use {title: ..., url: ...}
# f.yaml:26: panel "": type is missing: add one, such as "type: graph"
# f.yaml:26: panel "": queries are missing: add "queries:" followed by "- expr: ..."
# f.yaml:27: panel "": queries are missing: add "queries:" followed by "- expr: ..."
# f.yaml:27: panel "": transformations require a table: remove them, or set "type: table"
---
title: x
from: today
# f.yaml:2: from: "today" is not a relative time: use one such as now-6M, now/d or now-1w/w
