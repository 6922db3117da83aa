# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  dashboard: {type: string, description: Dashboard ID}
  all_teams: {type: boolean, description: "Also list the dashboards that other teams share or, for an admin without a scope, all of theirs. Only such an admin sees their deleted dashboards"}
  shared: {type: boolean, description: "Whether all teams can open the dashboard. A change requires the admin role and no scope. By default, the setting is kept"}
