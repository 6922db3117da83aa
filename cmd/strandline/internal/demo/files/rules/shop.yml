groups:
  - name: shop-recording
    interval: 30s
    rules:
      - record: service:http_requests:rate5m
        expr: sum by (service) (rate(http_requests_total[5m]))
      - record: region:shop_revenue_dollars:increase1h
        expr: sum by (region) (increase(shop_revenue_dollars_total[1h]))

  # The windows are shorter than in production, so that the alerts fire soon.
  - name: shop-alerts
    interval: 5s
    rules:
      - alert: HighErrorRate
        expr: sum by (service) (rate(http_requests_total{service="checkout",code=~"5.."}[30s])) / sum by (service) (rate(http_requests_total{service="checkout"}[30s])) > 0.05
        for: 5s
        labels: {severity: page}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.service }} are failing'
          description: Click "What else changed?" to find the cause.
      - alert: HighLatency
        expr: histogram_quantile(0.95, sum by (service, le) (rate(http_request_duration_seconds_bucket{service="checkout"}[30s]))) > 2
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: The 95th percentile of the latency of {{ $labels.service }} is {{ $value | humanizeDuration }}
          description: Click "What else changed?" to find the cause.
      - alert: NoOrders
        expr: sum(increase(shop_orders_total[10m])) == 0
        labels: {severity: page}
        annotations:
          summary: The shop has completed no order for 10 minutes
      - alert: DiskAlmostFull
        expr: host_disk_usage_ratio > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} full
