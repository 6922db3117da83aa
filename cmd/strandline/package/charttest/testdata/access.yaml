config:
  hosts: [metrics.example]
  tokens:
  - name: shop
    sha256: 0b8c263e7c84ac4ebcc82e9c481ed704c7bf748fbd3a7047837fc89fa871e89d
    role: editor
    team: shop
    scope: ['{n="1"}']
    expires: 2999-01-31
  oidc-providers:
  - issuer: https://10.88.0.1:25443
    ca-file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
    token-file: /var/run/secrets/kubernetes.io/serviceaccount/token
    audiences: [strandline]
    groups-claim: kubernetes.io.namespace
    mappings: [{group: metrics, role: read, scope: ['{n=~"2|3"}']}]
