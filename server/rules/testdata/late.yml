groups:
- name: rates
  rules:
  - {record: 'instance:requests:rate1m', expr: 'rate(requests_total[1m])'}
  - {record: 'all:requests:rate1m', expr: 'sum(instance:requests:rate1m)'}
  - {record: 'instance:requests:low', expr: 'rate(requests_total[1m]) < 3'}
  - {record: 'all:up:absent', expr: 'absent_over_time(up[40s])'}
  - {record: 'instance:state', expr: 'up{instance="i0"}'}
  - {record: 'instance:state', expr: 'up{instance!="i0"}'}
  - {record: 'all:latency:rate1m', expr: 'sum(rate(latency[1m]))'}
  - {alert: Down, expr: up == 0, for: 30s}
- name: derived
  interval: 20s
  rules:
  - {record: 'all:requests:avg2m', expr: 'avg_over_time(all:requests:rate1m[2m])'}
  - {record: 'all:state:sum', expr: 'sum(instance:state)'}
  - {alert: Few, expr: 'all:state:sum < 3'}
- name: shifted
  query_offset: 20s
  rules:
  - {record: 'all:up:earlier', expr: 'max_over_time(sum(up offset 1m)[1m:10s])'}
