name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Together, these jobs run the same as .ci/run, and also test-headroom and test-simulation.
  make:
    name: ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [check, test, test-faults, test-rehearsal, test-long, test-race, test-browser, test-peers, test-released, test-aged, test-cores, test-headroom, test-simulation, test-kubernetes, test-arm64]
    runs-on: ubuntu-latest
    # `make setup` installs Debian packages only as root. The fault, rehearsal and Kubernetes tests use namespaces and mounts.
    container:
      image: golang:1.27-bookworm
      options: ${{ (matrix.target == 'test-faults' || matrix.target == 'test-rehearsal' || matrix.target == 'test-kubernetes') && '--init --privileged --volume /dev:/dev' || '--init --shm-size=2g' }}
    timeout-minutes: 45
    env:
      GOTOOLCHAIN: auto # the image disables toolchain downloads, but go.mod may require a newer Go
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # compatibility checks need the released commits
      - uses: actions/setup-node@v4
        if: matrix.target == 'check' || matrix.target == 'test-browser'
        with:
          node-version-file: server/web/.node-version
      - if: matrix.target == 'check' || matrix.target == 'test-kubernetes' || matrix.target == 'test-peers'
        run: apt-get update -q && apt-get install -qy --no-install-recommends bzip2 # to unpack micromamba
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.target == 'check' || matrix.target == 'test-kubernetes' || matrix.target == 'test-peers'
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            .cache/bin
            /go/pkg/mod
            ~/.cache/go-build
          key: ${{ matrix.target }}-${{ hashFiles('go.sum', 'Makefile') }}
      - name: Trust the checkout, which belongs to a different user than the container's
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ matrix.target }}
      - if: failure() && matrix.target == 'test-simulation'
        uses: actions/upload-artifact@v4
        with:
          name: simulation-logs
          path: /tmp/strandline-simulation-logs-*
