# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  words: {type: string, description: Words or a question to search for}
