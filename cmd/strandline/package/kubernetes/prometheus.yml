# Generated from the Helm chart by `make manifests`.
global:
  scrape_interval: 30s
