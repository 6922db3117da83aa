package engine

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Committer makes changes durable, applies them in log order, and describes this node's role in that. A standalone
// engine commits to its WAL (localLog), and a cluster commits to its Raft groups (cluster.Node).
//
// The engine calls every method from any goroutine, concurrently, but only after Options.Replicate has returned. The
// exception is Commit, which Replicas.Load can enable earlier. Calls can overlap with Close or follow it.
//
// Cluster only.
type Committer interface {
	// Commit returns when the operations are durable and applied, and sets their results. Writes, deletes and
	// maintenance call it. If it fails (model.ErrOverloaded, ErrUnavailable, ErrFailed or ErrClosed) or ctx is
	// canceled, the outcome is unknown, and the caller must not reuse the operations' bytes.
	Commit(ctx context.Context, ops []Op) error
	// Split commits a payload as a log entry of its own, which every replica applies with Replica.Split. Only the
	// splitter calls it, for one shard at a time that this node leads. It fails like Commit.
	Split(ctx context.Context, shard int, payload []byte) error
	// Describe durably stores metric metadata. Writes and the expiry of metadata call it. It fails like Commit.
	Describe(ctx context.Context, mds []model.Metadata) error
	// ChangeRecords changes records atomically and durably. The change is visible on this node when it returns. The
	// caller checks for disk space first. It fails with model.ErrConflict or like Commit.
	ChangeRecords(ctx context.Context, c *model.RecordChange) error
	// Flush writes the head of the local replica to blocks and truncates its log. Only DB.flushShard calls it.
	Flush(ctx context.Context, shard int) error
	// RequireLevel returns nil once every current and future reader of the log supports a feature level. Above LevelFloor, it
	// must succeed before an operation of that level is proposed, and later calls are cheap. Until then, it fails like
	// Commit, and names the node that lacks support. It ends the hold that permits a rollback, so only a person's request
	// or setting may call it. Other work uses requireLevelUnlessHeld.
	RequireLevel(ctx context.Context, level int) error

	// Identity returns the ID of the cluster or standalone data directory that owns the objects in the object store,
	// and this node's unique name in it. The ID is empty until the cluster has formed. The backup and the tier call it. It does not block.
	Identity() (owner, node string)
	// Ready returns an error while this node is starting or one of its replicas is behind. The continuous backup calls
	// it, because such a replica only appears to be idle.
	Ready() error
	// Leads reports whether this node proposes a shard's maintenance operations. Background tasks call it. It does not
	// block, and its result can be outdated, so an operation must also be safe if two nodes propose it.
	Leads(shard int) bool
	// Holds returns nil if this node has a complete replica of a shard, which can serve reads. The series limits call it
	// for each write, so it must not block.
	Holds(shard int) error
	// ReplicaStaleness returns a duration d such that the local replica of a shard has applied every change that
	// was acknowledged more than d ago. Shard -1 is the metadata. It must not block, because Replica.Apply calls it.
	ReplicaStaleness(shard int) time.Duration
	// Time returns the time on which to base maintenance operations, given this node's clock reading. It can differ
	// from now and wait for other nodes, because these operations remove data on all nodes.
	Time(ctx context.Context, now time.Time) time.Time
	// Reader returns a reader of all shards, including those on other nodes. The expiry of metadata calls it.
	Reader() model.Reader
	// Peers returns the view of all members. It does not block, and never returns nil.
	Peers() Peers

	// Close completes pending calls and stops the Committer. The engine calls it before it closes its files. It is
	// idempotent.
	Close() error
}

// Peers collects the facts that a decision requires from all members, such as whether data can be deleted. The engine
// calls its methods concurrently, from background tasks and administrative requests but not from Replica.Apply. Those with a
// context can wait for other nodes. A standalone engine is its only member.
//
// Cluster only.
type Peers interface {
	// ConfirmedLevel returns the highest feature level to which every member is known to have raised its data directory, or
	// 0 until this node knows the members. Work that would write a newer encoding calls it.
	ConfirmedLevel() int
	// LevelHold combines the holds of all members, or returns nil if there is none. If a member is unreachable, it
	// returns an error together with the hold of the others. The work that could raise the level, and its status, call it.
	LevelHold(ctx context.Context) (*LevelHold, error)

	// RetentionReports waits until this node has applied all committed changes of records, and if shards is true, of its
	// replicas too, so that an outdated policy deletes nothing. It then returns the current Replicas.RetentionReport
	// of every other member by name, or nil for a member that does not respond. Retention calls it before it deletes.
	RetentionReports(ctx context.Context, shards bool) (map[string]*RetentionReport, error)
	// SizeCutoffs returns Replicas.SizeCutoff of every other member by name, or nil for a member that does not report it.
	// Retention calls it, so that all replicas delete the same samples for retention-bytes.
	SizeCutoffs(ctx context.Context, limit int64) map[string]*int64

	// ObjectUses returns Replicas.ObjectUses of all members, including this one. It fails unless every member that can
	// have a replica responds, because garbage collection deletes the objects that are not listed.
	ObjectUses(ctx context.Context) ([]ObjectUse, error)
	// ConfirmObject returns nil if a quorum of a shard's replicas, counting the local one, agrees that an object holds the
	// samples of an open seal. The shard's leader calls it before it adopts the object. See Replicas.VerifyObject.
	ConfirmObject(ctx context.Context, shard int, seal uint64, o shard.ObjectRef) error
	// ConfirmLocal returns nil if no other replica of a shard uses the tier. The shard's leader calls it before it
	// releases the objects. See Replicas.UsesTier.
	ConfirmLocal(ctx context.Context, shard int) error
}

// The following methods can be passed as functions before the Committer is set, and called afterwards.

func (db *DB) leads(shard int) bool { return db.committer.Leads(shard) }

func (db *DB) holds(shard int) bool { return db.committer.Holds(shard) == nil }

func (db *DB) replicaStaleness(shard int) time.Duration { return db.committer.ReplicaStaleness(shard) }

func (db *DB) clusterTime(ctx context.Context, now time.Time) time.Time {
	return db.committer.Time(ctx, now)
}

// Identity implements Committer.
func (l *localLog) Identity() (owner, node string) {
	return l.db.claim.StoreID(), bucket.StandaloneNode
}

// Ready implements Committer. The WAL has been replayed before the localLog is created.
func (*localLog) Ready() error { return nil }

// Leads implements Committer.
func (*localLog) Leads(int) bool { return true }

// Holds implements Committer.
func (*localLog) Holds(int) error { return nil }

// ReplicaStaleness implements Committer. Each change is applied before it is acknowledged.
func (*localLog) ReplicaStaleness(int) time.Duration { return 0 }

// Time implements Committer.
func (*localLog) Time(_ context.Context, now time.Time) time.Time { return now }

// Reader implements Committer.
func (l *localLog) Reader() model.Reader { return l.db.Reader() }

// Peers implements Committer.
func (l *localLog) Peers() Peers { return onlyMember{l.db} }

// onlyMember is the Peers of a standalone engine. It reports the facts of this node, and no other replica can object.
type onlyMember struct{ db *DB }

func (m onlyMember) ConfirmedLevel() int { return m.db.set.Level() }

func (m onlyMember) LevelHold(context.Context) (*LevelHold, error) { return m.db.localLevelHold(), nil }

func (onlyMember) RetentionReports(context.Context, bool) (map[string]*RetentionReport, error) {
	return nil, nil
}

func (onlyMember) SizeCutoffs(context.Context, int64) map[string]*int64 { return nil }

func (m onlyMember) ObjectUses(context.Context) ([]ObjectUse, error) {
	return (&Replicas{m.db}).ObjectUses(m.db.holds), nil
}

func (onlyMember) ConfirmObject(context.Context, int, uint64, shard.ObjectRef) error { return nil }

func (onlyMember) ConfirmLocal(context.Context, int) error { return nil }
