# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  agg: {enum: [avg, sum, min, max, rate, increase], description: "How to aggregate each window; increase is the exact total of a counter, and rate is that total per second. The latest values accept only these two"}
  by: {type: string, description: "Comma-separated labels by which the series are grouped; if empty, all series form one group"}
  format: {enum: [json, csv], default: json, description: Format of the response}
  granularity: {type: string, description: "Length of each window: a duration, weeks from Monday such as 1w, or calendar months or years such as 1M or 1y"}
  metrics: {type: string, description: Comma-separated metric names or selectors}
  open: {type: boolean, description: "Include the current, incomplete window"}
  period: {type: string, description: "Length of the time range: a duration, or calendar months such as 12M"}
  reduce: {enum: [sum, avg, min, max], description: How to combine the series of a metric}
  timezone: {type: string, description: "IANA time zone in which the windows are aligned, such as Europe/Berlin; default UTC"}
  window: {$ref: "#/components/schemas/Duration", description: "Return the increase of counters over this period, instead of their values; default 1m with agg"}

schemas:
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
        start: {type: string, format: date-time, description: Start of the window; only if the request specifies a time zone}
        timestamp: {type: string, format: date-time, description: End of the window}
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
      granularity_seconds: {type: number, description: "For months and years, their mean length"}
      timezone: {type: string}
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
