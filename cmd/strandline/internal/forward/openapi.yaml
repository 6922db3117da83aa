# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  destination: {type: string, description: "Name of an entry of remote_write; if omitted, all entries"}
  dry_run: {type: boolean, description: List the periods without sending them}
