title: Visualizations
rows:
- panels:
  - title: Requests
    type: graph
    scale: log
    legendValues: [min, avg, max, last]
    sortBy: max
    sortDesc: true
    queries:
    - expr: sum by (service) (rate(http_requests_total[5m]))
  - title: Load
    type: timeline
    thresholds: [{color: green}, {value: 100, color: orange}, {value: 200, color: red}]
    queries:
    - expr: sum by (service) (rate(http_requests_total[5m]))
  - title: Requests per step
    type: graph
    draw: bars
    stack: normal
    minStep: 2m
    queries:
    - expr: sum by (service) (increase(http_requests_total[$__interval]))
  - title: Total
    type: graph
    draw: points
    minStep: 1m
    queries:
    - expr: sum(rate(http_requests_total[5m]))
