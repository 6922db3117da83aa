#!/bin/bash
# Packages the Helm chart in the directory $1, with $2 as its version and image tag. Unlike
# `helm package`, this is reproducible and does not require Helm.
set -euo pipefail

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
cp -r "$(dirname "$0")/chart" "$copy/strandline"
sed -i "/^# .make manifests/d; s/^version: .*/version: $2/; s/^appVersion: .*/appVersion: \"$2\"/" "$copy/strandline/Chart.yaml"
tar -C "$copy" --create --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --mtime="@${SOURCE_DATE_EPOCH:-0}" strandline |
	gzip -9n >"$1/strandline-$2.tgz"
