package engine

import (
	"context"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
)

// Settle applies all shard entries in the WAL, writes the result to blocks and manifests with a
// mark that the caller provides, and restarts each log after that mark. It is used to convert a
// standalone data directory into a cluster node's, and to bootstrap a new cluster from a surviving
// node.
//
// Each shard is consistent after every step, so Settle can be repeated after a crash. Only a
// Committer that has not started yet may call it. skip identifies the caller's own log entries,
// which are not applied.
func (r *Replicas) Settle(ctx context.Context, skip func(data []byte) bool, mark func(shard.Mark) shard.Mark) error {
	db := r.db
	if err := db.replay(skip); err != nil {
		return err
	}
	if err := db.settleSplits(); err != nil {
		return err
	}
	for i := range r.Len() {
		if err := r.Replica(i).Settle(ctx, mark); err != nil {
			return err
		}
	}
	return nil
}

// Settle is Replicas.Settle for one replica that has applied all of its entries in the WAL.
func (r *Replica) Settle(ctx context.Context, mark func(shard.Mark) shard.Mark) error {
	log, m := r.db.log, r.s.Manifest()
	at := shard.Mark{Applied: m.Applied, Term: m.Term}
	if last := log.Last(r.id); last > max(m.Applied, log.Base(r.id)) {
		e, err := log.Get(r.id, last)
		if err != nil {
			return err
		}
		at = shard.Mark{Applied: last, Term: e.Term}
	}
	if at.Applied == 0 { // Raft ignores a configuration at index 0
		e := wal.Entry{Stream: r.id, Index: 1, Term: 1, Data: shard.PayloadHeader(nil)}
		if err := log.Append([]wal.Entry{e}); err != nil {
			return err
		}
		at = shard.Mark{Applied: e.Index, Term: e.Term}
	}
	if err := r.s.Persist(ctx, r.s.Freeze(), mark(at)); err != nil {
		return err
	}
	return log.Reset(r.id, at.Applied)
}

// settleSplits applies the splits that the shards lack. The replica of a node that was down during a split
// may have the only copy of the child's series.
func (db *DB) settleSplits() error {
	l := db.set.Layout()
	for child := l.Base; child < l.Shards; child++ {
		for _, i := range []int{l.Parent(child), child} {
			if err := db.checkLogReaches(); err != nil { // a split may have filled the shard
				return err
			}
			s, stream := db.shards()[i], wal.StreamID(i)
			if s.Partition().LastSplit() > child {
				continue
			}
			e := wal.Entry{Stream: stream, Index: db.log.Last(stream) + 1, Term: s.Manifest().Term, Data: shard.SplitPayload(db.set.LayoutOf(child+1), db.set.PairLabel)}
			if e.Index-1 > db.log.Base(stream) {
				last, err := db.log.Get(stream, e.Index-1)
				if err != nil {
					return err
				}
				e.Term = last.Term
			}
			if err := db.log.Append([]wal.Entry{e}); err != nil {
				return err
			}
			if _, err := db.applyEntry(s, e.Index, e.Term, e.Data); err != nil {
				return err
			}
		}
	}
	return db.checkLogReaches()
}
