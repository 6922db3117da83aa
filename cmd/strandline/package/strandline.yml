# Settings of the Strandline server. `strandline manual configuration` lists all of them.
# After a change, run `strandline check config /etc/strandline/strandline.yml`, and then `systemctl
# reload strandline`. Settings that are not reloadable require a restart.

data: /var/lib/strandline
listen: 127.0.0.1:9595

# To accept remote connections, configure TLS and at least one user or token:
#
# listen: 0.0.0.0:9595
# tls-cert: /etc/strandline/cert.pem
# tls-key: /etc/strandline/key.pem
# tokens:
#   - {name: prometheus, sha256: "...", role: write}    # printf %s "$TOKEN" | sha256sum
