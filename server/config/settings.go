package config

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	sizes "github.com/alecthomas/units"
	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/defaults"
)

// Setting describes one setting: a flag and YAML key of the same name.
type Setting struct {
	Name, Default, Help string
	Topic               string // heading under which the help lists the setting
	Type                string // type of the value, such as "duration"; empty if FileOnly
	Reloadable          bool   // takes effect on reload, without a restart
	FileOnly            bool   // no flag: it is a list, or would show a secret
	Switch              bool   // a flag that needs no value
	List                bool   // values separated by commas; in YAML a list too
	set                 setter
}

// Settings returns the table of all settings, in the order of documentation.
func Settings() []Setting {
	return advancedLast(slices.Concat(
		topic("Server", serving()),
		topic("Security", security()),
		topic("Scrape", scraping()),
		topic("Kubernetes", kubernetes()),
		topic("Kafka", kafka()),
		topic("Relabeling", relabeling()),
		topic("Storage", storing()),
		topic("Backup", slices.Concat(backups(), restoring())),
		topic("Standby", standby()),
		topic("Object store", objectStore()),
		topic("Query", querying()),
		topic("Live query", liveQueries()),
		topic("Dashboard", dashboards()),
		topic("Rule and alert", alerting()),
		topic("Cluster", clustering()),
	))
}

// advancedSettings tune internals. Their defaults suit almost every installation.
const advancedSettings = `config.auto-reload-interval auto-gomemlimit-ratio auto-gomaxprocs write-relabel-cache-bytes flush-interval
	head-bytes index-cache-bytes scrub-rate query-cache-bytes live-max-message-bytes live-delay live-horizon live-write-timeout
	live-compression dashboard-cache-life dashboard-cache-bytes alert-resend-delay cluster-heartbeat cluster-commit-timeout
	cluster-heal-rate cluster-fetch-rate`

// advancedLast moves the advanced settings to a topic of their own.
func advancedLast(settings []Setting) []Setting {
	names := strings.Fields(advancedSettings)
	var advanced []Setting
	common := settings[:0]
	for _, s := range settings {
		if slices.Contains(names, s.Name) {
			advanced = append(advanced, s)
		} else {
			common = append(common, s)
		}
	}
	return append(common, topic("Advanced", advanced)...)
}

func topic(name string, settings []Setting) []Setting {
	for i := range settings {
		settings[i].Topic = name
	}
	return settings
}

func serving() []Setting {
	return []Setting{
		{Name: "config.file", Type: "path", Reloadable: true, Help: "Prometheus configuration file whose scrape jobs, rule files, alerting section, external labels and evaluation settings the server applies. Cannot be combined with scrape-config.", set: file(func(c *Config) *string { return &c.ConfigFile }, true)},
		{Name: "remote-write", Type: "bool", Default: "false", Reloadable: true, Switch: true, Help: "Send samples to the receivers in the `remote_write` section of config.file. If the file has that section, this must be set; false ignores the section.", set: boolean(func(c *Config) *bool { return &c.RemoteWrite })},
		{Name: "config.auto-reload", Type: "bool", Default: "false", Switch: true, Help: "Reload the configuration automatically when the settings file, a Prometheus configuration file, a rule file or a file of `oidc-providers` changes.", set: boolean(func(c *Config) *bool { return &c.AutoReload })},
		{Name: "config.auto-reload-interval", Type: "duration", Default: "5s", Help: "Interval at which token files are checked for changes and, with `config.auto-reload`, the files of the configuration.", set: duration(func(c *Config) *time.Duration { return &c.AutoReloadInterval }, false)},
		{Name: "data", Type: "path", Default: "./data", Help: "Data directory.", set: file(func(c *Config) *string { return &c.Data }, false)},
		{Name: "listen", Type: "host:port", Default: "127.0.0.1:9595", Help: "Address on which the HTTP server listens.", set: hostPort(func(c *Config) *string { return &c.Listen })},
		{Name: "log-level", Type: "string", Default: "info", Help: "Minimum severity of log messages: debug, info, warn or error.", Reloadable: true, set: level(func(c *Config) *string { return &c.LogLevel })},
		{Name: "max-body-bytes", Type: "size", Default: "32MiB", Help: "Maximum size of a request body. In-flight bodies and their decoded data share eight times this much memory. If it is not set, they share at most 1/8 of the memory limit, or 64MiB if that is more. One large write at a time can also use free memory, up to six times this size in total.", set: size(func(c *Config) *int64 { return &c.MaxBodyBytes }, 1)},
		{Name: "max-connections", Type: "int", Default: "4096", Help: "Maximum number of concurrent connections. Capped at half of the open file limit (`ulimit -n`). The default is lower under a small memory limit: 1,843 with 512 MiB, or half of that with TLS.", set: count(func(c *Config) *int { return &c.MaxConnections }, 1, 1<<20)},
		{Name: "auto-gomemlimit-ratio", Type: "float", Default: "0.9", Help: "Fraction of the available memory to use as GOMEMLIMIT unless that variable is set. The available memory is the minimum of the cgroup's limits and the machine's memory. 0 disables this.", set: part(func(c *Config) *float64 { return &c.AutoMemLimitRatio })},
		{Name: "auto-gomaxprocs", Type: "bool", Default: "true", Switch: true, Help: "Lower GOMAXPROCS to one CPU core per 128MiB of the memory limit, but not below 4, even if that variable is set. With more cores, a burst of requests can exceed the memory limit.", set: boolean(func(c *Config) *bool { return &c.AutoMaxProcs })},
		{Name: "otlp", Reloadable: true, FileOnly: true, Help: "How OpenTelemetry metrics are translated to series, with the keys of Prometheus' `otlp` section, such as `promote_scope_metadata` and `translation_strategy`."},
		{Name: "otlp-resource-attributes", Type: "list", List: true, Reloadable: true, Help: "OpenTelemetry resource attributes to promote to labels on every series, such as `service.name`. Other attributes appear only on `target_info`.", set: texts(func(c *Config) *[]string { return &c.OTLPResourceAttributes }, nil)},
		{Name: "otlp-identify-resources", Type: "bool|auto", Default: "auto", Reloadable: true, Help: "Promote the attributes that identify an OpenTelemetry resource without `service.instance.id`, such as `host.name` and `k8s.pod.name`, to labels. `auto` is true unless the data keeps the old defaults in `strandline manual upgrading`.", set: booleanOrAuto(func(c *Config) **bool { return &c.OTLPIdentifyResources })},
		{Name: "influx-bucket-label", Type: "bool|auto", Default: "auto", Help: "Store the bucket of an InfluxDB 2 write as the label `bucket`. `auto` is true unless the data keeps the old defaults in `strandline manual upgrading`.", Switch: true, set: booleanOrAuto(func(c *Config) **bool { return &c.InfluxBucketLabel })},
		{Name: "influx-value-suffix", Type: "bool", Default: "false", Help: "Store the InfluxDB field `value` of measurement `W` as the metric `W_value`, as VictoriaMetrics does. By default, the metric is named `W`.", Switch: true, set: boolean(func(c *Config) *bool { return &c.InfluxValueSuffix })},
		{Name: "traces-url", Type: "url", Help: "OTLP endpoint to which request traces are sent, such as `http://127.0.0.1:4318/v1/traces`. If empty, tracing is disabled.", set: webURL(func(c *Config) *string { return &c.TracesURL })},
		{Name: "traces-ratio", Type: "float", Default: "0.01", Help: "Fraction of requests to trace. Requests with a sampled `traceparent` header are always traced.", set: part(func(c *Config) *float64 { return &c.TracesRatio })},
		{Name: "self-scrape-interval", Type: "duration", Default: "15s", Help: "Interval at which the server stores its own metrics. 0 disables self-scraping.", set: duration(func(c *Config) *time.Duration { return &c.SelfScrapeInterval }, true)},
	}
}

func security() []Setting {
	return []Setting{
		{Name: "insecure", Type: "bool", Default: "false", Help: "Allow the HTTP port to listen on a non-loopback address without TLS and authentication.", Switch: true, set: boolean(func(c *Config) *bool { return &c.Insecure })},
		{Name: "tls-cert", Type: "path", Help: "Certificate chain (PEM) of the HTTP server. The file is reloaded when it changes.", set: file(func(c *Config) *string { return &c.TLSCert }, true)},
		{Name: "tls-key", Type: "path", Help: "Private key (PEM) for tls-cert.", set: file(func(c *Config) *string { return &c.TLSKey }, true)},
		{Name: "tls-client-ca", Type: "path", Help: "CA certificates (PEM) that verify client certificates on the HTTP port. Clients can still use other credentials. Requires client-certificates.", set: file(func(c *Config) *string { return &c.TLSClientCA }, true)},
		{Name: "teams", Help: "List of teams, each with name and an optional scope (the series that it owns), also-reads (shared series), limits, id (its original name, after a rename) and removed (true confirms its removal). Credentials refer to it with team.", Reloadable: true, FileOnly: true},
		{Name: "users", Help: "List of users, each with name, password-hash (bcrypt), role (read, write, editor or admin) and an optional team, scope and limits.", Reloadable: true, FileOnly: true},
		{Name: "tokens", Help: "List of bearer tokens, each with name, sha256 (the token's hash, in hex) or file (a file with one token per line, which is reread automatically), role and an optional team, scope, expiry time (expires) and limits.", Reloadable: true, FileOnly: true},
		{Name: "oidc-providers", Help: "List of OpenID Connect providers for single sign-on and bearer JWTs, each with issuer, client-id or audiences, and mappings from groups or subjects to a role, team and scope.", Reloadable: true, FileOnly: true},
		{Name: "client-certificates", Help: "List of mappings from the subject or group (organization) of a client certificate to a role, team and scope. Requires tls-client-ca.", Reloadable: true, FileOnly: true},
		{Name: "session-length", Type: "duration", Default: "30d", Reloadable: true, Help: "How long a web UI session lasts after signing in with a password or token. The maximum is 30d.", set: sessionLength(func(c *Config) *time.Duration { return &c.SessionLength })},
		{Name: "oidc-session-length", Type: "duration", Default: "8h", Reloadable: true, Help: "How long a web UI session lasts after single sign-on. A user who is removed at the provider keeps access for this long. The maximum is 30d.", set: sessionLength(func(c *Config) *time.Duration { return &c.OIDCSessionLength })},
		{Name: "hosts", Type: "list", List: true, Reloadable: true, Help: "Public host names that requests may use, such as `metrics.example`. IP addresses, private names and the host of external-url are always accepted. If empty, a server with authentication accepts any name.", set: texts(func(c *Config) *[]string { return &c.Hosts }, hostName)},
		{Name: "tenant-label", Type: "string", Help: "Label to which the headers `X-Scope-OrgID` and `THANOS-TENANT` are mapped, such as `tenant`. If empty, only the first tenant that writes is served.", set: tenantLabel},
		{Name: "tenant-limits", Help: "List of limits for the whole cluster, each with tenant (`*` for every tenant that is not listed) and with max-series (active series), max-samples (per second) or both. Requires tenant-label.", Reloadable: true, FileOnly: true},
		{Name: "cors-origin", Type: "regexp", Reloadable: true, Help: "Regular expression for the origins allowed by CORS, such as `https://.*[.]example`, like Prometheus' `--web.cors.origin`. If empty, no other origin is allowed.", set: pattern(func(c *Config) **regexp.Regexp { return &c.CORSOrigin })},
		{Name: "audit-log", Type: "path", Help: "File that records denied requests, sign-ins, and the actions of editors and admins as JSON lines. If empty, they go to the server log.", set: file(func(c *Config) *string { return &c.AuditLog }, true)},
	}
}

func backups() []Setting {
	return []Setting{
		{Name: "backup-dir", Type: "path", Help: "Directory in which backups are created. On the same file system as the data directory, a backup is fast because it hard-links the blocks, but it does not protect against the loss of that disk or the corruption of a block. Use another disk, or copy each backup elsewhere. If empty, backups (POST /api/v1/admin/backup) are disabled.", set: file(func(c *Config) *string { return &c.BackupDir }, true)},
		{Name: "backup-schedule", Type: "cron", Help: "Cron schedule for backups to backup-dir, in local time, such as `30 3 * * *` (daily at 3:30), `@hourly`, `@daily` or `@weekly`. If empty, no backups are scheduled.", set: cron(func(c *Config) *string { return &c.BackupSchedule })},
		{Name: "backup-rate", Type: "size", Default: "128MiB", Help: "Maximum rate, in bytes per second, at which a backup to a directory reads blocks to copy and verify them. 0 means no limit.", set: size(func(c *Config) *int64 { return &c.BackupRate }, 0)},
		{Name: "backup-keep", Type: "int", Default: "7", Help: "Number of scheduled backups to keep.", set: count(func(c *Config) *int { return &c.BackupKeep }, 1, 100_000)},
		{Name: "isolated", Type: "bool", Default: "false", Switch: true, Help: "Run a restored copy without affecting the systems of the original. Disables scraping, Kafka, rule evaluation, alerts, webhooks, scheduled backups, forwarding and the object store, whatever their settings.", set: boolean(func(c *Config) *bool { return &c.Isolated })},
	}
}

func clustering() []Setting {
	return []Setting{
		{Name: "cluster-node", Type: "string", Help: "Name of this node in the cluster. If empty, the server runs in standalone mode.", set: text(func(c *Config) *string { return &c.ClusterNode }, true)},
		{Name: "cluster-peers", Type: "string", Help: "Nodes that bootstrap the cluster, including this one: `n1=host:port,n2=host:port,n3=host:port`. Must be the same on every node.", set: text(func(c *Config) *string { return &c.ClusterPeers }, true)},
		{Name: "cluster-join", Type: "host:port", Help: "Cluster address (cluster-listen) of any node of a running cluster to join. It is ignored on a node that is listed in cluster-peers.", set: text(func(c *Config) *string { return &c.ClusterJoin }, true)},
		{Name: "cluster-without", Type: "list", List: true, Help: "Names of unavailable nodes in cluster-peers. The other nodes bootstrap the cluster without them once cluster-founding is set, or immediately if one of them has standalone data. Must be the same on each remaining node.", set: texts(func(c *Config) *[]string { return &c.ClusterWithout }, nil)},
		{Name: "cluster-founding", Type: "string", Help: "Confirms bootstrapping without the nodes in cluster-without. Set it to the ID that the waiting nodes log, which is valid only for their current data directories.", set: text(func(c *Config) *string { return &c.ClusterFounding }, true)},
		{Name: "cluster-expected-nodes", Type: "int", Default: "0", Help: "Number of nodes from which a new cluster derives its default number of shards, if more will join than cluster-peers lists. It has no effect on an existing cluster.", set: count(func(c *Config) *int { return &c.ClusterExpectedNodes }, 0, 10_000)},
		{Name: "cluster-listen", Type: "host:port", Help: "Address on which to listen for other nodes. Defaults to this node's address in cluster-peers.", set: text(func(c *Config) *string { return &c.ClusterListen }, true)},
		{Name: "cluster-advertise", Type: "host:port", Help: "Address at which other nodes reach this node. Defaults to its address in cluster-peers, or to cluster-listen.", set: text(func(c *Config) *string { return &c.ClusterAdvertise }, true)},
		{Name: "cluster-tls-cert", Type: "path", Help: "Certificate (PEM) for traffic between nodes, issued for this node's name. The certificate and key can be replaced without a restart.", set: file(func(c *Config) *string { return &c.ClusterTLSCert }, true)},
		{Name: "cluster-tls-key", Type: "path", Help: "Private key (PEM) for cluster-tls-cert.", set: file(func(c *Config) *string { return &c.ClusterTLSKey }, true)},
		{Name: "cluster-tls-ca", Type: "path", Help: "Certificate (PEM) of the CA that signed the certificates of all nodes.", set: file(func(c *Config) *string { return &c.ClusterTLSCA }, true)},
		{Name: "cluster-insecure", Type: "bool", Default: "false", Switch: true, Help: "Allow the cluster port to listen on a non-loopback address without TLS. Anyone who can reach that port can then read and change all data, regardless of users and tokens.", set: boolean(func(c *Config) *bool { return &c.ClusterInsecure })},
		{Name: "cluster-heartbeat", Type: "duration", Default: "500ms", Help: "Time without a heartbeat from a Raft leader after which a new leader is elected. Under load, writes are replicated in rounds of a tenth of this time.", set: duration(func(c *Config) *time.Duration { return &c.ClusterHeartbeat }, false)},
		{Name: "cluster-commit-timeout", Type: "duration", Default: "5s", Help: "Maximum time that a write waits for a leader and a quorum.", set: duration(func(c *Config) *time.Duration { return &c.ClusterCommitTimeout }, false)},
		{Name: "cluster-zone", Type: "string", Help: "Failure domain of this node, such as an availability zone or a rack. Replicas and metadata voters are spread across zones.", set: text(func(c *Config) *string { return &c.ClusterZone }, true)},
		{Name: "cluster-weight", Type: "int", Default: "100", Help: "Share of the replicas that a rebalance assigns to this node, relative to the weights of the other nodes. Make it proportional to the disk size.", set: count(func(c *Config) *int { return &c.ClusterWeight }, 1, 1_000_000)},
		{Name: "cluster-heal-after", Type: "duration", Default: "30m", Help: "Time for which a node must be down before its replicas are rebuilt on other nodes. 0 disables healing. Use the same value on every node.", set: duration(func(c *Config) *time.Duration { return &c.ClusterHealAfter }, true)},
		{Name: "cluster-heal-rate", Type: "size", Default: "32MiB", Help: "Maximum rate, in bytes per second, at which this node fetches blocks to rebuild the replicas of a node that is down. 0 means no limit.", set: size(func(c *Config) *int64 { return &c.ClusterHealRate }, 0)},
		{Name: "cluster-auto-add", Type: "bool", Default: "false", Switch: true, Help: "Rebalance automatically when a node has no replicas, such as after it has joined. Use the same value on every node.", set: boolean(func(c *Config) *bool { return &c.ClusterAutoAdd })},
		{Name: "cluster-idle-when-removed", Type: "bool", Default: "false", Switch: true, Help: "If a removed node is started again, keep it running and not ready instead of exiting with an error. Use it with a supervisor that always restarts the process, such as Kubernetes.", set: boolean(func(c *Config) *bool { return &c.ClusterIdleWhenRemoved })},
		{Name: "cluster-fetch-rate", Type: "size", Default: "0", Help: "Maximum rate, in bytes per second, at which blocks are fetched from other nodes. 0 means no limit.", set: size(func(c *Config) *int64 { return &c.ClusterFetchRate }, 0)},
		{Name: "consistency", Type: "string", Default: "stale", Help: "Default read consistency for requests that do not set one: stale, leader or linearizable.", set: oneOf(func(c *Config) *string { return &c.Consistency }, "stale", "leader", "linearizable")},
	}
}

func storing() []Setting {
	return []Setting{
		{Name: "retention", Type: "duration", Default: "395d", Help: "How long to keep samples. 0 keeps them forever. If it is not set, an existing store keeps its recorded value. A change that deletes more than a tenth of the samples waits for `strandline retention confirm`.", Reloadable: true, set: duration(func(c *Config) *time.Duration { return &c.Retention }, true)},
		{Name: "retention-rules", Help: "List of retention rules, each with match (a series selector), keep (a duration; 0 keeps samples forever) and optionally downsample-after. The first matching rule applies instead of retention. If it is not set, the recorded rules stay in effect; [] removes them.", Reloadable: true, FileOnly: true},
		{Name: "retention-bytes", Type: "size", Default: "0", Help: "Maximum total size of all blocks. Samples more than a day in the future are deleted first, then the oldest samples. 0 means no limit. If it is not set, an existing store keeps its recorded value. A limit far below the size of the stored data waits for `strandline retention confirm`.", Reloadable: true, set: size(func(c *Config) *int64 { return &c.RetentionBytes }, 0)},
		{Name: "retention-disk-percent", Type: "int", Default: "0", Help: "Default of retention-bytes for a new store, as a percentage of the disk space that the data directory can use. In an existing store, it only raises the recorded limit. There is no limit with warm-dir, cold-dir or the object-store tier. 0 disables it.", set: count(func(c *Config) *int { return &c.RetentionDiskPercent }, 0, 90)},
		{Name: "warm-after", Type: "duration", Default: "7d", Help: "Age at which blocks move to the warm tier.", set: duration(func(c *Config) *time.Duration { return &c.WarmAfter }, false)},
		{Name: "cold-after", Type: "duration", Default: "30d", Help: "Age at which blocks move to the cold tier.", set: duration(func(c *Config) *time.Duration { return &c.ColdAfter }, false)},
		{Name: "warm-dir", Type: "path", Help: "Directory of the warm tier. If empty, the tier is stored in the data directory.", set: file(func(c *Config) *string { return &c.WarmDir }, true)},
		{Name: "cold-dir", Type: "path", Help: "Directory of the cold tier. If empty, the tier is stored in the data directory.", set: file(func(c *Config) *string { return &c.ColdDir }, true)},
		{Name: "flush-interval", Type: "duration", Default: "2h", Help: "Maximum time that samples stay in memory and in the WAL before they are flushed to a block.", set: duration(func(c *Config) *time.Duration { return &c.FlushInterval }, false)},
		{Name: "head-bytes", Type: "size", Default: "48MiB", Help: "Approximate memory limit for compressed samples, excluding the newest 32 of each series. Samples are flushed early at this size, or at a quarter of it under memory pressure. If it is not set, it is at most 1/16 of the memory limit.", set: size(func(c *Config) *int64 { return &c.HeadBytes }, 1)},
		{Name: "max-feature-level", Type: "int", Help: "Maximum feature level of the data directory, so that you can roll back after an upgrade. Must be at least 12. Features that require a higher level fail or wait. One node with this setting holds the whole cluster. If empty, there is no limit.", set: maxFeatureLevel},
		{Name: "max-series", Type: "int|auto", Default: "auto", Help: "Maximum number of active series. `auto` is an upper bound that follows from the memory limit, up to 10 million per node, and grows with a cluster. 0 means no limit. New series are also rejected once the memory pool has no memory for them, which usually happens first.", set: maxSeries},
		{Name: "max-series-per-metric", Type: "int", Default: "0", Reloadable: true, Help: "Maximum number of active series per metric name. 0 means no limit.", set: count(func(c *Config) *int { return &c.MaxSeriesPerMetric }, 0, math.MaxInt32)},
		{Name: "series-limits", Help: "List of cardinality limits, each with selector and series (the maximum number of active series that match the selector).", Reloadable: true, FileOnly: true},
		{Name: "series-idle-after", Type: "duration", Default: "15m", Help: "Time without a sample after which a series becomes inactive and is evicted from memory.", set: duration(func(c *Config) *time.Duration { return &c.SeriesIdleAfter }, false)},
		{Name: "index-cache-bytes", Type: "size", Default: "0", Help: "Maximum size of the cache for recently read parts of block indexes. 0 means 1/16 of the memory limit, up to 128MiB.", set: size(func(c *Config) *int64 { return &c.IndexCacheBytes }, 0)},
		{Name: "max-future", Type: "duration|auto", Default: "auto", Help: "Maximum time by which a sample's timestamp may be ahead of the server's clock. `auto` is 10m for live samples, and no limit for imports. A duration applies to both, and 0 means no limit.", set: maxFuture},
		{Name: "shards", Type: "int|auto", Default: "auto", Help: "Number of shards (hash partitions) in a new data directory. `auto` is 8, or at least four per node in a new cluster of more than three nodes. A node that joins a cluster then adopts its number. It has no effect on an existing directory; use `strandline cluster split` to add shards.", set: shards},
		{Name: "scrub-rate", Type: "size", Default: sizes.Base2Bytes(defaults.ScrubRate).String(), Help: "Rate, in bytes per second, at which blocks are read in the background to detect corruption. A cluster reads the same amount again to compare replicas. 0 disables scrubbing.", set: size(func(c *Config) *int64 { return &c.ScrubRate }, 0)},
		{Name: "min-free-bytes", Type: "size|auto", Default: "auto", Help: "Free disk space below which writes are rejected. `auto` is 256MiB, or an eighth of a file system smaller than 2GiB. 0 disables the check.", set: minFreeBytes},
	}
}

func querying() []Setting {
	return []Setting{
		{Name: "query-timeout", Type: "duration", Default: durationText(defaults.QueryTimeout), Help: "Maximum duration of a query, including time in the queue.", set: duration(func(c *Config) *time.Duration { return &c.QueryTimeout }, false)},
		{Name: "query-max-samples", Type: "int", Default: "50000000", Help: "Maximum number of samples that a query can hold in memory at one time.", set: count(func(c *Config) *int { return &c.QueryMaxSamples }, 1, math.MaxInt32)},
		{Name: "query-max-series", Type: "int", Default: "0", Help: "Maximum number of series that one selector can match. 0 means no limit.", set: count(func(c *Config) *int { return &c.QueryMaxSeries }, 0, math.MaxInt32)},
		{Name: "query-max-concurrent", Type: "int", Default: "20", Help: "Maximum number of concurrent queries. Up to ten times as many can wait in the queue.", set: count(func(c *Config) *int { return &c.QueryMaxConcurrent }, 1, 1<<16)},
		{Name: "query-lookback-delta", Type: "duration", Default: durationText(defaults.Lookback), Help: "Maximum time that a query looks back for the latest sample of a series.", set: duration(func(c *Config) *time.Duration { return &c.QueryLookbackDelta }, false)},
		{Name: "promql-features", Type: "list", List: true, Help: "PromQL features to enable, named as in Prometheus' `--enable-feature`, such as `promql-experimental-functions`.", set: texts(func(c *Config) *[]string { return &c.PromQLFeatures }, query.CheckFeature)},
		{Name: "replica-label", Type: "string", Default: defaults.ReplicaLabel, Help: "Label that distinguishes the replicas of an HA pair. Queries merge their series into one, without gaps when a replica is down. The Prometheus Operator's `prometheus_replica` is stored as this label. If empty, HA deduplication is disabled.", set: text(func(c *Config) *string { return &c.ReplicaLabel }, true)},
		{Name: "query-max-response-bytes", Type: "size", Default: "256MiB", Help: "Maximum size of a query response before compression.", set: size(func(c *Config) *int64 { return &c.QueryMaxResponseBytes }, 1024)},
		{Name: "query-cache-bytes", Type: "size", Default: "256MiB", Help: "Maximum size of the query cache, which lets repeated queries reuse their label work and compute only new or changed steps. 0 disables the cache. If it is not set, it is at most 1/16 of the memory limit.", set: size(func(c *Config) *int64 { return &c.QueryCacheBytes }, 0)},
	}
}

// durationText returns a default in the form in which users write it, such as "5m".
func durationText(d time.Duration) string { return commonmodel.Duration(d).String() }
