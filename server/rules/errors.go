package rules

import (
	"errors"

	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
)

// Errors of this package.
var (
	// ErrBadRules: a rule file can't be used; the message names file and line.
	ErrBadRules = rulefile.ErrInvalid
	// ErrDuplicate: a recording rule's result has two series that its labels make one.
	ErrDuplicate = errors.New("vector contains metrics with the same labelset after applying rule labels")
	// ErrDuplicateAlert: an alerting rule's labels make two of its alerts one.
	ErrDuplicateAlert = errors.New("vector contains metrics with the same labelset after applying alert labels")
	// ErrLimit: a rule gave more series or alerts than its group's limit.
	ErrLimit = errors.New("exceeded limit")
	// ErrResult: a rule's expression gave neither a vector nor a scalar.
	ErrResult = errors.New("rule result is not a vector or scalar")

	// errStateMemory means that a result does not fit in the memory for the state of rules.
	errStateMemory = errors.New("the rule exceeds its share of the memory for stored and Kubernetes rules")
)
