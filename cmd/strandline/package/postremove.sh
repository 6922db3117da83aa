#!/bin/sh
# The data directory and the strandline user are kept.
set -e
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
