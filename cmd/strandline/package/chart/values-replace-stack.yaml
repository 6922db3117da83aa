# Values for taking over from kube-prometheus-stack before you uninstall it. Add your receivers in another file, and keep
# your other values with --reset-then-reuse-values. See `strandline manual kubernetes`.
monitoring:
  enabled: true
  # The stack's node-exporter has port 9100 until it is uninstalled.
  nodeExporter: {port: 19100}

kubernetes:
  # Ignore the stack's own rules and monitors, which the chart replaces, but run all others. A nameOverride in the stack
  # changes these label values.
  selector: app.kubernetes.io/part-of notin (kube-prometheus-stack, kube-state-metrics, prometheus-node-exporter)
