# Generated from the Helm chart by `make manifests`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strandline-rollout
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: strandline-rollout
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
rules:
- apiGroups: [apps]
  resources: [statefulsets] # without resourceNames, in which Kustomize would substitute the name of its ConfigMap
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
- apiGroups: [""]
  resources: [pods]
  resourceNames: ["strandline-0","strandline-1","strandline-2","strandline-3","strandline-4","strandline-5","strandline-6","strandline-7","strandline-8","strandline-9","strandline-10","strandline-11","strandline-12","strandline-13","strandline-14","strandline-15","strandline-16","strandline-17","strandline-18","strandline-19","strandline-20","strandline-21","strandline-22","strandline-23","strandline-24","strandline-25","strandline-26","strandline-27","strandline-28","strandline-29","strandline-30","strandline-31"]
  verbs: [delete]
- apiGroups: [""]
  resources: [pods/eviction]
  resourceNames: ["strandline-0","strandline-1","strandline-2","strandline-3","strandline-4","strandline-5","strandline-6","strandline-7","strandline-8","strandline-9","strandline-10","strandline-11","strandline-12","strandline-13","strandline-14","strandline-15","strandline-16","strandline-17","strandline-18","strandline-19","strandline-20","strandline-21","strandline-22","strandline-23","strandline-24","strandline-25","strandline-26","strandline-27","strandline-28","strandline-29","strandline-30","strandline-31"]
  verbs: [create]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  resourceNames: ["data-strandline-3","data-strandline-4","data-strandline-5","data-strandline-6","data-strandline-7","data-strandline-8","data-strandline-9","data-strandline-10","data-strandline-11","data-strandline-12","data-strandline-13","data-strandline-14","data-strandline-15","data-strandline-16","data-strandline-17","data-strandline-18","data-strandline-19","data-strandline-20","data-strandline-21","data-strandline-22","data-strandline-23","data-strandline-24","data-strandline-25","data-strandline-26","data-strandline-27","data-strandline-28","data-strandline-29","data-strandline-30","data-strandline-31"]
  verbs: [get, delete]
- apiGroups: [batch]
  resources: [jobs]
  resourceNames: [strandline-rollout]
  verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: strandline-rollout
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strandline-rollout}
subjects:
- {kind: ServiceAccount, name: strandline-rollout, namespace: "metrics"}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: strandline-rollout
  namespace: "metrics"
  labels:
    app.kubernetes.io/name: strandline
  annotations:
    argocd.argoproj.io/hook: Sync # otherwise, Argo CD would recreate the finished Job forever
    strandline/argocd-keep-seconds: "300"
spec:
  # The finished Job is deleted, so that the next apply runs it again. Argo CD must first see the result, so a Job that
  # it has created raises this value to strandline/argocd-keep-seconds when it starts.
  ttlSecondsAfterFinished: 0
  podReplacementPolicy: Failed
  template:
    metadata:
      labels:
        app.kubernetes.io/name: strandline-rollout
    spec:
      serviceAccountName: strandline-rollout
      restartPolicy: Never
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: rollout
        image: "strandline:0.8.0"
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        args:
        - cluster
        - rollout
        - strandline
        - --namespace=$(POD_NAMESPACE)
        - --server=http://strandline:9595
        - --token-file=/etc/strandline-tokens/admin
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        - {name: STRANDLINE_ROLLOUT_JOB, value: strandline-rollout}
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 256Mi}
        volumeMounts:
        - {name: tokens, mountPath: /etc/strandline-tokens, readOnly: true}
      volumes:
      - name: tokens
        secret: {secretName: strandline-tokens, defaultMode: 288} # 0440
