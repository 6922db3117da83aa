# Parts of the OpenAPI document: the parameters of the Prometheus API and those that several features share,
# and the schemas of responses that are encoded without reflection. All other schemas are derived from Go types.
parameters:
  batch_size: {type: integer, minimum: 1, description: Maximum number of results per line of the response}
  by: {enum: [time, samples, count], default: time, description: Sort key}
  case_sensitive: {type: boolean, default: true, description: Whether search terms are case-sensitive}
  consistency: {enum: [stale, leader, linearizable], description: Read consistency in a cluster}
  dry_run: {type: boolean, description: Count the matching samples without deleting them}
  end: {$ref: "#/components/schemas/Time", description: End of the time range}
  extra_label: {type: string, description: "Label to add to each series, as name=value; can be repeated"}
  format: {type: string, description: "Data format: json, yaml or grafana for dashboards, jsonl or csv for exports, and csv for query results; imports detect it if omitted"}
  fuzz_alg: {enum: [subsequence, jarowinkler], description: Fuzzy matching algorithm}
  fuzz_threshold: {type: integer, minimum: 0, maximum: 100, description: "Minimum similarity of a fuzzy match, from 0 to 100"}
  id: {type: string, description: "Query ID from /api/v1/status/active_queries, or group ID from /api/v1/rule_groups"}
  include_metadata: {type: boolean, default: false, description: "Include the type, help and unit of each metric"}
  include_score: {type: boolean, default: false, description: Include the similarity score of each result}
  label: {type: string, description: Label name}
  labels: {type: string, description: "Labels of the target, as a JSON object"}
  limit: {type: integer, minimum: 0, description: Maximum number of results}
  pair_label: {type: string, description: List only the pairs of this label in seriesCountByLabelValuePair}
  limit_per_metric: {type: integer, description: Maximum number of metadata entries per metric}
  lookback_delta: {$ref: "#/components/schemas/Duration", description: Maximum age of the sample that an instant selector returns}
  "match[]": {type: array, items: {type: string}, description: Series selectors; a series must match at least one}
  match_target: {type: string, description: Label selector for targets}
  max_rows_per_line: {type: integer, description: Maximum number of samples per line; lines never have more than 100000}
  max_staleness: {$ref: "#/components/schemas/Duration", description: Maximum age of the data with consistency=stale}
  metric: {type: string, description: Metric name}
  metric_name_pattern: {type: string, description: Regular expression that metric names must match}
  nocache: {type: boolean, description: Bypass the query cache}
  partial: {type: boolean, description: Return a partial result instead of an error if some data is corrupt or unreachable}
  query: {type: string, description: PromQL expression}
  reduce_mem_usage: {type: string, description: Ignored; accepted for compatibility with VictoriaMetrics}
  scrapePool: {type: string, description: Name of a scrape pool}
  "search[]": {type: array, items: {type: string}, description: Search terms that a result must contain or resemble}
  skip_head: {type: boolean, description: Omit samples that have not been flushed to blocks}
  sort_by: {enum: [alpha, score], description: Sort key}
  sort_dir: {enum: [asc, dsc], description: Sort direction for sort_by=alpha}
  start: {$ref: "#/components/schemas/Time", description: Start of the time range}
  state: {type: string, description: Return only the targets in this state}
  stats: {type: string, description: "Include query statistics: true, or all for per-step statistics"}
  step: {$ref: "#/components/schemas/Duration", description: Time between evaluations}
  rule_view: {type: string, description: "Evaluate as a rule does, within the caller's scope. A JSON object: the field stored of a group in /api/v1/rules, or its file and group. With draft set to true, as if the caller had saved the rule"}
  team: {type: string, description: "Team whose dashboards or rules are used; defaults to the caller's. Another team requires the admin role and no scope. For a live query, one of the caller's teams"}
  tenant: {type: string, description: "Tenant whose existing rules are used; defaults to the one in the scope of the request"}
  time: {$ref: "#/components/schemas/Time", description: Evaluation time; defaults to the current time}
  timeout: {$ref: "#/components/schemas/Duration", description: Evaluation timeout}
  trace: {type: boolean, description: Include the execution trace of the query}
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
  Error:
    type: object
    required: [status, errorType, error]
    properties:
      status: {const: error}
      errorType: {type: string, examples: [bad_data, execution, unavailable]}
      error: {type: string}
      requestId: {type: string, description: Same as in the X-Request-Id header and the server log}
      data: {}
