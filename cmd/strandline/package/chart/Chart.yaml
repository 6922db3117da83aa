apiVersion: v2
name: strandline
description: A replicated time-series database that monitors a Kubernetes cluster without an operator
type: application
# `make dist` sets both versions.
version: 0.0.0
appVersion: latest
# The preStop hook uses the sleep action.
kubeVersion: ">=1.30.0-0"
home: https://github.com/strandline-db/strandline
keywords: [monitoring, metrics, prometheus]
