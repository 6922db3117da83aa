// Package repairer repairs the outdated results of the rule groups that one node evaluates.
//
// Every two seconds, [Work] passes the new arrivals to the ledger of each group (package repair), saves the ledgers that
// have changed (records.go), and starts the repairs that are due (run.go). Package backfill evaluates them. The groups of
// one owner are repaired in sequence, and the owners take turns with each other and with backfills.
//
// The package accesses only what [Options] and [PrepareFunc] provide. The tests that compare repairs with live evaluation are in
// package rules.
package repairer
