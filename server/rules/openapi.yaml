# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  exclude_alerts: {type: boolean, description: "Omit the active alerts; /api/v1/alerts returns their number by state instead"}
  "file[]": {type: array, items: {type: string}, description: Return only the rules in these files}
  group: {type: string, description: Name of a rule group}
  group_limit: {type: integer, minimum: 1, description: Maximum number of rule groups per response}
  group_next_token: {type: string, description: Pagination token from groupNextToken of the previous response}
  namespace: {type: string, description: Namespace of stored rule groups}
  "rule_group[]": {type: array, items: {type: string}, description: Return only these rule groups}
  "rule_name[]": {type: array, items: {type: string}, description: Return only the rules with these names}
  templates: {type: string, description: "The fields alert, labels and annotations of an alerting rule, as a JSON object"}
  type: {enum: [alert, record], description: Return only the rules of this type}
  window: {type: string, description: "Duration before the current time that is checked, such as 7d"}
