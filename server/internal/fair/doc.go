// Package fair divides resources between the owners of stored rules, SLOs and subscriptions.
//
// Resources are divided at two levels, between teams and then between the tenants of a team, because a client can
// choose any number of tenants with a header. All types are safe for concurrent use.
package fair
