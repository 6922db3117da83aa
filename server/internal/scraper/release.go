package scraper

import (
	"context"
	"maps"
	"reflect"
	"time"

	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/wal/clock"
)

// The scrape package caches about 1 KB per series. It keeps that cache for two intervals after a target was removed, and
// for as long as a target fails. This file releases the cache together with its charge.

const (
	// releaseInterval is how often the memory of removed targets is released.
	releaseInterval = 5 * time.Second
	// maxFailedScrapes is the number of consecutive failed or empty scrapes after which a target loses its memory. Until
	// then, it can recover even if the memory is full.
	maxFailedScrapes = 10
	// metadataEntryBytes is the memory of a metric family in the scrape cache, without its help text and unit.
	metadataEntryBytes = 256
)

// disableEndOfRunMarkers must be called before targets are removed or restarted. Otherwise, their scrape loops keep
// their caches until they have written speculative stale markers, which the appender ignores. It can wait for scrapes in flight.
func (s *Scraper) disableEndOfRunMarkers() {
	for job, targets := range s.manager.TargetsActive() {
		s.manager.DisableEndOfRunStalenessMarkers(job, targets)
	}
}

// watchMemory releases the memory of removed targets until ctx is canceled.
func (s *Scraper) watchMemory(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, releaseInterval) {
		s.releaseRemoved()
	}
}

// releaseRemoved releases the memory of the targets that were removed or have moved to another node, except for the
// labels that their stale markers need.
func (s *Scraper) releaseRemoved() {
	t := s.term.Load()
	if t == nil {
		s.memory.retain(s.manager.TargetsActive(), 0)
		return
	}
	t.mu.Lock()
	removed := maps.Clone(t.mu.targets) // before the active targets are listed, so that a new one does not count as removed
	t.mu.Unlock()
	active := s.manager.TargetsActive()
	for _, targets := range active {
		for _, target := range targets {
			delete(removed, target)
		}
	}
	var bytes int64
	for target, state := range removed {
		target.SetMetadataStore(nil) // the scrape cache
		t.mu.Lock()
		bytes += state.list.ownedBytes()
		t.mu.Unlock()
	}
	s.memory.retain(active, bytes)
}

// ownedBytes returns the memory of the series that no other target has taken over.
func (l *seriesList) ownedBytes() (bytes int64) {
	for _, s := range l.series {
		if s.scrape == l.scrape {
			bytes += int64(s.labels.ByteSize()) + seriesBytes
		}
	}
	return bytes
}

// settleCharge adjusts the target's memory to the outcome of a scrape.
func (a *appender) settleCharge() {
	memory := a.scraper.memory
	if a.target.Health() != scrape.HealthBad && memory.get(a.key).response > 0 {
		memory.succeeded(a.key, a.labelBytes)
		return
	}
	// Neither a failure nor an empty response removes any series from the cache.
	if memory.failed(a.key).failures >= maxFailedScrapes {
		a.dropCache()
	}
}

// dropCache removes all series from the target's scrape cache, and releases their charge. The scrape package has
// no method for that. Only the scrape loop uses these fields, and it is the caller of the appender.
func (a *appender) dropCache() {
	if a.cache == nil {
		return
	}
	cache := reflect.ValueOf(a.cache).Elem()
	for _, name := range []string{"series", "droppedSeries"} {
		field := cache.FieldByName(name)
		if field.Kind() != reflect.Map {
			return // another version of the scrape package; the cache keeps its charge
		}
		reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.MakeMap(field.Type()))
	}
	a.scraper.memory.release(a.key, int64(a.cache.SizeMetadata()+metadataEntryBytes*a.cache.LengthMetadata()))
}
