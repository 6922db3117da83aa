// Package tenants measures what each tenant and team uses, and makes the sample rate limits of tenants
// apply to a whole cluster.
//
// Each node periodically measures the shards that it leads, and a report adds up the results of all nodes.
// For rate limits, each node polls the others for the samples that they have stored, and charges them to
// its own token bucket. All buckets of a tenant therefore have about the same level.
//
// A Service is safe for concurrent use. It starts no goroutine that outlives a call.
package tenants
