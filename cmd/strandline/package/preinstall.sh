#!/bin/sh
# Create the user that runs the server and owns the package's directories.
set -e
getent group strandline >/dev/null || groupadd --system strandline
getent passwd strandline >/dev/null || useradd --system --gid strandline --no-create-home \
	--home-dir /var/lib/strandline --shell /usr/sbin/nologin --comment Strandline strandline
