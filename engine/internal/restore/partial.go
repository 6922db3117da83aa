package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// Missing is the source of an engine.MissingData.
type Missing struct {
	Shard    int // or metaStream
	Block    bool
	From, To time.Time
	Reason   string
}

const metaStream = -1

// lostObjects are the objects that a restore has found to be unusable. It is safe for concurrent use.
type lostObjects struct {
	mu   sync.Mutex
	errs map[string]error
}

func (l *lostObjects) get(key string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.errs[key]
}

// errPlanAgain wraps the error of an object that the next attempt of a restore may not need.
type errPlanAgain struct{ error }

func (e errPlanAgain) Unwrap() error { return e.error }

// noteLost returns err, as an errPlanAgain if the restore can continue without the object. Garbage collection
// may have deleted an object that is not found, so that is possible even without AllowMissing.
func (r *attempt) noteLost(key bucket.Key, err error) error {
	if !errors.Is(err, objstore.ErrNotFound) && (!r.opts.AllowMissing || !catalog.IsUnusable(err) || errors.Is(err, model.ErrVersion)) {
		return err
	}
	r.lost.mu.Lock()
	defer r.lost.mu.Unlock()
	if r.lost.errs[key.String()] != nil {
		return err
	}
	r.lost.errs[key.String()] = err
	return errPlanAgain{err}
}

// storeWithout is a store in which the lost objects cannot be read.
type storeWithout struct {
	objstore.Store
	lost *lostObjects
}

// List keeps lost states and segments, because they prove that there were later changes. It omits their size,
// so that the catalog finds them to be corrupt.
func (s storeWithout) List(ctx context.Context, prefix string, fn func(objstore.Info) error) error {
	return s.Store.List(ctx, prefix, func(info objstore.Info) error {
		if s.lost.get(info.Key) != nil {
			if key, _ := bucket.ParseKey(info.Key); key.Kind != bucket.KindState && key.Kind != bucket.KindLog {
				return nil
			}
			info.Size = 0
		}
		return fn(info)
	})
}

func (s storeWithout) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := s.lost.get(key); err != nil {
		return objstore.Info{}, err
	}
	return s.Store.Stat(ctx, key)
}

// noteMissing records that the changes of a stream since a time, which is 0 if unknown, are missing.
func (r *attempt) noteMissing(stream int, since int64, reason string) {
	m := Missing{Shard: stream, To: utc(r.end), Reason: reason}
	if since > 0 {
		m.From = utc(min(since, r.end))
	}
	r.missing = append(r.missing, m)
}

// remainingState returns the state of a shard's plan without its lost files, and records what is missing.
func (r *attempt) remainingState(ctx context.Context, i int) (*catalog.StoredState, error) {
	p := &r.plan.Shards[i]
	if p.State.Store == "" {
		r.noteMissing(i, 0, "all states of the shard are lost")
		for i >= r.plan.Layout.Base {
			i = r.plan.Layout.Parent(i)
		}
		return &catalog.StoredState{Manifest: &shard.Manifest{Shard: i, Term: 1, Cut: math.MinInt64, NextNo: 1}}, nil
	}
	st, err := catalog.ReadState(ctx, r.store, p.State)
	if err != nil || !r.opts.AllowMissing {
		return st, r.noteLost(p.State.Key, err)
	}
	m, lost := st.Manifest, map[string]error{}
	maps.DeleteFunc(st.Files, func(name string, d catalog.Ref) bool {
		lost[name] = r.lost.get(d.Key.String())
		return lost[name] != nil
	})
	m.Blocks = slices.DeleteFunc(m.Blocks, func(b shard.BlockRef) bool {
		if lost[b.Name] != nil {
			r.missing = append(r.missing, Missing{i, true, utc(b.MinT), utc(b.MaxT), lost[b.Name].Error()})
		}
		return lost[b.Name] != nil
	})
	switch since := fmt.Sprintf("since the shard's last flush before %s", utc(p.State.Time).Format(time.RFC3339)); {
	case m.Table != nil && lost[m.Table.Name] != nil: // The log refers to the series by their numbers in it.
		r.noteMissing(i, 0, fmt.Sprintf("writes to existing series %s, because the series table is lost: %v", since, lost[m.Table.Name]))
		m.Table, m.Active = nil, nil
	case p.Lost != nil && *p.Lost == 0:
		r.noteMissing(i, 0, "the log is lost "+since)
	}
	if p.Lost != nil && *p.Lost > 0 {
		r.noteMissing(i, *p.Lost, fmt.Sprintf("the log ends at entry %d", p.Last()))
	}
	return st, nil
}

// lacksRecords reports whether the planned records may be older than the restored point.
func (r *attempt) lacksRecords() bool {
	for name := range r.lost.errs {
		if key, _ := bucket.ParseKey(name); key.Kind == bucket.KindMeta && key.Seq >= r.plan.Meta.Seq && r.opts.AllowMissing {
			return true
		}
	}
	return r.plan.LacksRecords
}
