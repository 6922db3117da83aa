#!/bin/sh
# Stop and disable the server, except during an upgrade (argument "upgrade" on Debian, 1 with RPM).
set -e
case "$1" in
*upgrade | 1) ;;
*) if [ -d /run/systemd/system ]; then systemctl disable --now strandline.service; fi ;;
esac
