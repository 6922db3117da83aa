// Package evidence decides whether the result of a query is true, false or unknown for each alert.
//
// An alert that the query has not returned is unknown if it depends on a series that lacks samples, because the target
// of that series is silent, or because Strandline has failed to store them. Only the second cause also delays an alert that
// the query has returned. That is the case during an outage, for skipped scrapes, and for discovery after a restart.
//
// A [Monitor] has the facts that all rules share. [Monitor.Begin] returns a [Check] for one evaluation, whose observations
// are the input of package alertstate. It reads the input series of a rule (scan.go) only if an alert is about to change
// while samples are missing somewhere. If a limit or a failed read hides whether they are, the result is unknown too.
// The files in testdata are its scenarios.
//
// A Monitor is safe for concurrent use. A Check is not.
package evidence
