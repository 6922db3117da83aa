package main

import "errors"

// Errors that end a command with exit code 1.
var (
	// errForced: a second signal came while stopping.
	errForced = errors.New("received a second stop signal: exiting without a flush")
	// errDamaged: check found faults, which it has printed.
	errDamaged = errors.New("errors found")
	// errFormat: there is no such output format.
	errFormat = errors.New("unknown format: expected table, json, csv or csv-labels")
)
