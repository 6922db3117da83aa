// Command bench measures Strandline, and compares it with VictoriaMetrics and Prometheus by sending
// the same remote write requests to each. Run `make build setup peers` first, and then run it from
// the root of the repository:
//
//	go run ./bench ingest [--quick] [--set FILE]        ingestion rate, CPU time, memory and disk usage
//	go run ./bench replay [--series N] [--scrapes N]    time to ready and memory after SIGKILL
//	go run ./bench series [--cases LIST] [--series N]   high cardinality and series churn
//	go run ./bench capacity [--limits LIST]             series with the labels of Kubernetes that fit in a memory limit
//	go run ./bench day [--modes LIST]                   the steady state of repeated rules and dashboards
//	go run ./bench query [--quick] [--sets LIST]        latency and CPU time of queries, remote read, export and lookups
//	go run ./bench breadth [--rows REGEXP] [--small]    CPU time of every protocol, lookup and operation, with the worst ratio first
//	go run ./bench months [--data DIR]                  query latency, memory and disk usage with months and years of data
//	go run ./bench kubernetes [--data DIR]              ingestion and queries with the labels, churn and joins of Kubernetes
//	go run ./bench aging [--only LIST] [--data DIR]     memory, CPU time and disk usage with 500,000 and 5 million ended series
//	go run ./bench disk [--set FILE] [--only LIST]      bytes per sample by contents, the first week, and a clean stop
//	go run ./bench aged-store --data DIR [--ended N]    only writes a data directory with years of pod churn
//	go run ./bench histograms [--sets LIST]             native histograms, compared with Prometheus
//	go run ./bench scrape [--scenarios LIST]            CPU time, memory and capacity of scraping, compared with VictoriaMetrics and Prometheus
//	go run ./bench scrape --baseline BINARY             CPU time and block size of scraping with start timestamps, compared with an earlier binary
//	go run ./bench objects [--data DIR]                 continuous backup and the object-store tier
//	go run ./bench cluster [--only sick]                three nodes: CPU time, fsyncs, latency, failover and one sick node
//	go run ./bench scale-out [--only writes,...]        writes and reads on 3 to 12 nodes; throughput, overload, idling and failover on three
//	go run ./bench scaling [--only idle,...]            five nodes in three zones: idle CPU, query cache, zone loss and healing
//	go run ./bench split [--only cluster] [--series N]  write pause while shards are split
//	go run ./bench live [--only realtime,...]           live queries and polling during ingestion
//	go run ./bench write-path                           CPU time with relabeling rules and from Kafka, compared with plain HTTP
//	go run ./bench otlp [--intervals N]                 CPU time of OTLP ingestion, and of rates over deltas
//	go run ./bench forward [--series N]                 remote write: CPU time, delay, and catching up after an outage
//	go run ./bench copy [--series N]                    copy with verification: CPU time and memory, also with ten times the history
//	go run ./bench embed [--only writes]                the engine as a library, compared with prometheus/tsdb
//	go run ./bench changes [--nodes N]                  latency and memory of "What else changed?" on 100,000 series, with a scope
//	go run ./bench late-sender [--duration D]           CPU time of 2,000 rules with and without a sender that is always late
//	go run ./bench pair                                 disk usage of an HA pair, before and after compaction
//	go run ./bench flood                                one user's latency while another overloads the server
//	go run ./bench import                               migration of a Prometheus data directory, compared with vmctl
//	go run ./bench import-history [--factor N]          import of ten times max-series under a memory limit, during live ingestion
//	go run ./bench files [--size-mb N] [--files LIST]   memory while importing line protocol and CSV files
//
// Each subcommand prints a Markdown report with its command, the hardware and the versions of the
// peers. With --save NAME, it also writes the report to bench/results. `make figures` then updates
// the README from the saved reports.
//
// # Disk space
//
// Each data set is sent to a new server of each kind. The report describes the data sets and what is counted. Three
// of them derive from a recording of real exporters, which --set names; see [workload.Set] for its format. Without
// that flag, the benchmark records Prometheus, and node_exporter if it is in PATH, for a minute.
//
// A run takes at least a minute, because Strandline starts to compact a minute after it starts. --only selects data
// sets, servers or both. "week" selects the whole data directory after a week of the recording's node_exporter, and
// "stop" the clean stop. To compare a change with an earlier binary:
//
//	go run ./bench disk --only strandline,kubernetes,stop --baseline BINARY
//
// # Queries
//
// --sets selects among:
//
//	dashboards  range queries over 100,000 recent series
//	requests    on the same data: a count of all series, a sort, streamed remote read, export, lookups with a limit,
//	            and small queries on 64 connections; with the CPU time per series and per sample
//	windows     range queries with windows of an hour to a day, and then remote read, export and lookups, on compacted data
//	unselected  the effect of series that a query does not select
//
// The report ends with the mean and the worst ratio for each kind of request and each other server. With
// --baseline BINARY, the benchmark fails unless every response equals that of the earlier binary.
//
// # Every feature
//
// The breadth benchmark measures each feature at a usual size, which the name of a row states, and at ten times that. It
// checks the number of stored samples after writes, and that Strandline returns as many results as Prometheus. One client
// sends one request at a time. Scraping, Kafka and migration have their own benchmarks.
//
//	writes   Requests have series with six labels. Strandline syncs each to disk, and the peers do not. A round includes the
//	         flush that makes its samples visible in VictoriaMetrics, which keeps no Pushgateway groups.
//	reads    The store has an hour of the Kubernetes data described below, with 1,250 pods and 20,000 series. The reads are
//	         repeated after a restart that has moved it to blocks. Result caches are bypassed, and responses use gzip.
//	rules    Each group has 14 recording and 6 alerting rules over 100 series. The evaluation includes their ingestion.
//	library  Package embedded is compared with prometheus/tsdb and its engine. Each receives prepared labels of its own
//	         type, and syncs each batch. They run in this process, so --baseline does not affect them.
//
// --rows selects rows, and skips the setup that they do not need:
//
//	go run ./bench breadth --rows 'influx|label values.*head' --small --baseline BINARY
//
// # Sick node
//
// These measurements of the cluster benchmark require root, because each node has its own network namespace.
// Each starts a new cluster that scrapes targets and evaluates alerting rules. --sick-faults selects among:
//
//	inbound, outbound  the node cannot accept, or cannot open, cluster connections
//	mute, deaf         its packets to the other nodes, or theirs to it, are dropped
//	alertmanager       the node cannot reach Alertmanager
//	delay              its packets to the other nodes take 150 ms
//	pauses             it is paused for two seconds in every four
//
// # Ordinary day
//
// The servers run at the same time, with default settings and with their caches. They receive two hours of the
// Kubernetes data described below, and then continue in real time, with a scrape every 30 seconds. Each request goes to
// one server after the other, in alternating order. The first minute is not measured. The modes are:
//
//	queries      13 rules run as instant queries every 30 seconds, and five viewers refresh a dashboard every 10
//	cluster      the same, with three Strandline nodes that receive the requests in turn
//	rules        Strandline and Prometheus evaluate those rules themselves, and there are no viewers
//	late-sender  like rules, with 10% more series that no rule reads and that are five minutes late; not run by default
//
// In the last two modes, samples arrive 0 to 5 seconds after their timestamps, and the first four minutes are not
// measured. To compare with an earlier Strandline binary in the same run, add --baseline PATH.
//
// # Kubernetes benchmark
//
// The data imitates a cluster that kube-prometheus monitors. Each pod has 16 series from cAdvisor,
// kube-state-metrics and a recording rule, with labels of real length. They are scraped every minute
// and end with stale markers. There are three data sets:
//
//	2d     two days, 1,000 pods with a mean lifetime of three hours
//	30d    30 days, 200 pods that live for a day each
//	churn  like 2d, with a mean lifetime of 18 minutes
//
// To shorten loading, a request contains up to 10 samples per series, or 60 for 30d. Live remote write
// usually sends one, so it costs more per sample on every server. The CPU time of ingestion covers the
// whole process, including the flush at shutdown. The servers then restart and compact their data.
//
// New processes first run each query once. This pass measures peak memory, detects fallbacks to the
// Prometheus engine and compares the results. MetricsQL computes rates differently, so the benchmark
// fails only if the median relative difference, or the share of points that one result lacks, exceeds
// the tolerance of the data set. A query that a server rejects is listed and omitted from the means.
// A second pass measures latency and CPU time, on one server at a time. The sets of two days also measure label
// lookups and searches.
//
// With --data, later runs reuse the data and the ingestion figures. To measure a change quickly:
//
//	go run ./bench kubernetes --data DIR --sets 2d --shapes 'cpu|rule' --only strandline --strandline BINARY
package main
