package backfill

import (
	"errors"

	"github.com/strandline-db/strandline/query"
)

var (
	// ErrNotFound means that a backfill does not exist, or that the client cannot see it. 404.
	ErrNotFound = errors.New("the backfill does not exist")
	// ErrNoRule means that a Request selects nothing. 404.
	ErrNoRule = errors.New("no recording rule that you can backfill matches the request")
	// ErrEnded means that the status of a backfill is final. 409.
	ErrEnded = errors.New("the backfill has already ended")
	// errRedefined means that the rules differ from Request.Definition.
	errRedefined = errors.New("the rules have changed since the preview; run the preview again")
	// errInterrupted is the outcome of a backfill that was stopped by a shutdown, or no longer reports its progress.
	errInterrupted = errors.New("the backfill was interrupted because its node stopped or cannot write, as when a disk is full; start it again to store the remaining results")
	// errNotEvaluated means that a backfill cannot determine which slots live evaluation has finished.
	errNotEvaluated = &query.Error{Kind: query.Unavailable, Err: errors.New("no reachable node evaluates the group; check that all nodes are up and have the same rule files")}
)
