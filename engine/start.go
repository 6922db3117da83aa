package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Starting is an engine that accepts writes while it opens. It is safe for concurrent use.
type Starting struct {
	early  early
	opened chan struct{} // closed once db and err are set
	db     *DB
	err    error
}

// Start runs Open in the background. The caller must call Wait, and close the DB that it returns.
func Start(dir string, o *Options) *Starting {
	s := &Starting{opened: make(chan struct{}), early: early{begun: make(chan struct{})}}
	dir, opts, err := o.resolve(dir)
	if err != nil {
		s.err = err
		close(s.opened)
		return s
	}
	go func() {
		defer close(s.opened)
		s.db, s.err = open(dir, opts, &s.early)
	}()
	return s
}

// Wait returns the result of Open. The DB contains everything that Append has stored.
func (s *Starting) Wait() (*DB, error) {
	<-s.opened
	return s.db, s.err
}

// Append is like DB.Append, and may be called before or after Wait returns. While the shards load
// and the WAL is replayed, the batch is written to the WAL with its labels and replayed last. With
// Options.Replicate, it is sent to the other replicas instead. Append waits until the DB is
// open if part of the batch might be rejected.
func (s *Starting) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	for begun := s.early.begun; ; begun = nil {
		select {
		case <-s.opened:
			if s.err != nil {
				return model.AppendResult{}, fmt.Errorf("%w: %v", model.ErrClosed, s.err)
			}
			return s.db.Append(ctx, b)
		case <-begun:
			if s.isOpen() {
				continue
			}
			if res, err := s.early.append(ctx, b); !errors.Is(err, errNotEarly) {
				return res, err
			}
		case <-ctx.Done():
			return model.AppendResult{}, interrupted(ctx, fmt.Errorf("%w: the storage is still opening", model.ErrOverloaded))
		}
	}
}

// Records waits until the records can be read, which is no later than Append stores a batch. They can be
// changed only after Wait has returned.
func (s *Starting) Records(ctx context.Context) (model.WatchableRecordStore, error) {
	select {
	case <-s.early.begun:
		return s.early.db, nil
	case <-s.opened:
		if s.err != nil {
			return nil, s.err
		}
		return s.db, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *Starting) isOpen() bool {
	select {
	case <-s.opened:
		return true
	default:
		return false
	}
}

// errNotEarly: a batch must wait for the DB, which stores it or says why not.
var errNotEarly = errors.New("cannot write the batch while the storage is opening")

// early takes the writes of a DB whose shards are not loaded yet.
type early struct {
	begun chan struct{} // closed once the rest is set
	db    *DB
	cut   int64 // the latest retention cut of the manifests
	// commit makes the operations durable, and fills in a.commits.
	commit func(ctx context.Context, a *appender, lim shard.Limits) error
}

// begin lets writes in, once the shards are prepared.
func (e *early) begin(db *DB, commit func(context.Context, *appender, shard.Limits) error) {
	e.db, e.cut, e.commit = db, -maxTime, commit
	for _, s := range db.shards() {
		e.cut = max(e.cut, s.Manifest().Cut, s.Manifest().Retention.Current().Latest())
	}
	db.disk.Update(db.bucket)
	close(e.begun)
}

func (e *early) append(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	db := e.db
	if b == nil || model.IsHistory(ctx) || db.writable() != nil || slices.ContainsFunc(b.Exemplars, model.Exemplar.IsSummary) || !db.meta.Has(b.Metadata) {
		return res, errNotEarly
	}
	if len(db.undeclaredDeltas(b)) > 0 { // The metadata cannot be changed yet.
		return res, errNotEarly
	}
	a, lim := newAppender(db.set), db.limits()
	lim.MinT = max(lim.MinT, e.cut)
	a.routeAll(b, &res)
	for k := range a.ops {
		if unusual := a.ops[k].Add(b, a.items[k], &lim); len(unusual)+len(res.Rejected)+len(a.ops[k].Rejected) > 0 {
			return res, errNotEarly
		}
	}
	if err := e.commit(ctx, a, lim); err != nil {
		return res, err
	}
	a.countStored(&lim, &res)
	if len(res.Rejected) > 0 || a.pending() {
		return res, errNotEarly
	}
	return res, nil
}

// forwardTo returns the commit of early writes through the other replicas, which know the series.
func (db *DB) forwardTo(others Committer) func(context.Context, *appender, shard.Limits) error {
	return func(ctx context.Context, a *appender, lim shard.Limits) error {
		if len(limiter.Count(&db.opts.SeriesLimits, a.items)) > 0 {
			lim.MaxSeries = knownSeriesOnly // known ones pass; new ones can't be counted here yet
		}
		if size := a.finish(&lim); size == 0 || size > model.MaxBatch || others.Commit(ctx, a.commits) != nil {
			return errNotEarly
		}
		return nil
	}
}
