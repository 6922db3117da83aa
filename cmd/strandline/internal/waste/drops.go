package waste

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	dropPrefix = "drops/"
	maxDrops   = 5000
)

func dropKey(d api.Drop) string {
	return fmt.Sprintf("%s%x", dropPrefix, sha256.Sum256(fmt.Appendf(nil, "%q%q", d.Metric, d.Label)))
}

// HasDrops reports whether any drop is stored.
func HasDrops(store model.RecordStore) bool { return len(store.Records(dropPrefix)) > 0 }

// DropWatcher passes the stored drops to the write path. It is safe for concurrent use.
type DropWatcher struct {
	Set func(ingest.Drops) // see ingest.Handler.SetDrops
	mu  struct {
		sync.Mutex                   // also keeps the calls of Set in order
		store      model.RecordStore // nil until Watch
		required   map[string]string
		drops      []api.Drop // immutable
	}
}

// Watch calls Set now and after each change, until ctx is canceled.
func (w *DropWatcher) Watch(ctx context.Context, store model.WatchableRecordStore) {
	changed, stop := store.WatchRecords(dropPrefix)
	defer stop()
	for {
		w.apply(store)
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Require sets the labels that cannot be dropped, each with the reason. It suspends their existing drops.
func (w *DropWatcher) Require(labels map[string]string) {
	w.mu.Lock()
	w.mu.required = labels
	store := w.mu.store
	w.mu.Unlock()
	if store != nil {
		w.apply(store)
	}
}

func (w *DropWatcher) apply(store model.RecordStore) {
	w.mu.Lock()
	defer w.mu.Unlock()
	set := ingest.Drops{}
	w.mu.store, w.mu.drops = store, nil
	for _, r := range store.Records(dropPrefix) {
		var d api.Drop
		// A later release may store drops with more fields. They have other keys, and must not drop more here.
		if json.Unmarshal(r.Value, &d) != nil || dropKey(d) != r.Key {
			continue
		} else if d.Suspended = w.mu.required[d.Label]; d.Suspended == "" {
			set[d.DropTarget] = true
		}
		w.mu.drops = append(w.mu.drops, d)
	}
	slices.SortStableFunc(w.mu.drops, func(a, b api.Drop) int { return b.Created.Compare(a.Created) })
	w.Set(set)
}

// Drops implements api.Waste. The newest drop is first.
func (s *Service) Drops() []api.Drop {
	s.o.Drops.mu.Lock()
	defer s.o.Drops.mu.Unlock()
	return s.o.Drops.mu.drops
}

// CheckDrop implements api.Waste.
func (s *Service) CheckDrop(d api.Drop) (raisesLevel bool, _ error) {
	s.o.Drops.mu.Lock()
	defer s.o.Drops.mu.Unlock()
	if reason := s.o.Drops.mu.required[d.Label]; reason != "" {
		return false, fmt.Errorf("the label %q cannot be dropped, because %s", d.Label, reason)
	}
	return !s.o.Storage.DropsEnabled(), nil
}

// AddDrop implements api.Waste. The drop is in effect on this node when it returns.
func (s *Service) AddDrop(ctx context.Context, d api.Drop) error {
	if len(s.o.Storage.Records(dropPrefix)) >= maxDrops {
		return &query.Error{Kind: query.Conflict, Err: fmt.Errorf("the limit of %d drops is reached; undo some, or use write-relabel-configs", maxDrops)}
	}
	if err := s.o.Storage.EnableDrops(ctx); err != nil {
		return fmt.Errorf("nothing was dropped: %w", err)
	}
	value, _ := json.Marshal(d) // strings and the current time cannot fail
	err := s.o.Storage.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: dropKey(d)}}, Changes: []model.Change{{Key: dropKey(d), Value: value}}})
	if errors.Is(err, model.ErrConflict) { // The drop exists.
		err = nil
	}
	return s.changed(ctx, "added a drop", d, err)
}

// RemoveDrop implements api.Waste.
func (s *Service) RemoveDrop(ctx context.Context, d api.Drop) error {
	// The records of this node may be outdated, so a guard checks whether the drop exists.
	remove := []model.Change{{Key: dropKey(d), Delete: true}}
	err := s.o.Storage.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: dropKey(d)}}, Changes: remove})
	if err == nil {
		return &query.Error{Kind: query.NotFound, Err: errors.New("there is no such drop; see /api/v1/status/drops")}
	} else if errors.Is(err, model.ErrConflict) {
		err = s.o.Storage.ChangeRecords(ctx, &model.RecordChange{Changes: remove})
	}
	return s.changed(ctx, "removed a drop", d, err)
}

// changed applies and logs a change, unless it has failed with err.
func (s *Service) changed(ctx context.Context, message string, d api.Drop, err error) error {
	if err == nil {
		s.o.Drops.apply(s.o.Storage)
		s.o.Logger.InfoContext(ctx, message, "metric", d.Metric, "label", d.Label, "by", d.By)
	}
	return err
}
