# Parts of the OpenAPI document: the parameters that routes.go lists by name, and the schemas of
# responses that are encoded without reflection. All other schemas are derived from Go types.
parameters:
  accept_partial: {type: boolean, description: "If false, nothing is stored when a line is invalid"}
  agg: {enum: [avg, sum, min, max, rate], description: How to aggregate the samples in each window}
  applied: {type: string, description: "X-Strandline-Applied token of a write that the first results must include"}
  backfill: {$ref: "#/components/schemas/Duration", description: Amount of history to send before live results}
  batch_size: {type: integer, minimum: 1, description: Maximum number of results per line of the response}
  block: {type: string, description: "Corrupt block, such as 3/0000000000000007.blk; if omitted, all corrupt blocks are listed"}
  bucket: {type: string, description: "Value of the bucket label that is added to each series, if influx-bucket-label is set"}
  by: {enum: [time, samples, count], default: time, description: Sort key}
  case_sensitive: {type: boolean, default: true, description: Whether search terms are case-sensitive}
  confirm: {type: boolean, description: Permanently discard the unreadable samples of the block}
  consistency: {enum: [stale, leader, linearizable], description: Read consistency in a cluster}
  cookie_path: {type: string, description: "Path of the session cookie. The default is the path of external-url for requests from that origin, and otherwise /"}
  cost: {enum: [series, samples, bytes], default: series, description: Cost by which metrics are ranked}
  db: {type: string, description: Value of the db label that is added to each series}
  definition: {type: string, description: "SLO as JSON, as in the body of PUT /api/v1/slo/{name}"}
  drained: {type: boolean, description: Plan to drain the node instead of adding it}
  dashboard: {type: string, description: Dashboard ID}
  dry_run: {type: boolean, description: Count the matching samples without deleting them}
  end: {$ref: "#/components/schemas/Time", description: End of the time range}
  exclude_alerts: {type: boolean, description: Omit the active alerts of each rule}
  extra_label: {type: string, description: "Label to add to each series, as name=value; can be repeated"}
  "file[]": {type: array, items: {type: string}, description: Return only the rules in these files}
  filter: {type: string, description: "Words that a metric name must contain, in any order and case"}
  force: {type: boolean, description: Remove a permanently lost node and discard its replicas}
  format: {type: string, description: "Data format: json, yaml or grafana for dashboards, jsonl or csv for exports, and csv for query results; imports detect it if omitted"}
  from: {type: string, description: Node that has the replica}
  fuzz_alg: {enum: [subsequence, jarowinkler], description: Fuzzy matching algorithm}
  fuzz_threshold: {type: integer, minimum: 0, maximum: 100, description: "Minimum similarity of a fuzzy match, from 0 to 100"}
  granularity: {$ref: "#/components/schemas/Duration", description: Length of each window}
  group: {type: string, description: Name of a rule group}
  group_limit: {type: integer, minimum: 1, description: Maximum number of rule groups per response}
  group_next_token: {type: string, description: Pagination token from groupNextToken of the previous response}
  id: {type: string, description: "Query ID from /api/v1/status/active_queries, or group ID from /api/v1/rule_groups"}
  include_metadata: {type: boolean, default: false, description: "Include the type, help and unit of each metric"}
  include_score: {type: boolean, default: false, description: Include the similarity score of each result}
  label: {type: string, description: Label name}
  labels: {type: string, description: "Labels of the target, as a JSON object"}
  last_event_id: {type: string, description: Alternative to the Last-Event-ID header}
  lastEventId: {type: string, description: Alternative to the Last-Event-ID header}
  limit: {type: integer, minimum: 0, description: Maximum number of results}
  limit_per_metric: {type: integer, description: Maximum number of metadata entries per metric}
  lookback_delta: {$ref: "#/components/schemas/Duration", description: Maximum age of the sample that an instant selector returns}
  "match[]": {type: array, items: {type: string}, description: Series selectors; a series must match at least one}
  match_target: {type: string, description: Label selector for targets}
  max_rows_per_line: {type: integer, description: Maximum number of samples per line; lines never have more than 100000}
  max_staleness: {$ref: "#/components/schemas/Duration", description: Maximum age of the data with consistency=stale}
  metric: {type: string, description: Metric name}
  metric_name_pattern: {type: string, description: Regular expression that metric names must match}
  metrics: {type: string, description: Comma-separated metric names or selectors}
  mode: {type: string, description: Set to samples to receive each sample of a selector instead of evaluated steps}
  name: {type: string, description: Name of the backup}
  namespace: {type: string, description: Namespace of stored rule groups}
  nocache: {type: boolean, description: Bypass the query cache}
  node: {type: string, description: Node name}
  open: {type: boolean, description: "Include the current, incomplete window"}
  partial: {type: boolean, description: Return a partial result instead of an error if some data is corrupt or unreachable}
  period: {$ref: "#/components/schemas/Duration", description: Length of the time range}
  plan: {type: string, description: Plan ID from /api/v1/admin/cluster/plan}
  precision: {enum: [ns, u, µ, us, ms, s, m, h, nanosecond, microsecond, millisecond, second, auto], description: Unit of the timestamps}
  q: {type: string, description: A CREATE DATABASE or SHOW DATABASES statement}
  query: {type: string, description: PromQL expression}
  reduce: {enum: [sum, avg, min, max], description: How to combine the series of a metric}
  reduce_mem_usage: {type: string, description: Ignored; accepted for compatibility with VictoriaMetrics}
  retention: {type: string, description: "Retention of the series that match no rule, such as 90d, or 0 for no limit; if omitted, the configured value"}
  "rule_group[]": {type: array, items: {type: string}, description: Return only these rule groups}
  "rule_name[]": {type: array, items: {type: string}, description: Return only the rules with these names}
  rules: {type: string, description: "Retention rules as a YAML list, or [] for none; if omitted, the configured rules"}
  config: {type: string, description: "YAML with only the keys retention, retention-rules and retention-bytes, evaluated as a replacement of the server's configuration file"}
  scrapePool: {type: string, description: Name of a scrape pool}
  "search[]": {type: array, items: {type: string}, description: Search terms that a result must contain or resemble}
  "series[]": {type: array, items: {type: string}, description: 'A series with its labels, such as up{job="node"}'}
  shard: {type: integer, description: Shard number}
  since: {$ref: "#/components/schemas/Time", description: Earlier reads do not count as use; defaults to 30 days ago}
  skip_head: {type: boolean, description: Omit samples that have not been flushed to blocks}
  sort_by: {enum: [alpha, score], description: Sort key}
  sort_dir: {enum: [asc, dsc], description: Sort direction for sort_by=alpha}
  start: {$ref: "#/components/schemas/Time", description: Start of the time range}
  state: {type: string, description: Return only the targets in this state}
  stats: {type: string, description: "Include query statistics: true, or all for per-step statistics"}
  step: {$ref: "#/components/schemas/Duration", description: Time between evaluations}
  target: {type: integer, description: "Number of shards after the split; at most status.doubled of the split plan"}
  team: {type: string, description: "Team whose dashboards or rules are used; defaults to the caller's. Another team requires the admin role and no scope. For a live query, one of the caller's teams"}
  tenant: {type: string, description: "Tenant whose existing rules are used; defaults to the one in the scope of the request"}
  time: {$ref: "#/components/schemas/Time", description: Evaluation time; defaults to the current time}
  timeout: {$ref: "#/components/schemas/Duration", description: Evaluation timeout}
  timestamp: {type: integer, description: "Timestamp for samples that have none, in Unix milliseconds"}
  to: {type: string, description: "Node that receives the replica, or that replaces the node"}
  trace: {type: boolean, description: Include the execution trace of the query}
  type: {enum: [alert, record], description: Return only the rules of this type}
  unused: {type: boolean, description: Return only unused metrics}
  version: {type: string, description: Version of the stored dashboard or rule group}

schemas:
  Time: {description: Unix time in seconds or RFC 3339, type: [string, number], examples: ["2026-01-02T15:04:05Z", 1767366245.5]}
  Duration: {description: Number of seconds or a Prometheus duration, type: [string, number], examples: [1h30m, 15]}
  Labels: {type: object, additionalProperties: {type: string}}
  Strings: {type: array, items: {type: string}}
  Sample:
    description: Unix time in seconds and the value
    type: array
    prefixItems: [{type: number}, {type: string}]
    minItems: 2
    maxItems: 2
  HistogramSample:
    description: Unix time in seconds and a native histogram
    type: array
    prefixItems: [{type: number}, {$ref: "#/components/schemas/Histogram"}]
    minItems: 2
    maxItems: 2
  VectorSeries:
    type: object
    required: [metric]
    properties:
      metric: {$ref: "#/components/schemas/Labels"}
      value: {$ref: "#/components/schemas/Sample"}
      histogram: {$ref: "#/components/schemas/HistogramSample"}
  MatrixSeries:
    type: object
    required: [metric]
    properties:
      metric: {$ref: "#/components/schemas/Labels"}
      values: {type: array, items: {$ref: "#/components/schemas/Sample"}}
      histograms: {type: array, items: {$ref: "#/components/schemas/HistogramSample"}}
  QueryResult:
    type: object
    required: [resultType, result]
    properties:
      resultType: {enum: [vector, matrix, scalar, string]}
      result:
        anyOf:
          - {type: array, items: {$ref: "#/components/schemas/VectorSeries"}}
          - {type: array, items: {$ref: "#/components/schemas/MatrixSeries"}}
          - {$ref: "#/components/schemas/Sample"}
      stats: {$ref: "#/components/schemas/QueryStats"}
  Series: {type: array, items: {$ref: "#/components/schemas/Labels"}}
  Exemplars:
    type: array
    items:
      type: object
      properties:
        seriesLabels: {$ref: "#/components/schemas/Labels"}
        exemplars:
          type: array
          items:
            type: object
            properties:
              labels: {$ref: "#/components/schemas/Labels"}
              value: {type: string}
              timestamp: {type: number}
  Metadata:
    type: object
    additionalProperties:
      type: array
      items:
        type: object
        properties:
          type: {type: string}
          help: {type: string}
          unit: {type: string}
  Histogram:
    type: object
    required: [count, sum]
    properties:
      count: {type: string}
      sum: {type: string}
      buckets:
        type: array
        items:
          description: Boundary rule, lower bound, upper bound and count
          type: array
          prefixItems: [{type: integer}, {type: string}, {type: string}, {type: string}]
  SyntaxNode:
    description: Node of a PromQL syntax tree. Its other fields depend on the type, as in Prometheus.
    type: object
    required: [type]
    properties:
      type: {enum: [aggregation, binaryExpr, call, durationExpr, matrixSelector, numberLiteral, parenExpr, stringLiteral, subquery, unaryExpr, vectorSelector]}
    additionalProperties: true
  MetricFamilies:
    type: array
    items:
      description: An io.prometheus.client.MetricFamily message in the JSON encoding of Protocol Buffers
      type: object
      required: [name]
      properties:
        name: {type: string}
        help: {type: string}
        type: {enum: [COUNTER, GAUGE, SUMMARY, UNTYPED, HISTOGRAM, GAUGE_HISTOGRAM]}
        unit: {type: string}
        metric: {type: array, items: {type: object}}
  InfluxResults:
    type: object
    required: [results]
    properties:
      results:
        type: array
        items:
          type: object
          properties:
            statement_id: {type: integer}
            series:
              type: array
              items:
                type: object
                properties:
                  name: {type: string}
                  columns: {$ref: "#/components/schemas/Strings"}
                  values: {type: array, items: {$ref: "#/components/schemas/Strings"}}
  InfluxReady: {type: object, required: [status], properties: {status: {const: ready}}}
  Value:
    description: A number, one of the strings NaN, +Inf and -Inf, or null if there is no float value
    type: [number, string, "null"]
  HistogramTotals:
    type: object
    required: [count, sum]
    properties:
      count: {$ref: "#/components/schemas/Value"}
      sum: {$ref: "#/components/schemas/Value"}
  Points:
    type: array
    items:
      type: object
      required: [timestamp, value]
      properties:
        timestamp: {type: string, format: date-time}
        value: {$ref: "#/components/schemas/Value"}
        histogram: {$ref: "#/components/schemas/HistogramTotals"}
        open: {type: boolean}
  RealtimeValues:
    type: object
    required: [timestamp, health, metrics]
    properties:
      timestamp: {type: string, format: date-time}
      health:
        type: object
        required: [status, uptime_seconds]
        properties:
          status: {enum: [ok, degraded]}
          reason: {type: string}
          uptime_seconds: {type: number}
      metrics:
        type: object
        additionalProperties:
          type: object
          required: [timestamp, value, series]
          properties:
            timestamp: {type: [string, "null"], format: date-time}
            value: {$ref: "#/components/schemas/Value"}
            series:
              type: array
              items:
                type: object
                required: [labels, timestamp, value]
                properties:
                  labels: {$ref: "#/components/schemas/Labels"}
                  timestamp: {type: string, format: date-time}
                  value: {$ref: "#/components/schemas/Value"}
                  histogram: {$ref: "#/components/schemas/HistogramTotals"}
      warnings: {$ref: "#/components/schemas/Strings"}
  HistoricalValues:
    type: object
    required: [metric, agg, reduce, granularity_seconds, data, series]
    properties:
      metric: {type: string}
      agg: {type: string}
      reduce: {type: string}
      granularity_seconds: {type: number}
      data: {$ref: "#/components/schemas/Points"}
      series:
        type: array
        items:
          type: object
          required: [labels, data]
          properties:
            labels: {$ref: "#/components/schemas/Labels"}
            data: {$ref: "#/components/schemas/Points"}
      warnings: {$ref: "#/components/schemas/Strings"}
  Error:
    type: object
    required: [status, errorType, error]
    properties:
      status: {const: error}
      errorType: {type: string, examples: [bad_data, execution, unavailable]}
      error: {type: string}
      requestId: {type: string, description: Same as in the X-Request-Id header and the server log}
      data: {}
