// Package firsttenant records which tenant a server without a tenant label stores, so that others can be rejected.
//
// The first write with a tenant header creates a record with compare-and-set. The record of the operator, whose team is "",
// applies to all clients. Until it exists, each team has its own, so that a team cannot block the writes of the operator
// or of another team. Their scopes keep the series of teams apart.
//
// The key of a record is rules/first-tenant/TEAM, and its value is the tenant. Backups and a standby have the records.
//
// A Registry is safe for concurrent use, and starts no goroutines.
package firsttenant
