// Package rules evaluates Prometheus rule files. The results of recording rules are stored as series.
// The alerts of alerting rules are stored as the series ALERTS and ALERTS_FOR_STATE and passed to a
// Notifier.
//
// Files are parsed by Prometheus' rulefmt and evaluated by a query engine, and samples are written to
// an Appender. The package serves /api/v1/rules,
// /api/v1/alerts and /api/v1/alertmanagers. Expressions and alert states behave as in the
// Prometheus rule manager, which the tests use as the reference, with these deliberate differences:
//
//  1. The state of alerts is persisted in the Store, in one checkpoint per group (restore.go). After a restart or
//     failover, they continue with the first evaluation, without a fixed wait. An alert that still fires is not
//     resent before the resend delay, and one that has ended in the meantime is sent as resolved.
//  2. Strandline accepts out-of-order samples, and the last write for a timestamp wins. A stale
//     marker is therefore skipped where Prometheus' storage would reject it.
//  3. A silent sender or an outage of the storage does not resolve alerts or let them expire (missingsamples.go, renew.go).
//     An alert that ends while its samples are still missing writes one sample of ALERTS_NO_DATA.
//  4. A group waits for late input (arrivals.go, schedule.go), and its recorded results are repaired after late samples
//     and missed evaluations (repair.go, internal/repairer). A repair leaves a gap where an outage has lost their input.
//
// A Catalog adds the groups of documents in the metadata store (internal/document, FORMAT.md), which run with the scope and
// the limits of their teams (origin.go). A Ruler edits them through Mimir's ruler API (internal/ruler).
//
// A stored rule can also notify a webhook (internal/storedgroup), through the durable queue of package outbox (notifywebhook.go). The
// Manager evaluates alert subscriptions as unlisted groups that have only this notifier (subscription.go).
//
// Backfills evaluates recording rules over stored history. The package internal/backfill does that with the code of live
// evaluation (backfilllive.go).
//
// In a cluster, each node evaluates the groups that the lease of Options.Node grants to it. A group's new owner fetches
// its state from the previous one (handover.go), or restores it as after a restart if that node has failed. The
// API merges the groups of all nodes (reports.go). Every node evaluates the built-in alerts about its own state,
// without storage (local.go, localalerts.go).
//
// In a cluster, rule queries use the read consistency "leader", so each rule sees all previously
// acknowledged writes.
//
// A Manager is safe for concurrent use. It runs one goroutine per group, and Close waits for them to
// exit. An Alerts holds the alerts of one rule; it supports one evaluation at a time and concurrent
// reads. Labels are immutable, and returned slices are copies.
//
// This package is not meant for embedders.
package rules
