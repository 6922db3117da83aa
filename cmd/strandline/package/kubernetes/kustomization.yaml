# A three-node Strandline cluster. See `strandline manual kubernetes`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: metrics
resources:
- rbac.yaml
- scrape-accounts.yaml
- services.yaml
- dashboards.yaml
- nodes.yaml
- disruption.yaml
- networkpolicy.yaml
- rollout.yaml
configMapGenerator:
- name: strandline
  files: [strandline.yml, prometheus.yml]
images:
- name: strandline
  newTag: 0.8.0
