name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yml

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        run: |
          want="v$(cat cmd/strandline/VERSION)"
          if [ "$GITHUB_REF_NAME" != "$want" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but cmd/strandline/VERSION requires $want."
            exit 1
          fi
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod # make dist downloads its own toolchain
          cache: false # a release is built only from source
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: bin/dist
          if-no-files-found: error

  # This job is separate so that the build tools cannot write to the repository.
  draft:
    needs: [build, vulnerabilities]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          page="$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/cmd/strandline/manual/upgrading.md"
          prerelease=false
          if [[ "$GITHUB_REF_NAME" == *-* ]]; then
            prerelease=true
          fi
          gh release create "$GITHUB_REF_NAME" ./* --draft --verify-tag --title "Strandline ${GITHUB_REF_NAME#v}" \
            --prerelease="$prerelease" --notes "Before you upgrade, read the [required actions]($page)."
