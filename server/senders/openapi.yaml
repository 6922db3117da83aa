# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  sender: {type: string, description: "ID of a sender in /api/v1/status/silent_senders"}
