apiVersion: v2
name: strandline
description: A replicated time-series database that monitors a Kubernetes cluster without an operator
type: application
# `make manifests` copies both versions from cmd/strandline/VERSION.
version: 0.8.0
appVersion: "0.8.0"
# The preStop hook uses the sleep action.
kubeVersion: ">=1.30.0-0"
home: https://github.com/strandline-db/strandline
keywords: [monitoring, metrics, prometheus]
