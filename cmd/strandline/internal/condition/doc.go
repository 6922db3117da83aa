// Package condition defines the conditions that the server reports to its operator.
//
// Each [Condition] is declared once, with a name, a severity and a remedy. A feature with its own package can declare
// its conditions there, unless other expressions refer to them. The others are in the list_*.go files.
// These are derived from a declaration:
//
//   - The notification. A component returns a [Problem] for as long as the condition holds. Only a Condition can create one.
//   - The metric strandline_condition_active, unless the alert has its own expression on other metrics.
//   - The built-in alert, in server/rules/own/alerts.yaml and in [StandbyRules].
//   - The entry in cmd/strandline/manual/self-alerts.md.
//
// The two files are generated: go test ./cmd/strandline/internal/condition -rewrite
//
// An expression reads only the series of this installation, without any matchers for that; see package ownseries.
//
// One cause raises alerts of one name, which Alertmanager can group. An alert about a symptom has an "unless" for each
// cause with its own alert. Routes and silences depend on the names and labels of released alerts, so these must not change.
//
// The declarations are immutable once the program is initialized, and everything is safe for concurrent use.
package condition
