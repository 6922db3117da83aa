// Package mover changes the placement of replicas. Package placement computes the moves, and ../../DESIGN.md
// describes how a shard moves.
//
//  1. A request on any node stores a plan in the cluster map (admin.go). The leader of the metadata group is the
//     coordinator (coordinator.go), which also starts plans automatically (heal.go).
//  2. [Mover.RunPlans] starts a worker for each move that may run (run.go).
//  3. The worker records each phase in the map before it performs it (phases.go). Phases are idempotent, so the
//     next coordinator can continue the move.
//
// The decisions in steps 1 and 2 are pure functions (plan.go). The package accesses the cluster only through the
// interfaces in [Options], and all its durable state is in the map. A Mover and those interfaces must be safe for
// concurrent use.
package mover
