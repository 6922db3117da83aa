# Generated from the Helm chart by `make manifests`.
global:
  body_size_limit: 256MiB
  scrape_interval: 30s
