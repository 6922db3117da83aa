# Values for taking over from kube-prometheus-stack before you uninstall it. Add your receivers in another file, and keep
# your other values with --reset-then-reuse-values. See `strandline manual kubernetes-stack`.
monitoring:
  enabled: true

kubernetes:
  # Ignore the stack's own rules and monitors, which the chart replaces, but run all others. The monitor of the stack's
  # node-exporter remains selected, because the chart's node-exporter cannot start while that one has the port.
  # A nameOverride of the stack or of its kube-state-metrics changes these label values.
  selector: app.kubernetes.io/part-of notin (kube-prometheus-stack, kube-state-metrics)
