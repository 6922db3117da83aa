// Package defaults has the default settings on which the results of queries and rules depend. The server's settings and
// package embedded both use them, so that they give the same results for the same data directory.
package defaults

import "time"

// Each of these is the default of the setting in its comment.
const (
	Lookback        = 5 * time.Minute  // query-lookback-delta
	QueryTimeout    = 2 * time.Minute  // query-timeout
	ReplicaLabel    = "__replica__"    // replica-label
	RuleInterval    = time.Minute      // rule-interval
	RepairWindow    = 3 * time.Hour    // rule-repair-window
	OutageTolerance = time.Hour        // alert-outage-tolerance
	GracePeriod     = 10 * time.Minute // alert-grace-period
	ScrubRate       = 1 << 20          // scrub-rate, in bytes per second
)
