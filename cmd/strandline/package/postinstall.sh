#!/bin/sh
# Restart a running server with the new version. A stopped server is not started, so that it can be
# configured first.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart strandline.service
fi
