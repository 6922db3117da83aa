package cluster

import (
	"time"

	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/cluster/internal/settings"
)

// This file has the timeouts and intervals of this package. Package rpc and the internal packages have their own.
// Operators set only Options.Heartbeat and Options.CommitTimeout.
//
// A name that ends in "Every" is the interval while nothing happens, in case a wake-up was missed. A "Pause" next
// to it is the interval while work is in progress.

// Heartbeats, as parts of Options.Heartbeat.
const (
	// heartbeatsPerTimeout is how many heartbeats there are in the time after which a follower
	// stands for election. Raft's goroutine, which waits a tenth to a fifth of it, comes in time
	// for each.
	heartbeatsPerTimeout = 4
)

// livenessTimeout is for how long another node may give no sign of life.
func (o *Options) livenessTimeout() time.Duration { return max(2*o.Heartbeat, time.Second) }

// takeoverTurn is the time that one voter has for its election before the next one starts; see takeoverDelay.
func (o *Options) takeoverTurn() time.Duration { return o.Heartbeat / 10 }

// announceWait is how long a commit waits for an entry that carries it, before it is announced separately.
const announceWait = 10 * time.Millisecond

// writeTick is the interval between the rounds of writes under load. It must leave most of the commit timeout.
func (o *Options) writeTick() time.Duration { return min(o.Heartbeat, o.CommitTimeout) / 10 }

// requestRounds configures the rounds in which a node sends its requests. Merging two of them is left to the leaders.
func (o *Options) requestRounds() rounds.Options {
	return rounds.Options{Tick: o.writeTick(), BusyWrites: 3}
}

// proposalRounds configures the rounds of a leader, which leave time for the messages of a tick to arrive. Three nodes
// have at most six messages in flight that are not full, so they never crowd it.
func (o *Options) proposalRounds() rounds.Options {
	return rounds.Options{Tick: o.writeTick(), Offset: o.writeTick() / 4, BusyWrites: 2, CrowdedWrites: 7}
}

// Writes.
const (
	applyWait  = 5 * time.Millisecond   // for Raft to accept an entry
	leaderWait = 100 * time.Millisecond // between checks whether the leader has changed

	memoryReportEvery = time.Second               // between requests for a node's free series memory, while writes arrive
	memoryReportTTL   = 2 * settings.PollInterval // after which such a report is outdated
)

// Leaders, and the disk of one.
const (
	balanceEvery = time.Second      // between looks whether another node should lead
	balanceDelay = 5 * time.Second  // after a step of a move, during which leaders are not balanced
	stallDrop    = time.Second      // of a hung write to the log, after which this node leads nothing
	stallExit    = 10 * time.Second // after which it stops

	stallCheckEvery = stallDrop / 2 // between checks of the current WAL write
)

// Nodes that form, enter, and are asked how they are.
const (
	formWait     = 200 * time.Millisecond // between rounds of asking
	aloneEvery   = time.Second            // the first of a cluster looks whether the others have one
	prefaceWait  = 5 * time.Second        // for what a node says first on a connection
	tellEvery    = 10 * time.Second       // interval at which the log position is sent to the other nodes
	askWait      = 5 * time.Second        // for the metadata's leader to answer a client's request
	statusWait   = 500 * time.Millisecond // for the other nodes to answer for a status
	recoveryWait = time.Minute            // for a live recovery
	recoveryPoll = 100 * time.Millisecond // between its checks of the survivors
	readyAge     = 5 * time.Second        // of its data, up to which a node counts as ready

	discoveryWait = 5 * time.Minute // of readiness for the first service discovery

	discoverEvery = 2 * time.Second // between searches for the addresses of unreachable members

	// Between attempts to accept a connection that fail.
	acceptPause    = 5 * time.Millisecond
	maxAcceptPause = time.Second
)

// Replicas here, and moves between nodes.
const (
	reconcileEvery = 2 * time.Second        // between looks at the map, besides whenever it changes
	reclaimEvery   = 2 * time.Second        // between attempts to free disk space while a replica waits for it
	discardPause   = time.Hour              // before the same replica is discarded again for that purpose
	rejoinPause    = 300 * time.Millisecond // between them while a replica is not what it should be
)

// Splits.
const (
	splitFlushWait = time.Minute          // for the replicas to flush before a split
	splitWait      = 2 * time.Second      // for the replicas to apply a split that one of them has applied
	splitPoll      = 5 * time.Millisecond // between checks whether they have
)

// Repairs.
const (
	repairEvery  = 10 * rejoinPause // a damaged block that could not be repaired is tried again
	offerLease   = 10 * time.Minute // of an offer of blocks that is not used
	compareEvery = time.Minute      // or more, between a leader's comparisons of replicas
	compareWait  = time.Minute      // for another replica to start its hash
	// refetchPause: a replica that differs again so soon is not fetched once more. That does not
	// help.
	refetchPause = 24 * time.Hour
)
