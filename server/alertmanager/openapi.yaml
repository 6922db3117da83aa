# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  alert: {type: string, description: "All labels of the alert as in /api/v1/alerts, as a JSON object"}
