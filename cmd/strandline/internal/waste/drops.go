package waste

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	dropPrefix = "drops/"
	maxDrops   = 5000
	// dropLease is how long a cluster node applies its drops after a quorum has confirmed them. An undo waits that
	// long before it returns, so no node discards a later sample, even if it is partitioned.
	dropLease = time.Second
)

// DropTarget is a Metric, a Label of that metric, or a Label of all metrics. It gives Drop the name of its embedded field.
type DropTarget = ingest.Drop

// Drop removes a metric or a label from new samples on every node.
type Drop struct {
	DropTarget
	Created time.Time `json:"created"`
	By      string    `json:"by,omitempty"` // the user or token
	// Suspended is the reason why the drop has no effect: the configuration has changed and now requires the label.
	Suspended string `json:"suspended,omitempty"`
}

var dropTable = recordtable.JSON[Drop](dropPrefix)

func dropKey(d Drop) string {
	return fmt.Sprintf("%s%x", dropPrefix, sha256.Sum256(fmt.Appendf(nil, "%q%q", d.Metric, d.Label)))
}

// DropWatcher passes the stored drops to the write path. It is safe for concurrent use.
type DropWatcher struct {
	Set  func(ingest.Drops) // see ingest.Handler.SetDrops
	Node topology.Node

	renewals  singleflight.Group
	confirmed atomic.Pointer[time.Time] // when the last successful SyncMetadata started
	mu        struct {
		sync.Mutex                   // also keeps the calls of Set in order
		store      model.RecordStore // nil until Watch
		required   map[string]string
		drops      []Drop       // immutable
		inEffect   ingest.Drops // nil until Watch
		// observed has the time at which this node last started or stopped applying each drop.
		observed map[DropTarget]time.Time
	}
}

// Watch calls Set once the drops are known, and after each change, until ctx is canceled.
func (w *DropWatcher) Watch(ctx context.Context, store model.WatchableRecordStore) {
	// Drops may have been added while this node was down. The first one requires all nodes to be up.
	for len(store.Records(dropPrefix)) > 0 && w.Node.SyncMetadata(ctx) != nil {
		if !clock.Sleep(ctx, clock.Real{}, 100*time.Millisecond) {
			return
		}
	}
	changed, stop := dropTable.Watch(store)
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

// Confirm returns nil once Set has received every change that is older than dropLease. A batch whose samples are
// all dropped needs no quorum to be stored, so a partitioned node would otherwise acknowledge it after an undo.
// It must not be called before Set.
func (w *DropWatcher) Confirm(ctx context.Context) error {
	for oldest := time.Now().Add(-dropLease); topology.InCluster(w.Node); {
		if at := w.confirmed.Load(); at != nil && at.After(oldest) {
			break
		}
		_, err, _ := w.renewals.Do("", func() (any, error) {
			start := time.Now()
			err := w.Node.SyncMetadata(context.WithoutCancel(ctx)) // Other writes share the result.
			if err == nil {
				w.refresh()
				w.confirmed.Store(&start)
			}
			return nil, err
		})
		if err != nil {
			if !errors.Is(err, model.ErrUnavailable) { // The sender must retry.
				err = fmt.Errorf("%w: %w", model.ErrUnavailable, err)
			}
			return fmt.Errorf("a drop applies to this write, and the node cannot confirm that it is still in effect: %w", err)
		}
	}
	return nil
}

// Require sets the labels that cannot be dropped, each with the reason. It suspends their existing drops.
func (w *DropWatcher) Require(labels map[string]string) {
	w.mu.Lock()
	w.mu.required = labels
	w.mu.Unlock()
	w.refresh()
}

// refresh applies the current records, unless Watch is not ready for them yet.
func (w *DropWatcher) refresh() {
	w.mu.Lock()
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
	for _, r := range dropTable.List(store) {
		d := r.Value
		// A later release may store drops with more fields. They have other keys, and must not drop more here.
		if r.Err != nil || dropKey(d) != r.Key {
			continue
		}
		d.Suspended = w.mu.required[d.Label]
		if d.Suspended == "" {
			set[d.DropTarget] = true
		}
		w.mu.drops = append(w.mu.drops, d)
	}
	slices.SortStableFunc(w.mu.drops, func(a, b Drop) int { return b.Created.Compare(a.Created) })
	w.observeLocked(set)
	w.Set(set)
}

// observeLocked records which drops start or stop applying when set takes effect.
func (w *DropWatcher) observeLocked(set ingest.Drops) {
	if w.mu.inEffect == nil { // Before the restart, the configuration may have allowed the suspended drops.
		w.mu.observed = map[DropTarget]time.Time{}
		w.mu.inEffect = ingest.Drops{}
		for _, d := range w.mu.drops {
			w.mu.inEffect[d.DropTarget] = true
		}
	}
	for _, drops := range []ingest.Drops{set, w.mu.inEffect} {
		for target := range drops {
			if set[target] != w.mu.inEffect[target] {
				w.mu.observed[target] = time.Now()
			}
		}
	}
	w.mu.inEffect = set
}

// current returns the drops in effect, which must not be modified, and whether Watch has loaded them.
func (w *DropWatcher) current() (drops ingest.Drops, loaded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.inEffect, w.mu.inEffect != nil
}

// observe records that drops have started to apply. Watch must have loaded them.
func (w *DropWatcher) observe(targets []DropTarget) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, target := range targets {
		w.mu.observed[target] = time.Now()
	}
}

// observedChanges returns the changes that this node has applied within maxAge, and discards older ones.
func (w *DropWatcher) observedChanges(maxAge time.Duration) (changes []dropChange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.mu.observed, func(_ DropTarget, t time.Time) bool { return time.Since(t) >= maxAge })
	for target, t := range w.mu.observed {
		changes = append(changes, dropChange{DropTarget: target, Undone: !w.mu.inEffect[target], Time: t})
	}
	return changes
}

// Drops returns the stored drops, newest first. The caller must not change them.
func (s *Service) Drops() []Drop {
	s.o.Drops.mu.Lock()
	defer s.o.Drops.mu.Unlock()
	return s.o.Drops.mu.drops
}

// CheckDrop returns an error if the configuration does not permit a drop.
func (s *Service) CheckDrop(d Drop) error {
	s.o.Drops.mu.Lock()
	defer s.o.Drops.mu.Unlock()
	if reason := s.o.Drops.mu.required[d.Label]; reason != "" {
		return fmt.Errorf("the label %q cannot be dropped, because %s", d.Label, reason)
	}
	return nil
}

// AddDrop stores a drop, unless it exists. The drop is in effect on this node when it returns.
func (s *Service) AddDrop(ctx context.Context, d Drop) error {
	if len(s.o.Storage.Records(dropPrefix)) >= maxDrops {
		return &query.Error{Kind: query.Conflict, Err: fmt.Errorf("the limit of %d drops is reached; undo some, or use write-relabel-configs", maxDrops)}
	}
	put, _ := dropTable.Put(dropKey(d), d) // strings and the current time cannot fail
	changes := []model.Change{put, s.changeRecord(d, false)}
	err := s.o.Storage.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: dropKey(d)}}, Changes: changes})
	if errors.Is(err, model.ErrConflict) { // The drop exists.
		err = nil
	}
	return s.changed(ctx, "added a drop", d, err)
}

// RemoveDrop removes a drop. No node applies the drop to a write that arrives after it has returned.
func (s *Service) RemoveDrop(ctx context.Context, d Drop) error {
	if topology.InCluster(s.o.Node) { // also if the drop is not found, because this may be a retry
		defer clock.Sleep(ctx, clock.Real{}, dropLease)
	}
	// The records of this node may be outdated, so a guard checks whether the drop exists.
	remove := []model.Change{{Key: dropKey(d), Delete: true}}
	err := s.o.Storage.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: dropKey(d)}}, Changes: remove})
	if err == nil {
		return &query.Error{Kind: query.NotFound, Err: errors.New("there is no such drop; see /api/v1/status/drops")}
	} else if errors.Is(err, model.ErrConflict) {
		err = s.o.Storage.ChangeRecords(ctx, &model.RecordChange{Changes: append(remove, s.changeRecord(d, true))})
	}
	return s.changed(ctx, "removed a drop", d, err)
}

// changed applies and logs a change, unless it has failed with err.
func (s *Service) changed(ctx context.Context, message string, d Drop, err error) error {
	if err == nil {
		s.o.Drops.apply(s.o.Storage)
		s.o.Logger.InfoContext(ctx, message, "metric", d.Metric, "label", d.Label, "by", d.By)
	}
	return err
}
