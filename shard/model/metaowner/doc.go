// Package metaowner separates the metric metadata of teams and tenants. It has no state.
//
// Metadata has no labels, so its owner is part of the name of its entry, before any suffix of package temporality:
//
//	orders_total                                      shared
//	orders_total (owner shop/)                        of the team shop
//	orders_total (owner shop/a) (delta temporality)   of that team in the tenant a
//
// A [Client] writes only the entries of its own team and tenant. Among the entries of a metric that it can read, it gets
// those with the highest [Client.Rank]. The client of a request travels in its context, like its scope.
//
// Releases without owners replicate and back up these entries like any others. They hide them from clients with a scope,
// and let them expire, because no series has such a name.
//
// This package is not meant for embedders.
package metaowner
