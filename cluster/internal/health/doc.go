// Package health keeps one health record per node, on which leadership, the assignment of work, readiness and
// rollouts all rely.
//
// Every node probes every other one (monitor.go). The request and the response both carry the sender's Report, so
// a node that can be reached in only one direction still learns what the others observe, and they learn that it
// is running. There is no coordinator and nothing is stored, so the records are available without a quorum.
//
// The decision has three steps, each a pure function with scenarios in testdata:
//
//  1. diagnose attributes the symptoms in a snapshot of the reports to nodes and causes (diagnose.go, clock.go, fsync.go).
//  2. confirm applies hysteresis: a cause must persist before it counts, and be absent for a while before it
//     is cleared (hysteresis.go).
//  3. Record.Penalty ranks a node for one Duty (duty.go). A duty goes to the candidates with the lowest penalty,
//     so it is still performed if all nodes have the same problem.
//
// The result does not depend on the names of the nodes, and a symptom that all nodes share is attributed to none.
//
// Each node decides for itself. The decisions of different nodes can differ for a few seconds, so they affect
// only availability, and never safety.
//
// The methods of Monitor are safe for concurrent use. Reports and records are immutable.
package health
