package forward

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// keepUnused is how long the cursors of a destination are kept after the last node has stopped using them.
const keepUnused = 7 * 24 * time.Hour

// Forwarder sends this node's share of the samples to all destinations. Apply and Close must not be called
// concurrently. The other methods are safe for concurrent use.
type Forwarder struct {
	o            Options
	metrics      *metrics
	destinations atomic.Pointer[[]*destination]
	configured   bool // Apply has been called
}

// New returns a Forwarder without destinations. It must be closed before the storage.
func New(o Options) *Forwarder {
	o.ensureDefaults()
	f := &Forwarder{o: o, metrics: newMetrics(o.Registerer)}
	f.destinations.Store(new([]*destination))
	return f
}

// Apply replaces the destinations. One whose configuration has changed continues from its cursors, and a new one begins
// at the current time. Apply waits a few seconds at most for requests in flight.
func (f *Forwarder) Apply(endpoints []Endpoint, external labels.Labels) {
	memoryBytes := int(f.o.MemoryBytes) / max(1, len(endpoints))
	kept := map[string]*destination{}
	var stopped []*destination
	for _, d := range *f.destinations.Load() {
		isSame := func(e Endpoint) bool { return e.Name == d.Name && e.Contents == d.Contents }
		if slices.ContainsFunc(endpoints, isSame) && labels.Equal(d.external, external) && d.memoryBytes == memoryBytes {
			kept[d.Name] = d
		} else {
			d.cancel()
			stopped = append(stopped, d)
		}
	}
	for _, d := range stopped {
		d.wait()
		if !slices.ContainsFunc(endpoints, func(e Endpoint) bool { return e.Name == d.Name }) {
			f.metrics.remove(d.Name)
		}
	}

	guard := &loopConfig{store: f.o.Store}
	for _, e := range endpoints {
		guard.prefixes = append(guard.prefixes, prefixOf(e.Name))
	}
	f.o.Guard.config.Store(guard)

	var firstIndexes map[int]uint64
	if len(kept) < len(endpoints) {
		firstIndexes = logEnds(f.o.Shards, !f.configured)
	}
	if !f.configured && !topology.InCluster(f.o.Node) {
		if err := rewindToLogEnds(&f.o); err != nil {
			f.o.Logger.Warn("failed to save the remote write cursors after the WAL was shortened; late samples may not be forwarded", "err", err)
		}
	}
	f.configured = true

	var next []*destination
	for _, e := range endpoints {
		d := kept[e.Name]
		if d == nil {
			d = startDestination(&f.o, e, external, memoryBytes, f.metrics.of(e.Name), firstIndexes)
			d.log.Info("remote write is enabled")
		}
		next = append(next, d)
	}
	f.destinations.Store(&next)
}

// Close sends the latest samples if it can, and saves the cursors. It is idempotent.
func (f *Forwarder) Close() {
	destinations := *f.destinations.Swap(new([]*destination))
	for _, d := range destinations {
		d.cancel()
	}
	for _, d := range destinations {
		d.wait()
	}
}

// RemoveUnused deletes the records of former destinations every hour, until ctx ends.
func (f *Forwarder) RemoveUnused(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, time.Hour) {
		change := f.unusedRecords()
		if err := changeRecords(ctx, f.o.Store, change); err != nil {
			f.o.Logger.Debug("failed to delete unused remote write cursors", "err", err)
		} else if len(change.Changes) > 0 {
			f.o.Logger.Warn("deleted the position of a remote write destination that has not been used for 7 days; if it is restored, it starts at the current time")
		}
	}
}

// unusedRecords returns the change that deletes the destinations that no node has saved for keepUnused.
func (f *Forwarder) unusedRecords() *model.RecordChange {
	inUse := map[string]bool{}
	for _, d := range *f.destinations.Load() {
		inUse[d.prefix] = true
	}
	byPrefix := map[string][]model.Record{}
	for _, stored := range f.o.Store.Records(destinationPrefix) {
		hash, rest, _ := strings.Cut(strings.TrimPrefix(stored.Key, destinationPrefix), "/")
		prefix := destinationPrefix + hash + "/"
		byPrefix[prefix] = append(byPrefix[prefix], stored)
		if !strings.HasPrefix(rest, cursorInfix) {
			continue
		}
		if r := decodeRecord(stored); r.err != nil || f.o.Node.Now().Sub(time.UnixMilli(r.Saved)) < keepUnused {
			inUse[prefix] = true
		}
	}
	var change model.RecordChange
	for prefix, records := range byPrefix {
		if inUse[prefix] {
			continue
		}
		for _, stored := range records {
			change.Guards = append(change.Guards, model.Guard{Key: stored.Key, Rev: stored.Rev})
			change.Changes = append(change.Changes, model.Change{Key: stored.Key, Delete: true})
		}
		if key := backlogKey(prefix); backlogTable.Get(f.o.Store, key).Rev != 0 {
			change.Changes = append(change.Changes, model.Change{Key: key, Delete: true})
		}
	}
	return &change
}
