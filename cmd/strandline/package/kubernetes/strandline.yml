data: /var/lib/strandline
listen: 0.0.0.0:9595

# Clients come without TLS. Whoever reaches the service may read and write, until users or tokens are
# named here: see `strandline manual kubernetes`.
insecure: true

# The pod's own metrics and alerts about the servers.
self-alerts: true
