package transport

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrStalled: the node's disk hangs. Raft's heartbeats come from goroutines of their own, so
// that a leader whose disk hangs would stay one for ever.
var ErrStalled = errors.New("the WAL disk is stalled")

// ErrBelowFloor: a log lacks entries that this node acknowledged.
var ErrBelowFloor = fmt.Errorf("%w: the Raft log may lack acknowledged entries", model.ErrUnavailable)

// ErrLaterTerm: a follower is in a later term. Raft takes any answer to a heartbeat for a sign
// that it is followed, and would go on to lead in the old term until it has an entry to send.
var ErrLaterTerm = fmt.Errorf("%w: another node has a later Raft term", model.ErrUnavailable)

// errBusy: a group's Raft does not keep up with the requests for it.
var errBusy = errors.New("too many requests are queued for this Raft group")

// errMixed: see wellFormed.
var errMixed = errors.New("the sender's Raft log was truncated while the request was being built")
