package model

import "context"

// ReserveUse is a kind of series that is created even when a series limit is reached.
type ReserveUse uint8

// The kinds of series that have a reserve.
const (
	ReserveAlerts        ReserveUse = iota // ALERTS and ALERTS_FOR_STATE
	ReserveRecordings                      // the results of recording rules
	ReserveSelfMetrics                     // the server's own metrics
	ReserveScrapeReports                   // up and the other series that describe a scrape
)

// Reserve identifies the capacity that a write may use for new series beyond the series limits. Each combination of Use
// and Untrusted has its own capacity. The labels of a series never give access to it, because any client can send them.
type Reserve struct {
	Use ReserveUse
	// Untrusted is set for the rules of teams and the jobs of Kubernetes objects, so that they cannot use the operator's capacity.
	Untrusted bool
	// Owner is the team, the rule group or the job. One owner can use only a part of the capacity. A NUL byte and a tenant can
	// follow the team.
	Owner string
}

type reserveKey struct{}

// WithReserve returns a context for writes that may use a reserve.
func WithReserve(ctx context.Context, r Reserve) context.Context {
	return context.WithValue(ctx, reserveKey{}, r)
}

// ReserveOf returns the reserve of a context from WithReserve.
func ReserveOf(ctx context.Context) (Reserve, bool) {
	r, ok := ctx.Value(reserveKey{}).(Reserve)
	return r, ok
}
