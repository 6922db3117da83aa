# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  cost: {enum: [series, samples, bytes], default: series, description: Cost by which metrics are ranked}
  filter: {type: string, description: "Words that a metric name must contain, in any order and case"}
  selectable: {type: boolean, description: "With unused, also return the metrics that only a dashboard variable over all metrics offers"}
  "series[]": {type: array, items: {type: string}, description: 'A series with its labels, such as up{job="node"}'}
  since: {$ref: "#/components/schemas/Time", description: Earlier reads do not count as use; defaults to 30 days ago}
  unused: {type: boolean, description: Return only unused metrics}
