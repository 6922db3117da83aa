# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  accept_partial: {type: boolean, description: "If false, nothing is stored when a line is invalid"}
  bucket: {type: string, description: "Value of the bucket label that is added to each series; see influx-bucket-label"}
  rp: {type: string, description: "Retention policy. Unless it is autogen or default, it is added to each series as the label rp"}
  db: {type: string, description: Value of the db label that is added to each series}
  precision: {enum: [ns, u, µ, us, ms, s, m, h, nanosecond, microsecond, millisecond, second, auto], description: Unit of the timestamps}
  q: {type: string, description: A CREATE DATABASE or SHOW DATABASES statement}
  timestamp: {type: integer, description: "Timestamp for samples that have none, in Unix milliseconds"}

schemas:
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
