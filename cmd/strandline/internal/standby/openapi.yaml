# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  force: {type: boolean, description: Promote the standby even if it was far behind its primary}
