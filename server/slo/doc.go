// Package slo generates Prometheus rules from service level objectives (SLOs) and reports their
// status.
//
// The generated rulefmt groups record error ratios, burn rates and the remaining error budget. They
// include multiwindow, multi-burn-rate alerts as described in chapter 5 of Google's Site Reliability
// Workbook. cmd/strandline/manual/slos.md describes the configuration, the rules and the response of
// /api/v1/slo.
//
// Further rules report a selector that matches nothing (unmatched.go), and input that has vanished (missing.go).
//
// SLOs come from the configuration file, or are stored in a rules.Catalog (stored.go) and run with the scope of
// their authors.
//
// The status is read from the recorded series, so every node of a cluster reports the same values. If
// nothing has been recorded yet, the rules' expressions are evaluated directly.
//
// An Objective must not be modified after validation. An API is safe for concurrent use. Close waits
// for its computations to finish.
//
// This package is not meant for embedders.
package slo
