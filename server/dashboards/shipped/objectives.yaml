title: SLOs
description: Error budgets and burn rates of the configured service level objectives.
tags: [slo]
range: 1d
variables:
- name: slo
  title: SLO
  label: slo
  match: slo:objective:ratio
  multi: true
  all: true
rows:
- panels:
  - title: SLOs
    type: table
    height: 5
    decimals: 2
    queries:
    - name: Target
      expr: max by (slo) (slo:objective:ratio{slo=~"$slo"})
    - name: Error budget remaining
      expr: min by (slo) (slo:error_budget_left:ratio{slo=~"$slo"})
    - name: Burn rate (1h)
      expr: max by (slo) (slo:burn_rate:ratio_rate1h{slo=~"$slo"})
    - name: Burn rate (6h)
      expr: max by (slo) (slo:burn_rate:ratio_rate6h{slo=~"$slo"})
    transformations:
    - type: organize
      order: [slo]
      rename: {slo: SLO}
    overrides:
    - {name: Target, unit: ratio, decimals: 2}
    - name: Error budget remaining
      unit: ratio
      thresholds:
      - {color: red}
      - {value: 0, color: orange}
      - {value: 0.25, color: green}
    - regex: Burn rate.*
      thresholds:
      - {color: green}
      - {value: 1, color: orange}
      - {value: 6, color: red}
  - title: Error budget remaining
    type: graph
    unit: ratio
    thresholds:
    - {value: 0, color: red}
    queries:
    - expr: slo:error_budget_left:ratio{slo=~"$slo"}
      legend: '{{slo}}'
  - title: Burn rate (1h)
    description: At a burn rate of 1, the error budget lasts exactly for the SLO window.
    type: graph
    unit: number
    thresholds:
    - {value: 1, color: orange}
    queries:
    - expr: slo:burn_rate:ratio_rate1h{slo=~"$slo"}
      legend: '{{slo}}'
  - title: Error rate (5m)
    type: graph
    unit: ratio
    queries:
    - expr: slo:sli_error:ratio_rate5m{slo=~"$slo"}
      legend: '{{slo}}'
  - title: Error rate (6h)
    type: graph
    unit: ratio
    queries:
    - expr: slo:sli_error:ratio_rate6h{slo=~"$slo"}
      legend: '{{slo}}'
