# A three-node Strandline cluster. See `strandline manual kubernetes`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- services.yaml
- nodes.yaml
- disruption.yaml
configMapGenerator:
- name: strandline
  files: [strandline.yml]
images:
- name: strandline
  newTag: latest
