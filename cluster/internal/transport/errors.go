package transport

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrStalled means that the node's disk hangs. Raft sends heartbeats from separate goroutines, so without this
// error such a node would remain the leader indefinitely.
var ErrStalled = errors.New("the WAL disk is stalled")

// ErrBelowFloor means that a candidate's log may lack entries that this node has acknowledged.
var ErrBelowFloor = fmt.Errorf("%w: the Raft log may lack acknowledged entries", model.ErrUnavailable)

// ErrLaterTerm means that a follower is in a later term. Raft counts any response to a heartbeat as support, and
// would otherwise keep leading in the old term until it has an entry to send.
var ErrLaterTerm = fmt.Errorf("%w: another node has a later Raft term", model.ErrUnavailable)

// errBusy means that a group's Raft cannot keep up with its requests.
var errBusy = errors.New("too many requests are queued for this Raft group")

// errMixed rejects a request that is not wellFormed.
var errMixed = errors.New("the sender's Raft log was truncated while the request was being built")
