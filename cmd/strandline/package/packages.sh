#!/bin/bash
# Builds packages, images and SBOMs from the binaries for $PLATFORMS in $DIST, using the nfpm module $NFPM, and packs the
# Helm chart and the browser client. $1 is the semantic version. `make dist` runs this script.
set -euo pipefail

host=$DIST/strandline-$(go env GOHOSTOS)-$(go env GOHOSTARCH)
GENERATED=$(mktemp -d)
trap 'rm -rf "$GENERATED"' EXIT
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) # the time stamp of every file
export GENERATED SOURCE_DATE_EPOCH

# Debian and RPM sort a pre-release before its release only if it has a tilde.
PACKAGE_VERSION=$(tr - '~' <<<"$1")
export PACKAGE_VERSION

cmd/strandline/package/chart.sh "$DIST" "$1"
cmd/strandline/package/npm.sh "$DIST" "$1"

mkdir "$GENERATED/man"
"$host" man-pages "$GENERATED/man"
gzip -9n "$GENERATED"/man/*
for shell in bash fish zsh; do
	"$host" completion $shell >"$GENERATED/strandline.$shell"
done

for binary in "$DIST"/strandline-linux-*; do
	export ARCH=${binary##*-}
	for packager in deb rpm; do
		go run "$NFPM" package --config cmd/strandline/package/nfpm.yaml --packager $packager --target $DIST
	done
done
go run ./cmd/strandline/package/image --dist "$DIST" --tag "strandline:$1" --created "$SOURCE_DATE_EPOCH"

for platform in $PLATFORMS; do
	suffix=${platform/\//-}
	go run ./cmd/strandline/package/sbom --binary "$DIST/strandline-$suffix" --version "$1" --created "$SOURCE_DATE_EPOCH" \
		>"$DIST/strandline-sbom-$suffix.cdx.json"
done
