#!/bin/bash
# Generates the plain Kubernetes manifests from the Helm chart, in the directory $1. Further arguments are passed to
# Helm. `make manifests` runs this script.
set -euo pipefail

chart=$(dirname "$0")/chart
dir=$1
shift
header='# Generated from the Helm chart by `make manifests`.'

# Nothing random is generated: the user creates the Secrets, and Kustomize creates the ConfigMap.
render() {
	helm template strandline "$chart" --namespace metrics --kube-version 1.34.0 --set rollout.hooks=false \
		--set auth.existingSecret=strandline-tokens --set certificates.provider=existing,certificates.existingSecret=strandline-certs "$@"
}

for name in dashboards disruption networkpolicy nodes rbac rollout scrape-accounts services; do
	{
		echo "$header"
		render "$@" --set existingConfigMap=strandline --show-only "templates/$name.yaml" | sed '1d; /^# Source: /d; /^$/d'
	} >"$dir/$name.yaml"
done

# By default, the chart stores these files in a Secret.
for file in strandline.yml prometheus.yml; do
	{
		echo "$header"
		render "$@" --show-only templates/config.yaml | awk -v key="$file:" '!/^    / { found = $1 == key; next } found { print substr($0, 5) }'
	} >"$dir/$file"
done
