# Generated from the Helm chart by `make manifests`.
cluster-auto-add: true
cluster-idle-when-removed: true
config.file: /etc/strandline/prometheus.yml
dashboards: /etc/strandline-dashboards
data: /var/lib/strandline
insecure: true
kubernetes-kubelet-insecure-tls: true
kubernetes-objects: true
kubernetes-scrape:
- kubelet
- cadvisor
- apiserver
- kube-state-metrics
listen: 0.0.0.0:9595
tokens:
- file: /etc/strandline-tokens/admin
  name: admin
  role: admin
- file: /etc/strandline-tokens/read
  name: read
  role: read
- file: /etc/strandline-tokens/write
  name: write
  role: write
