package rules

import (
	"errors"

	"github.com/strandline-db/strandline/query"
)

// Errors of this package.
var (
	// ErrBadOptions: an option can't be used.
	ErrBadOptions = errors.New("invalid rules options")
	// ErrBadRules: a rule file can't be used; the message names file and line.
	ErrBadRules = errors.New("invalid rule file")
	// ErrDuplicate: a recording rule's result has two series that its labels make one.
	ErrDuplicate = errors.New("vector contains metrics with the same labelset after applying rule labels")
	// ErrDuplicateAlert: an alerting rule's labels make two of its alerts one.
	ErrDuplicateAlert = errors.New("vector contains metrics with the same labelset after applying alert labels")
	// ErrLimit: a rule gave more series or alerts than its group's limit.
	ErrLimit = errors.New("exceeded limit")
	// ErrResult: a rule's expression gave neither a vector nor a scalar.
	ErrResult = errors.New("rule result is not a vector or scalar")
	// ErrRejected: the storage refused a sample of a rule's result.
	ErrRejected = errors.New("failed to store rule result")

	// errStateMemory means that a result does not fit in the statePool.
	errStateMemory = errors.New("the rule exceeds its share of the memory for stored and Kubernetes rules")
	// errNoDocument means that a Collection does not have an ID. Grafana and mimirtool look for the text. 404.
	errNoDocument = errors.New("group does not exist")
	// errNoGroups means that a namespace is empty. Grafana looks for the text. 404.
	errNoGroups = errors.New("no rule groups found")
	// errChanged means that a document does not have the expected version. 409.
	errChanged = errors.New("these rules were changed by someone else after you opened them; reload them and repeat your change")
	// errOtherTenant means that a request names a tenant that its scope does not select. 403.
	errOtherTenant = errors.New("the parameter tenant can only select existing rules within the scope of the request; to create rules for a tenant, set the X-Scope-OrgID header")

	// errNoBackfill means that a backfill does not exist, or that the client cannot see it. 404.
	errNoBackfill = errors.New("the backfill does not exist")
	// errNoBackfillRule means that a BackfillRequest selects nothing. 404.
	errNoBackfillRule = errors.New("no recording rule that you can backfill matches the request")
	// errBackfillEnded means that the status of a backfill is final. 409.
	errBackfillEnded = errors.New("the backfill has already ended")
	// errInterrupted is the outcome of a backfill that was stopped by a shutdown, or no longer reports its progress.
	errInterrupted = errors.New("the backfill was interrupted because its node stopped or cannot write, as when a disk is full; start it again to store the remaining results")
	// errNotEvaluated means that a backfill cannot determine which slots live evaluation has finished.
	errNotEvaluated = &query.Error{Kind: query.Unavailable, Err: errors.New("no reachable node evaluates the group; check that all nodes are up and have the same rule files")}
)
