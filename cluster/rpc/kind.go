package rpc

// Kind of a message.
type Kind byte

// Kinds of messages. Their numbers are part of the protocol, and are never reused. The files are in package
// cluster, and describe the contents of the messages.
const (
	KindAnswer     Kind = iota + 1
	KindError           // a response: the code and text of an error; errorcode.go of this package
	KindHello           // who a node is; node_hello.go
	KindAppend          // Raft's AppendEntries; internal/wire/raft.go has this and the next five
	KindHeartbeat       // an AppendEntries that says nothing of the log; internal/transport/heartbeat.go
	KindVote            // Raft's RequestVote
	KindPreVote         // Raft's RequestPreVote
	KindInstall         // Raft's InstallSnapshot
	KindTimeoutNow      // Raft's TimeoutNow
	_                   // retired: KindPropose
	KindFetch           // a piece of a block; repair_fetch.go
	KindTerms           // how far a node is in some groups; read_index.go
	KindReadIndex       // up to where a read must wait; read_index.go
	KindLeader          // who leads a group; leader_lookup.go
	KindConfig          // a group's members; group_change.go
	KindChange          // a change of a group's members; group_change.go
	KindEnter           // a node wants to enter the cluster; member_enter.go
	KindAllow           // a node is about to get a vote; group_change.go
	KindVerify          // puts a mark into a shard's log; repair_marks.go
	KindHashOf          // what a replica hashed at a mark; repair_marks.go
	KindSync            // brings replicas to what a read wants; internal/reads/sync.go
	_                   // retired: KindSelect
	_                   // retired: KindRead
	_                   // retired: KindClose
	KindNames           // label names and values, and exemplars; internal/reads/serve.go
	KindStatus          // how a node's replicas are; node_status.go
	KindHolds           // whether a node has files of a replica
	_                   // retired: KindTails without the indexes of configurations
	KindOffer           // sound blocks, for a replica that repairs its own; repair_blocks.go
	KindRelease         // ends an offer
	KindFeed            // opens a feed; internal/wire/feed.go
	KindFeedPoll        // waits a little for what a feed brings
	KindFeedNudge       // makes the poll that waits answer now
	KindFeedClose       // ends a feed
	KindAsk             // a request of the HTTP API that this node answers; node_ask.go
	_                   // retired: KindWork
	KindWorkPoll        // waits briefly for the result of KindCut; internal/reads/work.go
	KindWorkEnd         // cancels the task that KindCut has started
	KindCut             // starts to flush and offer a shard; KindWorkPoll returns the result
	_                   // retired: KindRelay
	KindAnnounce        // a KindAppend without entries: what is committed; internal/transport/transport.go
	KindNode            // what the map says of a node; member_replaced.go
	KindTails           // a node's last log positions; logrecovery.go
	_                   // retired: KindWrite
	KindRelayed         // one operation of a node that cannot reach the leader; write_fence.go
	KindStart           // the sender's WAL position; logrecovery_rollback.go
	KindTrace           // which trace the next message belongs to; span.go of this package
	KindRequest         // which request of a user the next message is for; origin.go of this package
	KindObjectUse       // the tier objects that a node needs; node_objects.go

	KindVerifyObject // compares a replica with an uploaded block; replica_tier.go
	KindUsesTier     // whether a replica needs the object-store tier; replica_tier.go
	KindRecover      // a step of a live recovery; member_fence.go
	KindFlush        // flushes a replica before a split; split_propose.go
	KindChanges      // which time ranges of some shards have changed; internal/reads/changes.go
	KindSettings     // the settings that must be equal on all nodes; node_settings.go
	KindSizeCutoff   // the cutoff that a size limit would cause; node_retention.go
	KindAskNode      // as KindAsk, for a node that need not lead; node_ask.go

	KindProtocol   // sent without a request by a node that accepts a connection; internal/wire/protocol.go
	KindWrites     // the operations of a write for all groups that a node leads; write_batch.go
	KindHeartbeats // the heartbeats of all groups for one node; internal/transport/heartbeat_batch.go

	KindOpenSelect   // opens a read stream for selections; ../internal/wire/FORMAT.md has this and the following
	KindOpenFragment // opens a read stream for the result of a query fragment
	_                // retired: KindOpenQuery
	KindNext         // the next page of a read stream
	KindEnd          // closes a read stream, or one of its cursors
)

// soon reports whether a kind of request shows that a node is alive. Such requests and their responses are sent
// before queued frames, which could delay them.
func (k Kind) soon() bool {
	return k == KindHello || k == KindHeartbeat || k == KindHeartbeats || k == KindTerms || k == KindVote || k == KindPreVote
}

// written reports whether a kind of request is a forwarded write.
func (k Kind) written() bool { return k == KindWrites || k == KindRelayed }

// logged reports whether the response to a request waits for a WAL sync.
func (m *Message) logged() bool { return m.Kind == KindAppend }
