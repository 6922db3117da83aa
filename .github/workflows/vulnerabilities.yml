name: Vulnerabilities

on:
  schedule:
    - cron: '17 5 * * *'
  workflow_call: # by the release workflow
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod # make vuln-check downloads its own toolchain
          cache: false
      - run: make vuln-check
