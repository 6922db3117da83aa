// Package influxhttp implements the HTTP conventions of InfluxDB that both the server and the ingestion
// handlers need: its paths, version header, health checks and error formats. Its functions retain no
// data and are safe for concurrent use.
package influxhttp
