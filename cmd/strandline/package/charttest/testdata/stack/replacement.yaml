auth: {existingSecret: own-tokens}
config: {external-url: https://metrics.example}
monitoring:
  nodeExporter: {namespace: monitoring} # that of the release is restricted
  alerts:
    overrides:
      PodCrashLooping: {for: 0s}
  alertmanager:
    config:
      route: {group_wait: 1s, group_interval: 5s}
      receivers:
      - {name: default, webhook_configs: [{url: "http://10.88.0.21:25452/pager"}]}
      - {name: watchdog, webhook_configs: [{url: "http://10.88.0.21:25452/heartbeat"}]}
