package engine

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

var (
	// ErrSplit means that a shard was split after a reader had chosen its shards. The reader must start
	// over with more shards. Nodes recognize the error by its text.
	ErrSplit = errors.New("a shard was split during the read")
	// ErrNotSplit means that a replica has not yet applied a split that a reader knows of.
	ErrNotSplit = fmt.Errorf("%w: the replica has not applied the split of its shard yet", model.ErrUnavailable)
)

// verify fails unless the shard at position i has the series that the reader expects there. Otherwise, the
// read would omit series or return them twice. It must be called after the read has its snapshot.
func (p *part) verify(i int, has *shard.Partition) error {
	if err := p.db.checkReadable(); err != nil {
		return err
	}
	if p.layout.Shards == 0 {
		return nil
	}
	switch want := p.layout.LastSplit(p.shards[i].ID()); {
	case has.LastSplit() > want:
		return ErrSplit
	case has.LastSplit() < want:
		return ErrNotSplit
	}
	return nil
}

// readVerified reads the shard at position i, for reads that do not expose their selections.
func (p *part) readVerified(i int, read func(*shard.Shard) error) error {
	s := p.shards[i]
	if err := p.verify(i, s.Partition()); err != nil {
		return err
	}
	if err := read(s); err != nil {
		return err
	}
	return p.verify(i, s.Partition())
}

// verifyAll is verify for all shards. A read that does not expose its selections must call it before and after.
func (p *part) verifyAll() error {
	for i, s := range p.shards {
		if err := p.verify(i, s.Partition()); err != nil {
			return err
		}
	}
	return nil
}

// whole returns a reader of the current shards. With Options.Replicate, some of them may be empty.
func (db *DB) whole() *part {
	p := &part{db: db, shards: db.shards()}
	if db.opts.Replicate == nil {
		p.layout = db.set.LayoutOf(len(p.shards))
	}
	return p
}

// readAll calls read with all shards, and repeats it if a split interferes.
func readAll[T any](ctx context.Context, db *DB, read func(*part) (T, error)) (T, error) {
	if err := db.checkReadable(); err != nil {
		var none T
		return none, err
	}
	for awaited := 0; ; {
		p := db.whole()
		out, err := read(p)
		switch {
		case ctx.Err() != nil:
			return out, err
		case errors.Is(err, ErrNotSplit) && len(p.shards) > awaited:
			db.applying.Lock() // waits for the split
			awaited = len(p.shards)
			db.applying.Unlock()
		case !errors.Is(err, ErrSplit):
			return out, err
		}
	}
}

// orAll returns req or, if that is nil, a request for all series at all times.
func orAll(req *model.SelectRequest) *model.SelectRequest {
	if req == nil {
		return &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	}
	return req
}

// Select returns the series that match req and may have samples in its time range, sorted by
// labels. A nil request selects all series at all times. The caller must close the selection.
func (db *DB) Select(ctx context.Context, req *model.SelectRequest) (*model.Selection, error) {
	return model.Select(ctx, db, orAll(req))
}

// SelectStreams implements model.Reader. It reads all shards at one instant, so it sees either all of a
// batch or none of it. With Options.Replicate, this holds only per shard.
func (db *DB) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	return readAll(ctx, db, func(p *part) ([]*model.Stream, error) { return p.SelectStreams(ctx, reqs, opts) })
}

// LabelNames implements model.Reader. A nil request selects all series at all times.
func (db *DB) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	return readAll(ctx, db, func(p *part) ([]string, error) { return p.LabelNames(ctx, req) })
}

// LabelValues implements model.Reader. A nil request selects all series at all times.
func (db *DB) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	return readAll(ctx, db, func(p *part) ([]string, error) { return p.LabelValues(ctx, name, req) })
}

// CountLabels implements model.Reader.
func (db *DB) CountLabels(ctx context.Context, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	return readAll(ctx, db, func(p *part) (*model.LabelCounts, error) { return p.CountLabels(ctx, reqs, without) })
}

// Exemplars implements model.Reader. A nil request selects all series at all times.
func (db *DB) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	return readAll(ctx, db, func(p *part) ([]model.SeriesExemplars, error) { return p.Exemplars(ctx, req) })
}

// Placement implements model.Reader. It has the Options.PairLabel that the data directory was created with.
func (db *DB) Placement() model.Placement { return model.Placement{PairLabel: db.set.PairLabel} }

// Changes implements model.Reader.
func (db *DB) Changes(ctx context.Context, req *model.ChangesRequest) *model.Changes {
	return db.whole().Changes(ctx, req)
}

// Reader returns db as a model.Reader.
func (db *DB) Reader() model.Reader { return db }
