# The released chart must accept these values.
kubernetes:
  kubeconfig: /var/run/secrets/kubernetes.io/serviceaccount/kubeconfig
  namespaces: [monitoring]
  scrape: [kubelet, cadvisor, kube-state-metrics] # the metrics of the API server are expensive
certificates: {provider: existing, existingSecret: own-certs}
rollout:
  minReadySeconds: 2
prometheusConfig:
  global: {scrape_interval: 10s, evaluation_interval: 10s}
