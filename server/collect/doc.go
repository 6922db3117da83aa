// Package collect runs everything that pulls data into a server:
//
//   - The scraper, with the jobs of the scrape, scrape-config and config.file settings.
//   - The Kubernetes integration, which turns the objects of the Prometheus operator into further jobs and rules.
//   - The Kafka consumer.
//
// It also runs the service discovery of Alertmanagers, which shares its configuration file and its limits with that of
// targets. The caller evaluates the rules and sends the alerts; it receives both through [Options].
//
// # Life cycle
//
//  1. [Load] reads and validates prometheus.yml. It has no other effect, so an invalid file never disturbs a running
//     Collector. [CheckCredentials] validates the remaining files.
//  2. [Start] starts to consume from Kafka and to watch Kubernetes objects.
//  3. [Collector.Reload] applies a loaded configuration. The first call starts the scrapes.
//  4. [Collector.Close] stops all of them. No sample is written after it returns.
//
// All samples are written through an [ingest.Handler], so its limits and relabeling rules apply to them.
//
// This package links the clients of Kubernetes, Consul, Docker and Kafka. Package server does not import it, so
// programs that collect nothing do not depend on them.
package collect
