kubernetes:
  kubeconfig: &kubeconfig /var/run/secrets/kubernetes.io/serviceaccount/kubeconfig
  namespaces: [kube-system] # the objects of the stack belong to another test
selfAlerts: true
rollout:
  minReadySeconds: 2
prometheusConfig:
  global:
    scrape_interval: 10s
  scrape_configs:
  - job_name: compared-nodes
    scheme: https
    tls_config: {insecure_skip_verify: true}
    kubernetes_sd_configs: [{role: node, kubeconfig_file: *kubeconfig}]
    relabel_configs: &labels
    - action: labelmap
      regex: __meta_kubernetes_(namespace|node_name|node_address_.+|service_name|endpoint_port_name|pod_(?:name|ip|uid|ready|node_name|container_name|label_.+))
  - job_name: compared-pods
    sample_limit: 1 # the dashboards must not depend on these jobs
    kubernetes_sd_configs: [{role: pod, kubeconfig_file: *kubeconfig, namespaces: {names: [kube-system]}}]
    relabel_configs: *labels
  - job_name: compared-endpoints
    sample_limit: 1
    kubernetes_sd_configs: [{role: endpoints, kubeconfig_file: *kubeconfig, namespaces: {names: [kube-system]}}]
    relabel_configs: *labels
