# The Debian and RPM packages; `make dist` sets the variables.
name: strandline
arch: ${ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: database
priority: optional
maintainer: The Strandline project
description: |-
  Time-series database for metrics
  Long-term storage for Prometheus metrics. It accepts remote write, syncs every write to disk,
  serves PromQL through the Prometheus HTTP API, and pushes live query results as data arrives.
homepage: https://github.com/strandline-db/strandline
license: Apache-2.0
contents:
  - src: ${DIST}/strandline-linux-${ARCH}
    dst: /usr/bin/strandline
    expand: true
    file_info: {mode: 0755}
  - src: cmd/strandline/package/strandline.service
    dst: /usr/lib/systemd/system/strandline.service
    file_info: {mode: 0644}
  - dst: /etc/strandline
    type: dir
    file_info: {mode: 0750, group: strandline}
  # It may hold hashes of passwords and tokens.
  - src: cmd/strandline/package/strandline.yml
    dst: /etc/strandline/strandline.yml
    type: config|noreplace
    file_info: {mode: 0640, group: strandline}
  - dst: /var/lib/strandline
    type: dir
    file_info: {mode: 0750, owner: strandline, group: strandline}
  - src: ${GENERATED}/man/*.gz
    dst: /usr/share/man/man1/
    expand: true
    file_info: {mode: 0644}
  - src: ${GENERATED}/strandline.bash
    dst: /usr/share/bash-completion/completions/strandline
    expand: true
    file_info: {mode: 0644}
  - src: ${GENERATED}/strandline.fish
    dst: /usr/share/fish/vendor_completions.d/strandline.fish
    expand: true
    file_info: {mode: 0644}
  - src: ${GENERATED}/strandline.zsh
    dst: /usr/share/zsh/vendor-completions/_strandline
    expand: true
    packager: deb
    file_info: {mode: 0644}
  - src: ${GENERATED}/strandline.zsh
    dst: /usr/share/zsh/site-functions/_strandline
    expand: true
    packager: rpm
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/strandline/copyright
    file_info: {mode: 0644}
scripts:
  preinstall: cmd/strandline/package/preinstall.sh
  postinstall: cmd/strandline/package/postinstall.sh
  preremove: cmd/strandline/package/preremove.sh
  postremove: cmd/strandline/package/postremove.sh
overrides:
  deb:
    depends: [passwd]
    recommends: [ca-certificates]
  rpm:
    depends: [shadow-utils]
    recommends: [ca-certificates]
rpm:
  buildhost: strandline
