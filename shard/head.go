package shard

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/internal/samplebuf"
	"github.com/strandline-db/strandline/shard/internal/serieshash"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// headMem is what the one writer of a head reuses from sample to sample.
type headMem struct {
	enc     chunk.Encoder
	dec     chunk.Decoder
	buf     []byte
	scratch model.Columns
	finder  samplebuf.Finder
	bytes   int64  // approximate size of the chunks and out-of-order samples in the active generation
	tails   int64  // bytes of its tails
	entry   uint64 // the log index that is being applied

	irregularity Irregularity // of the series that is being applied

	blobs    blobColumns // empty between uses
	searched struct {    // see headHistograms.find
		chunk *byte
		blobs blobColumns
	}
}

// head is a shard's newest samples. apply is its only writer.
type head struct {
	mu struct {
		sync.RWMutex
		logState
		byKey         serieshash.Table
		byNo          numbers
		gone          []uint32          // dropped series whose purge has been postponed
		keys          *serieskeys.Table // also the inverted index
		nextNo        uint32
		numbered      uint64 // grows with each series that gets or loses its number
		tabled        uint64 // numbered, as the manifest's series table has it
		epoch         uint64 // grows when another replica's state replaces this one
		ended         uint64 // grows when a generation of a series ends
		numbering     *numbering
		samples       int64 // not being flushed
		minT          int64 // of these
		maxT          int64
		flushing      model.TimeRange // covers the frozen samples, which minT and maxT do not
		clocks        dataClocks
		emptied       []uint32 // series that deletes have made idle; see stillEmptiedLocked
		counted       counted
		withExemplars exemplarSeries
		history       HistoryUsage
		counts        Counts
		changes       changes
		watch         watching
		written       writeHistory
		tails         []*Tail
		codec         *rollup.Codec // decodes imported intervals; nil until the first
	}
	partition atomic.Pointer[Partition] // changes only while mu is locked
	mem       headMem
	snapshots headSnapshots
	shown     atomic.Uint64                                 // mu.applied, once what it brought has been handed to the watchers, or waits for them
	waits     atomic.Bool                                   // something does: see HandOver
	usage     struct{ series, bytes, samples atomic.Int64 } // see SeriesUsage and SampleBytes

	publishedHistory atomic.Pointer[HistoryUsage] // mu.history, for Shard.History

	recorded atomic.Pointer[map[string]bool] // see Shard.SetRecorded

}

// Counts are totals since the shard was opened.
type Counts struct {
	Samples, Duplicates, Overwritten, TooOld int64
	Histograms, Exemplars                    int64
	Unchosen                                 int64 // samples of senders that deduplication dropped for another's
	Deleted                                  int64 // samples that deletes had removed and compactions dropped
}

func newHead(symbols *Symbols) *head {
	h := &head{}
	h.mu.changes = newChanges()
	h.mu.keys = serieskeys.NewTable(&symbols.labels)
	h.clearLocked()
	return h
}

func (h *head) clearLocked() {
	h.mu.byKey, h.mu.byNo = serieshash.Table{}, numbers{}
	h.mu.numbering = new(numbering)
	h.mu.written = newWriteHistory()
	clear(h.mu.counted.series)
	h.mu.history = HistoryUsage{}
	h.mu.keys = h.mu.keys.Replace()
	h.mu.gone = nil
	h.mu.emptied = nil
	h.mu.withExemplars.set(nil)
	h.snapshots.all = nil // nothing will change what they look at
	h.mu.nextNo, h.mu.clocks = 1, dataClocks{present: math.MinInt64, past: math.MinInt64}
	h.mu.logState = logState{applied: h.mu.applied, cut: math.MinInt64}
	h.mu.samples = 0
	h.mem.bytes = 0
	h.mem.tails = 0
	h.mu.minT, h.mu.maxT = math.MaxInt64, math.MinInt64
	h.mu.flushing = model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}
	h.publishUsageLocked()
}

// setLocked makes the head that of a manifest. fill adds the series of its table, of which there are about count.
func (h *head) setLocked(m *Manifest, count int, fill func(add func(no uint32, key []byte))) {
	h.clearLocked()
	h.changeAllLocked()
	h.mu.epoch++
	h.mu.logState = m.state()
	h.mu.written.after = m.Applied
	h.partition.Store(m.Partition)

	h.mu.keys.Expect(count)
	fill(func(no uint32, key []byte) { h.numberLocked(no, key, model.Fingerprint(key)) })
	h.hashAllLocked()

	h.restoreHistoryLocked(m.History)
	h.publishUsageLocked()
	h.mu.nextNo, h.mu.tabled = max(h.mu.nextNo, m.NextNo), h.mu.numbered
	if h.anyWatchLocked() {
		h.rewatchLocked()
	}
}

// hashAllLocked rebuilds byKey at its final size.
func (h *head) hashAllLocked() {
	h.mu.byKey = serieshash.Build(h.mu.byNo.live, func(yield func(uint64, uint32) bool) {
		h.mu.byNo.all(func(s *series) bool {
			fingerprint, _ := h.mu.keys.Summary(s.key)
			return yield(fingerprint, s.no)
		})
	})
}

// load is setLocked for a shard that is being opened.
func (h *head) load(m *Manifest, count int, fill func(add func(no uint32, key []byte))) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setLocked(m, count, fill)
	h.showLocked()
}

// replaceLocked is setLocked for a shard that is in use. It returns the sinks to wake.
func (h *head) replaceLocked(m *Manifest, series *table) []Sink {
	h.setLocked(m, len(series.entries), func(add func(uint32, []byte)) {
		for no, key := range series.all {
			add(no, key)
		}
	})
	return h.showLocked()
}

// spanLocked returns a time range that covers all samples in the head.
func (h *head) spanLocked() model.TimeRange {
	return model.TimeRange{MinT: min(h.mu.minT, h.mu.flushing.MinT), MaxT: max(h.mu.maxT, h.mu.flushing.MaxT)}
}

// current tells whether a cut is of the state that the head has now.
func (h *head) current(c *FrozenHead) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return c.epoch == h.mu.epoch
}

// lookupLocked finds a series by its key and the model.Fingerprint of that. It returns nil if the head does not know it.
func (h *head) lookupLocked(key []byte, fingerprint uint64) *series {
	return h.mu.byNo.get(h.mu.byKey.Find(fingerprint, func(no uint32) bool { return h.mu.keys.Equal(h.mu.byNo.get(no).key, key) }))
}

// Knows reports whether a series is active in this shard.
func (s *Shard) Knows(it Item) bool {
	s.head.mu.RLock()
	defer s.head.mu.RUnlock()
	x := s.head.lookupLocked(it.Key, model.Fingerprint(it.Key))
	return x != nil && !x.historical
}

// SkipNumbers makes no the minimum number of new series. A replay that misses entries requires it: those
// entries may have assigned numbers, which must not be reused for other series.
func (s *Shard) SkipNumbers(no uint32) {
	s.head.mu.Lock()
	defer s.head.mu.Unlock()
	s.head.mu.nextNo = max(s.head.mu.nextNo, no)
}

// number is lookupLocked for every series of a write. It compares only fingerprints, because reading the
// keys would cause cache misses. They have a secret seed, so clients cannot construct a collision. A random one has a
// probability of 2^-44 for a new series in a shard with a million. The outcome of apply must not depend on that seed.
func (h *head) number(items []Item) {
	if h.hasNoKeys() { // as on a node that only forwards the shard's writes
		for i := range items {
			items[i].no = 0
		}
		return
	}
	for group := range slices.Chunk(items, prefetchedKeys) {
		prefetchKeys(group)
		for i := range group {
			group[i].fingerprint = model.Fingerprint(group[i].Key)
		}
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	byKey := &h.mu.byKey
	if byKey.Len() > 0 {
		for i := range items {
			byKey.Prefetch(items[i].fingerprint)
		}
	}
	for i := range items {
		items[i].no = byKey.Find(items[i].fingerprint, nil)
	}
}

func (h *head) hasNoKeys() bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.byKey.Len() == 0
}

// prefetchedKeys is a number of typical keys that fit in the first-level CPU cache.
const prefetchedKeys = 32

// prefetchKeys loads keys into the CPU cache, so that the cache misses overlap. The keys of one shard are scattered
// across their request, which defeats the hardware prefetcher.
func prefetchKeys(items []Item) {
	for i := range items {
		prefetch.Head(items[i].Key, len(items[i].Key))
	}
}

// numberByRefs is number for a batch with references. It looks up only the series whose number is unknown or has ended.
func (h *head) numberByRefs(b *model.Batch, items []Item) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for i := range items {
		it := &items[i]
		ref := b.Ref(it.Series, it.Key)
		if ref != nil {
			it.no = ref.Number(h.mu.numbering)
			if h.mu.byNo.get(it.no) != nil {
				continue
			}
		}
		it.no = h.mu.byKey.Find(model.Fingerprint(it.Key), nil)
		if ref != nil {
			ref.SetNumber(h.mu.numbering, it.no)
		}
	}
}

// insertLocked creates a series with the next number.
func (h *head) insertLocked(key []byte, fingerprint uint64) *series {
	h.mu.byKey.Add(fingerprint, h.mu.nextNo)
	return h.numberLocked(h.mu.nextNo, key, fingerprint)
}

// numberLocked creates a series that cannot be found by its key yet.
func (h *head) numberLocked(no uint32, key []byte, fingerprint uint64) *series {
	packed := h.mu.keys.Add(no, key, fingerprint)
	s := h.mu.byNo.put(no, packed)
	h.mu.counted.add(key, 1)
	h.mu.nextNo = max(h.mu.nextNo, no+1)
	h.mu.numbered++
	return s
}

// removeLocked makes numbers unknown to later payloads. It must not depend on what
// has been flushed, which differs between replicas: samples still in memory stay
// readable under the old number until the next flush takes them.
func (h *head) removeLocked(numbers []uint32) {
	var key []byte
	for _, no := range numbers {
		s := h.mu.byNo.get(no)
		if s == nil {
			continue
		}
		h.mu.byNo.drop(s)
		h.mu.numbered++
		if s.watched != unwatched {
			h.unmarkLocked(s)
		}
		key = h.mu.keys.Append(key[:0], s.key)
		fingerprint, _ := h.mu.keys.Summary(s.key)
		h.mu.byKey.Remove(fingerprint, no)
		if s.historical {
			h.mu.history.Series--
			h.mu.history.Ended++
			h.mu.history.InUse = false
		} else {
			h.uncountLocked(s, key)
		}
		if !s.hasData() { // The next flush purges the others.
			h.mu.gone = append(h.mu.gone, no)
		}
	}

	// A purge rewrites the postings of common labels, however few series it removes. Deletes often come in a row, so
	// theirs wait for each other, or for Sweep.
	followsDelete := len(h.mu.emptied) > 0
	if !followsDelete || len(h.mu.gone) >= h.mu.byNo.held/postponedShare {
		h.purgeLocked(nil)
	}
}

// postponedShare is the inverse of the share of the series that may remain in the index after they were dropped.
const postponedShare = 16

// purgeLocked forgets series that are neither known by number nor hold samples. While somebody
// searches the index it leaves that to a later call.
func (h *head) purgeLocked(numbers []uint32) {
	if slices.ContainsFunc(h.snapshots.all, func(l *headSnapshot) bool { return l.postings != nil }) {
		h.mu.gone = append(h.mu.gone, numbers...)
		return
	}
	numbers = index.SortSet(slices.Concat(numbers, h.mu.gone))
	h.mu.gone = nil

	gone := make([]uint32, 0, len(numbers))
	keys := make([]serieskeys.Ref, 0, len(numbers))
	for _, no := range numbers {
		s := h.mu.byNo.seen(no)
		if s == nil || !s.dropped || s.hasData() {
			continue
		}
		if s.historical {
			h.releaseHistoricalLocked(s)
		}
		gone = append(gone, no)
		keys = append(keys, s.key)
	}
	h.mu.byNo.forget(gone)
	h.mu.keys.Remove(gone, keys)

	if h.mu.keys.Sparse() && len(h.mu.watch.leaving)+len(h.snapshots.all) == 0 { // they refer to keys too
		h.mu.keys.Compact(func(yield func(*serieskeys.Ref) bool) {
			h.mu.byNo.allSeen(func(s *series) bool { return yield(&s.key) })
		})
	}
	h.publishUsageLocked()
}

// Result says what apply made of one operation.
type Result struct {
	// Refused lists, by position in the operation, the series of which nothing was
	// stored: known by a number that has been dropped (Gone), or new beyond the limit.
	Refused []Refusal
	// TooOld lists the series that had something before the retention cut, which is not stored.
	TooOld []Loss
	// Irregular lists the series whose samples do not continue the stored ones. It can differ between replicas.
	Irregular []Irregular
	// Shards is the number of shards after the shard's last split, or 0. A proposer that knows of
	// fewer must send the operation, or the refused series, to the new shards.
	Shards int
}

// Loss is what is not stored of one series of a write operation, by its position.
type Loss struct {
	Series int
	Tally
}

// Refusal is one refused series of a write operation.
type Refusal struct {
	Series int
	Gone   bool // the number is gone or a split has moved the series: route it again, with labels; else: the series limit
}

// apply is the only code that changes what a shard holds. Its callers are the
// commit of new entries and the replay of old ones; it looks at nothing but the
// head and the payload, so every replica comes to the same state.
func (h *head) apply(idx uint64, payload []byte) ([]Result, error) {
	h.mu.Lock()
	out, err := h.applyLocked(idx, payload)
	wake := h.showLocked()
	h.mu.Unlock()
	wakeAll(wake)
	return out, err
}

func (h *head) applyLocked(idx uint64, payload []byte) ([]Result, error) {
	r := newReader(payload)
	if v := r.Byte(); r.Bad || v != payloadVersion {
		r.Fail()
		return nil, r.err()
	}
	var out []Result
	var last []func() // once all that the entry brings is there
	h.mem.entry = idx
	h.mu.changes.begin()
	h.mu.written.beginEntry(idx)
	for len(r.B) > 0 && !r.Bad {
		switch kind := r.Byte(); kind {
		case opWrite:
			out = append(out, h.applyWriteLocked(r))
		case opCut:
			h.cutLocked(r.Varint())
			out = append(out, Result{})
		case opDrop:
			numbers := make([]uint32, r.count(1))
			for i := range numbers {
				numbers[i] = uint32(r.Uvarint())
			}
			h.removeLocked(numbers)
			out = append(out, Result{})
		case opDedup:
			c := Dedup{Index: idx, T: r.Varint(), Label: string(r.Bytes())}
			last = append(last, func() { h.dedupLocked(c) })
			out = append(out, Result{})
		case opKeep:
			cut, k := r.Varint(), Keep{Index: idx, MaxT: r.Varint()}
			last = append(last, func() { h.keepLocked(k, cut) })
			out = append(out, Result{})
		case opDelete:
			d := r.deletion()
			d.Index = idx
			last = append(last, func() { h.deleteLocked(d) })
			out = append(out, Result{})
		case opRetention:
			cut, rules := r.Varint(), r.cutoffs()
			last = append(last, func() { h.retainLocked(idx, cut, rules) })
			out = append(out, Result{})
		case opDownsample:
			d, label := r.downsampling()
			last = append(last, func() { h.downsampleLocked(idx, d, label) })
			out = append(out, Result{})
		case opSeal, opAdopt, opUnseal:
			apply := r.sealOp(kind, idx)
			last = append(last, func() { apply(h) })
			out = append(out, Result{})
		case opPurge:
			h.mu.purge = idx
			out = append(out, Result{})
		default:
			r.Fail()
		}
	}
	if r.Bad {
		last = nil // it is not all there
	}
	for _, fn := range last {
		fn()
	}
	h.mu.changes.end()
	h.mu.written.endEntry()
	h.mu.applied = idx
	h.publishUsageLocked()
	return out, r.err()
}

// cutLocked drops the samples before t.
func (h *head) cutLocked(t int64) {
	if t = h.alignLocked(t); t > h.mu.cut {
		h.mu.cut = t
		h.expireSealsLocked(t, math.MaxInt64)
		// Of a pair it is chosen anew from what is left of a bucket.
		h.mu.changes.set(model.TimeRange{MinT: math.MinInt64, MaxT: pair.Floor(min(t, math.MaxInt64-pair.Bucket)) + pair.Bucket})
	}
	h.eachWatchLocked(func(w *Watch) { w.pendingNews().Cut = h.mu.cut })
}

func (h *head) applyWriteLocked(r *reader) Result {
	var res Result
	limit, n := r.Uvarint(), r.Uvarint()
	t, newest := int64(0), int64(math.MinInt64)
	cut := writeCutoff{t: max(h.mu.cut, h.mu.retention.Current().Latest())}
	for i := 0; i < int(n) && !r.Bad; i++ {
		s, why := h.resolveLocked(r, limit)
		if s == nil {
			why.Series = i
			res.Refused = append(res.Refused, why)
		} else if limit != HistoryLimit && s.historical {
			h.mu.history.InUse = true
		}

		h.mem.irregularity = 0
		if old := h.applySeriesLocked(r, s, &t, cut); old != (Tally{}) {
			res.TooOld = append(res.TooOld, Loss{i, old})
		}
		if h.mem.irregularity != 0 {
			res.Irregular = append(res.Irregular, Irregular{Series: i, How: h.mem.irregularity})
		}
		newest = max(newest, t)
	}
	h.mu.clocks.wrote(n, newest)
	return res
}

func (h *head) resolveLocked(r *reader, limit uint64) (*series, Refusal) {
	if no := r.Uvarint(); no != 0 {
		return h.mu.byNo.get(uint32(no)), Refusal{Gone: true}
	}
	key := r.Bytes()
	if r.Bad {
		return nil, Refusal{}
	}

	fingerprint := model.Fingerprint(key)
	if s := h.lookupLocked(key, fingerprint); s != nil {
		return s, Refusal{}
	}
	if !h.partition.Load().has(key) {
		return nil, Refusal{Gone: true}
	}
	if limit != 0 && uint64(h.mu.byNo.live) >= limit || h.mu.nextNo == nobody {
		return nil, Refusal{}
	}
	s := h.insertLocked(key, fingerprint)
	if limit == HistoryLimit {
		h.markHistoricalLocked(s, key)
	}
	if h.anyWatchLocked() {
		h.watchNewLocked(s)
	}
	return s, Refusal{}
}

// applySeriesLocked consumes one series' samples and stores them, if s is not nil. It counts
// what is too old.
func (h *head) applySeriesLocked(r *reader, s *series, t *int64, cut writeCutoff) (old Tally) {
	c := r.Uvarint()
	for k := c >> 3; k > 0 && !r.Bad; k-- {
		*t += r.Varint()
		v, st := r.Float(), int64(0)
		if c&1 != 0 {
			st = r.startTime(*t)
		}
		switch {
		case s == nil || r.Bad:
		case *t < cut.t && h.belowCutoffLocked(s, *t, &cut):
			old.Samples++
		default:
			h.addFloatLocked(s, *t, v, st)
		}
	}
	if c&4 != 0 {
		old.Histograms, _ = h.applyBlobsLocked(r, s, t, cut, false)
	}
	if c&2 != 0 {
		exemplars, samples := h.applyBlobsLocked(r, s, t, cut, true)
		old.Exemplars, old.Samples = exemplars, old.Samples+samples
	}
	h.mu.counts.TooOld += int64(old.Samples + old.Histograms + old.Exemplars)
	return old
}

// startTime is the inverse of writeOp.startTime.
func (r *reader) startTime(t int64) int64 {
	switch d := r.Varint(); {
	case d > 0:
		return t - (d - 1)
	case d < 0:
		return t - d
	}
	return 0
}

func (h *head) addFloatLocked(s *series, t int64, v float64, st int64) {
	h.mu.counts.Samples++
	h.mu.samples++
	h.mu.minT, h.mu.maxT = min(h.mu.minT, t), max(h.mu.maxT, t)
	if len(h.snapshots.all) > 0 {
		h.saveLocked(s)
	}
	irregularity := s.floatIrregularity(t, v, st)
	out := s.addFloat(&h.mem, t, v, st)
	switch out {
	case duplicate:
		h.mu.counts.Duplicates++
	case overwritten:
		h.mu.counts.Overwritten++
	}
	s.idle = idleness{} // beside what addFloat has just touched
	if out == duplicate {
		return
	}
	h.mem.irregularity |= irregularity
	h.mu.changes.mark(t)
	h.markWrittenLocked(s, t)
	if len(h.mu.tails) > 0 {
		h.copyToTailsLocked(tailRecord{kind: tailFloat, no: s.no, blob: blob{t: t, st: st}, v: v})
	}
	if s.watched != unwatched {
		h.gatherLocked(s, t, st, v, nil)
	}
}

func (h *head) applyBlobsLocked(r *reader, s *series, t *int64, cut writeCutoff, exemplars bool) (old, oldDownsampled int) {
	for k := r.Uvarint(); k > 0 && !r.Bad; k-- {
		*t += r.Varint()
		st := r.Varint()
		data := r.Bytes()
		switch {
		case s == nil || r.Bad:
		case exemplars && st != 0:
			oldDownsampled += h.addIntervalLocked(r, s, blob{t: *t, st: st, data: data}, *t < cut.t && h.belowCutoffLocked(s, *t, &cut))
		case *t < cut.t && h.belowCutoffLocked(s, *t, &cut):
			old++
		default:
			h.addBlobLocked(s, blob{t: *t, st: st, data: data}, exemplars)
		}
	}
	return old, oldDownsampled
}

// addBlobLocked stores a copy of a histogram or an exemplar.
func (h *head) addBlobLocked(s *series, b blob, exemplar bool) {
	h.saveLocked(s)
	var out outcome
	kind := tailHistogram
	if exemplar {
		kind = tailExemplar
		h.mu.counts.Exemplars++
		h.mu.withExemplars.add(s)
		out = s.expand(&h.mem).addExemplar(&h.mem, b)
	} else {
		h.mu.counts.Histograms++
		out = h.addHistogramLocked(s, b)
	}
	switch out {
	case duplicate:
		h.mu.counts.Duplicates++
		return
	case overwritten:
		h.mu.counts.Overwritten++
	}
	h.mu.minT, h.mu.maxT = min(h.mu.minT, b.t), max(h.mu.maxT, b.t)
	h.mu.samples++
	s.idle = idleness{}
	h.markWrittenLocked(s, b.t)
	h.copyToTailsLocked(tailRecord{kind: kind, no: s.no, blob: b})
}

// addHistogramLocked stores a histogram, which replaces a float with the same timestamp.
func (h *head) addHistogramLocked(s *series, b blob) outcome {
	irregularity := s.histogramIrregularity(b)
	out := s.addHistogram(&h.mem, b)
	if out == duplicate {
		return out
	}

	h.mem.irregularity |= irregularity
	if b.t <= s.lastT {
		if b.t == s.lastT {
			s.hideLast()
		}
		if out == stored && s.expand(&h.mem).hasFloat(&h.mem, b.t) {
			out = overwritten
		}
	}
	h.mu.changes.mark(b.t)
	if s.watched != unwatched {
		h.gatherBlobLocked(s, &b)
	}
	return out
}

// countLost adds what a compaction dropped.
func (h *head) countLost(c *Counts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.counts.Overwritten += c.Overwritten
	h.mu.counts.Unchosen += c.Unchosen
	h.mu.counts.Deleted += c.Deleted
}
