slo:
  - name: checkout
    target: 99.5
    window: 7d
    good: http_requests_total{service="checkout",code!~"5.."}
    total: http_requests_total{service="checkout"}
