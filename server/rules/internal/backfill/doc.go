// Package backfill evaluates recording rules over stored history. Package rules supplies the rules and the code of live
// evaluation through a [Host] (host.go), and serves the HTTP API.
//
// A backfill passes through these stages:
//
//  1. [Service.Start] selects the rules (request.go), and orders them with the rules that they read (plan.go).
//  2. A job runs the plan in the background (job.go), and reports its progress in a replicated record (status.go).
//  3. Each batch finds the results that are already stored (stored.go, series.go), evaluates the steps of a range query
//     with the code of live evaluation, and writes only the missing results (batch.go).
//  4. Stored results are compared with the current rule (compare.go). If they differ, a warning names the rules to
//     recompute (outdated.go).
//
// A recomputation is a backfill that overwrites stored results instead of comparing them (recompute.go). It keeps those
// that it cannot reproduce (obstacles.go), and reports them (skipped.go). Neither ever deletes a sample.
//
// A repair is a recomputation that package repairer starts after late samples or missed evaluations (repair.go). It fills
// a missed slot only where the input was delivered (delivery.go).
//
// A backfill runs on the node that received the request. Each batch is charged to the budget of reads. A Service is safe
// for concurrent use, and Close waits for its goroutines. server/rules/DESIGN.md has the invariants. The tests that
// compare backfills with live evaluation are in package rules.
package backfill
