// Command bench measures Strandline, and compares it with VictoriaMetrics and Prometheus by sending
// the same remote write requests to each. Run `make build setup peers` first, and then run it from
// the root of the repository:
//
//	go run ./bench ingest [--quick] [--set FILE]        ingestion rate, CPU time, memory and disk usage
//	go run ./bench replay [--series N] [--scrapes N]    time to ready and memory after SIGKILL
//	go run ./bench series [--cases LIST] [--series N]   high cardinality and series churn
//	go run ./bench query [--quick]                      query latency and CPU time
//	go run ./bench months [--data DIR]                  query latency, memory and disk usage with months and years of data
//	go run ./bench kubernetes [--data DIR]              ingestion and queries with the labels, churn and joins of Kubernetes
//	go run ./bench histograms [--sets LIST]             native histograms, compared with Prometheus
//	go run ./bench scrape [--targets N] [--series N]    CPU time and memory of scraping, compared with Prometheus
//	go run ./bench objects [--data DIR]                 continuous backup and the object-store tier
//	go run ./bench cluster                              three nodes: CPU time, fsyncs, latency and failover
//	go run ./bench scaling [--only idle,...]            five nodes in three zones: idle CPU, query cache, zone loss and healing
//	go run ./bench split [--only cluster] [--series N]  write pause while shards are split
//	go run ./bench live [--only realtime,...]           live queries and polling during ingestion
//	go run ./bench write-path                           CPU time with relabeling rules and from Kafka, compared with plain HTTP
//	go run ./bench pair                                 disk usage of an HA pair, before and after compaction
//	go run ./bench flood                                one user's latency while another overloads the server
//	go run ./bench import                               migration of a Prometheus data directory, compared with vmctl
//	go run ./bench files [--size-mb N] [--files LIST]   memory while importing line protocol and CSV files
//
// Each subcommand prints a Markdown report with its command, the hardware and the versions of the
// peers. With --save NAME, it also writes the report to bench/results. `make figures` then updates
// the README from the saved reports.
package main
