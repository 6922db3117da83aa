data: /var/lib/strandline
listen: 0.0.0.0:9595

# Clients connect without TLS. Anyone who can reach the service can read and write until you
# configure users or tokens here. See `strandline manual kubernetes`.
insecure: true

# The pod's own metrics and alerts about the servers.
self-alerts: true
