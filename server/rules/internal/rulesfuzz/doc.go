// Package rulesfuzz contains only the fuzz target for rule files. The tests of package rules import
// the Prometheus rule manager, which takes minutes to build for fuzzing.
//
// This package is not meant for embedders.
package rulesfuzz
