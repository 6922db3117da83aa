# Generated from the Helm chart by `make manifests`.
global:
  body_size_limit: 256MiB
  scrape_interval: 30s
scrape_configs:
- honor_labels: true
  job_name: kube-state-metrics
  kubernetes_sd_configs:
  - role: pod
    selectors:
    - label: app.kubernetes.io/name=kube-state-metrics
      role: pod
  relabel_configs:
  - action: keep
    regex: (http|http-metrics);Running
    source_labels:
    - __meta_kubernetes_pod_container_port_name
    - __meta_kubernetes_pod_phase
