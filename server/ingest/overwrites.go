package ingest

import (
	"hash/maphash"
	"log/slog"
	"runtime"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard/model"
)

// recentSamples is the minimum number of samples that overwrites remembers.
const recentSamples = 1 << 15

// overwrites detects samples that are lost because a series has only one value per millisecond. It
// compares recent samples, also across requests, and is safe for concurrent use.
type overwrites struct {
	log    *slog.Logger
	count  prometheus.Counter
	logged rate.Sometimes
	seed   maphash.Seed
	mu     struct {
		sync.Mutex
		current, previous *fingerprintTable // allocated when they are first used
		used              int               // slots of current
		hashes            []uint64          // scratch of record
	}
}

// fingerprintTable is a hash table with linear probing for up to recentSamples samples. Unlike a Go map, it can be prefetched.
type fingerprintTable [fingerprintSlots]fingerprintSlot

const fingerprintSlots = 2 * recentSamples

type fingerprintSlot struct {
	hash        uint64 // of the SampleID; 0 if the slot is empty
	fingerprint uint64
}

// find returns the slot with a hash, or the empty slot for it.
func (t *fingerprintTable) find(hash uint64) *fingerprintSlot {
	for i := hash; ; i++ {
		if slot := &t[i%fingerprintSlots]; slot.hash == hash || slot.hash == 0 {
			return slot
		}
	}
}

// SampleID identifies a series and a timestamp in milliseconds.
type SampleID struct {
	series uint64 // hash of the key
	ms     int64
}

func newOverwrites(log *slog.Logger, count prometheus.Counter) *overwrites {
	return &overwrites{log: log, count: count, logged: rate.Sometimes{Interval: tellEvery}, seed: maphash.MakeSeed()}
}

// SampleID returns the ID that a sample has after the steps of Request.append, or the zero ID if they drop
// or reject it.
func (r *Request) SampleID(key []byte, t int64) (SampleID, error) {
	before, after := r.beforeRules.policy, r.afterRules.policy
	if key = before.Key(key); key == nil {
		return SampleID{}, nil
	}
	if err := r.budget.expand(before.Work() + r.h.relabeler.Cost(model.BatchSeries{Key: key}) + after.Work()); err != nil {
		return SampleID{}, err
	}
	if key = after.Key(r.h.relabeler.Key(key)); key == nil {
		return SampleID{}, nil
	}
	return SampleID{maphash.Bytes(r.h.seed, key), t}, nil
}

// Overwriting records samples, and returns the indexes of those that replace a recent one with another fingerprint.
// A fingerprint must distinguish the sample from others with its ID, and must be the same in a retry. Overwrites are
// counted and logged, with the text that series returns. Other requests wait, so pass at most a few hundred samples.
func (r *Request) Overwriting(ids []SampleID, fingerprints []uint64, series func(i int) string) []int {
	o := r.h.overwrites
	var found []int
	for _, x := range o.record(ids, fingerprints) {
		found = append(found, x.index)
	}
	if len(found) == 0 {
		return nil
	}
	o.count.Add(float64(len(found)))
	o.logged.Do(func() {
		o.log.WarnContext(r.Context(), "points of one series within the same millisecond overwrite each other; "+
			"aggregate them in the sender, or add a tag or attribute that distinguishes them (logged at most once per minute)", "series", series(found[0]))
	})
	return found
}

// overwrite is a sample that replaces a recent one with another fingerprint.
type overwrite struct {
	index    int    // in the arguments of record
	previous uint64 // the fingerprint that it replaces
}

func (o *overwrites) record(ids []SampleID, fingerprints []uint64) (overwriting []overwrite) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.allocateLocked()
	o.mu.hashes = o.mu.hashes[:0]
	for _, id := range ids {
		o.mu.hashes = append(o.mu.hashes, o.hash(id))
	}
	var prefetched uint64
	for _, hash := range o.mu.hashes { // No branch depends on these loads, so their cache misses overlap.
		prefetched += o.mu.current[hash%fingerprintSlots].hash + o.mu.previous[hash%fingerprintSlots].hash
	}
	runtime.KeepAlive(prefetched)
	for i, hash := range o.mu.hashes {
		if last := o.swapLocked(hash, fingerprints[i]); last.hash != 0 && last.fingerprint != fingerprints[i] {
			overwriting = append(overwriting, overwrite{i, last.fingerprint})
		}
	}
	return overwriting
}

// claim records the owner of an ID, and returns false if it has recently had another one. The first owner keeps it, so
// that a retry has the same result.
func (o *overwrites) claim(id SampleID, owner uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.allocateLocked()
	hash := o.hash(id)
	last := o.swapLocked(hash, owner)
	if last.hash == 0 || last.fingerprint == owner {
		return true
	}

	o.swapLocked(hash, last.fingerprint)
	return false
}

// hash never returns 0, which marks an empty slot.
func (o *overwrites) hash(id SampleID) uint64 { return max(1, maphash.Comparable(o.seed, id)) }

func (o *overwrites) allocateLocked() {
	if o.mu.current == nil {
		o.mu.current = new(fingerprintTable)
		o.mu.previous = new(fingerprintTable)
	}
}

// swapLocked records the fingerprint of a sample, and returns the previous record, which may be empty.
func (o *overwrites) swapLocked(hash, fingerprint uint64) fingerprintSlot {
	slot := o.mu.current.find(hash)
	last := *slot
	if last.hash == 0 {
		last = *o.mu.previous.find(hash)
		o.mu.used++
	}
	*slot = fingerprintSlot{hash, fingerprint}
	if o.mu.used == recentSamples {
		o.mu.current, o.mu.previous = o.mu.previous, o.mu.current
		clear(o.mu.current[:])
		o.mu.used = 0
	}
	return last
}
