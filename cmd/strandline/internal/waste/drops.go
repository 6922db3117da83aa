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

func readDrops(store model.RecordStore) (list []api.Drop) {
	for _, r := range store.Records(dropPrefix) {
		var d api.Drop
		// A later release may store drops with more fields. They have other keys, and must not drop more here.
		if json.Unmarshal(r.Value, &d) == nil && dropKey(d) == r.Key {
			list = append(list, d)
		}
	}
	slices.SortStableFunc(list, func(a, b api.Drop) int { return b.Created.Compare(a.Created) })
	return list
}

// DropWatcher passes the stored drops to the write path. It is safe for concurrent use.
type DropWatcher struct {
	Set func(ingest.Drops) // see ingest.Handler.SetDrops
	mu  sync.Mutex         // keeps the calls of Set in order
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

func (w *DropWatcher) apply(store model.RecordStore) {
	w.mu.Lock()
	defer w.mu.Unlock()
	drops := ingest.Drops{}
	for _, d := range readDrops(store) {
		drops[d.DropTarget] = true
	}
	w.Set(drops)
}

// Drops implements api.Waste. The newest drop is first.
func (s *Service) Drops() []api.Drop { return readDrops(s.o.Storage) }

// CheckDrop implements api.Waste.
func (s *Service) CheckDrop(d api.Drop) error {
	if reason := s.o.RequiredLabels()[d.Label]; reason != "" && d.Label != "" {
		return fmt.Errorf("the label %q cannot be dropped, because %s", d.Label, reason)
	}
	return nil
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
	if err != nil && !errors.Is(err, model.ErrConflict) { // After a conflict, the drop exists.
		return err
	}
	s.o.Drops.apply(s.o.Storage)
	s.o.Logger.InfoContext(ctx, "added a drop", "metric", d.Metric, "label", d.Label, "by", d.By)
	return nil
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
	if err != nil {
		return err
	}
	s.o.Drops.apply(s.o.Storage)
	s.o.Logger.InfoContext(ctx, "removed a drop", "metric", d.Metric, "label", d.Label, "by", d.By)
	return nil
}
