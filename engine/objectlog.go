package engine

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

const (
	// shipInterval is how long an entry waits for its upload, unless shipBytes accumulate sooner.
	shipInterval = time.Minute
	shipBytes    = 16 << 20
	// shipTakeover is how long the entries of a shard can wait for another node before this one ships them.
	// Any replica can, because all have the same entries.
	shipTakeover = shipInterval + 15*time.Second

	// segmentBytes and keptPieceBytes are uncompressed sizes at which a segment and a keptEntries end.
	segmentBytes, keptPieceBytes = 32 << 20, 4 << 20
	// maxKeptBytes limits the memory for entries that the WAL no longer has. Beyond it, a gap opens.
	maxKeptBytes = 64 << 20
	// maxMarks limits the applyMarks of all shards, and maxChangeBytes the history of records.
	maxMarks, maxChangeBytes = 1 << 17, 8 << 20

	// clusterRecords is the prefix of the cluster map, which is meaningless in a restored directory.
	clusterRecords = "cluster/"
)

// logShipper uploads committed log entries, which it reads from the WAL, and the metadata. The write path
// only notes the time of each entry. The note and keep methods are safe for concurrent use, and do nothing
// on a nil logShipper.
type logShipper struct {
	db      *DB
	streams []*shipStream // like objectState.Streams

	keptBytes, gaps atomic.Int64
	maxKept         atomic.Int64
	savedTimes      []byte        // see saveTimes
	shipping        chan struct{} // held during a shipment
	mu              struct {
		sync.Mutex
		waits       []shipWait // like streams
		changes     []recordChange
		changeBytes int
	}
}

// shipWait measures how long a stream has needed a shipment without any progress.
type shipWait struct {
	shipper           string
	shipped, segments uint64
	since             time.Time // zero if nothing is waiting
}

func (w *shipWait) matches(p *streamProgress) bool {
	return !w.since.IsZero() && w.shipper == p.Shipper && w.shipped == p.Shipped && w.segments == p.Segments
}

type recordChange struct {
	rev uint64
	bucket.Change
}

func (c *recordChange) size() int { return 64 + len(c.Record.Key) + len(c.Record.Value) }

func newLogShipper(db *DB) *logShipper {
	l := &logShipper{db: db, shipping: make(chan struct{}, 1)}
	l.maxKept.Store(maxKeptBytes)
	for i := range len(db.shards()) + 1 {
		l.streams = append(l.streams, &shipStream{maxMarks: max(1024, maxMarks/len(db.shards()))})
		if i < len(db.shards()) {
			l.streams[i].recovered = db.log.Last(wal.StreamID(i))
		}
	}
	l.mu.waits = make([]shipWait, len(l.streams))
	l.loadTimes()
	return l
}

func (l *logShipper) now() int64 { return bucket.Millis(l.db.opts.Clock.Now()) }

// meta returns the number of the metadata's stream.
func (l *logShipper) meta() int { return len(l.streams) - 1 }

func (l *logShipper) holds(i int) bool { return i == l.meta() || l.db.owner.holds(i) }

// noteApplied records that entries have been applied. They get the same time, so that a restore does not
// split a write.
func (l *logShipper) noteApplied(entries ...wal.Entry) {
	if l == nil {
		return
	}
	now := l.now()
	for i := range entries {
		l.streams[entries[i].Stream].note(entries[i].Index, len(entries[i].Data), now)
	}
}

// noteRecovered records everything that was applied during startup.
func (l *logShipper) noteRecovered() {
	now := l.now()
	for i, s := range l.db.shards() {
		l.streams[i].note(s.Applied(), 0, now)
	}
	l.streams[l.meta()].note(l.db.meta.revision()+1, 0, now)
}

func isBackedUp(key string) bool {
	return !strings.HasPrefix(key, objectRecords) && !strings.HasPrefix(key, clusterRecords)
}

// noteMeta records a change of the metadata or the records, after which the revision is rev. Metric metadata
// does not advance the revision, so only an image with a higher one is certain to contain the change. The
// claim that precedes each shipment provides it.
func (l *logShipper) noteMeta(c *metaChange, rev uint64) {
	now, changed := l.now(), len(c.described) > 0
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range c.records {
		if !isBackedUp(r.Key) {
			continue
		}
		changed = true
		if l.mu.changeBytes < maxChangeBytes {
			change := recordChange{rev, bucket.Change{Time: now, Record: r}}
			l.mu.changes, l.mu.changeBytes = append(l.mu.changes, change), l.mu.changeBytes+change.size()
		}
	}
	if changed {
		l.streams[l.meta()].note(rev+1, 0, now)
	}
}

// keep copies a shard's unshipped entries up to the index upto into memory, before the WAL drops them. It
// makes no request. Nodes that do not ship the shard also keep them, so that they can take over.
func (l *logShipper) keep(id wal.StreamID, upto uint64) {
	if l == nil || int(id) >= l.meta() {
		return
	}
	s, base := l.streams[id], l.db.log.Base(id)
	s.note(upto, 0, l.now()) // The Committer's own entries must be covered as well.
	next := max(l.db.owner.read().Streams[id].Shipped, base) + 1
	if _, _, kept := s.snapshot(); len(kept) > 0 {
		if next = kept[len(kept)-1].last + 1; next <= base {
			return // There is a gap already.
		}
	}
	for marks := s.marks(); next <= upto && l.keptBytes.Load() < l.maxKept.Load(); {
		c := &sectionBuilder{shard: int(id), first: next, last: next - 1, limit: upto, marks: marks}
		if err := l.fill([]*sectionBuilder{c}, keptPieceBytes); err != nil {
			l.db.opts.Logger.Warn("failed to read log entries for the backup before a WAL truncation", "shard", id, "err", err)
		}
		if c.last < next {
			return
		}
		piece := keptEntries{next, c.last, bytes.Join(c.w.Blocks(), nil)}
		l.keptBytes.Add(int64(len(piece.data)))
		s.mu.Lock()
		s.mu.kept = append(slices.Clip(s.mu.kept), piece)
		s.mu.Unlock()
		next = c.last + 1
	}
}

// sectionBuilder collects the entries of one shard from first to last, which can grow to limit.
type sectionBuilder struct {
	shard              int
	first, last, limit uint64
	marks              applyMarks
	kept               [][]byte // the entries before those in w
	w                  bucket.SectionWriter
}

var errFull = errors.New("the segment is full")

// fill extends the sections with entries from the WAL, until it has read about maxBytes.
func (l *logShipper) fill(sections []*sectionBuilder, maxBytes int) error {
	var ranges []wal.Range
	byShard := make([]*sectionBuilder, len(l.streams))
	for _, c := range sections {
		ranges, byShard[c.shard] = append(ranges, wal.Range{Stream: wal.StreamID(c.shard), First: c.last + 1, Last: c.limit}), c
	}
	header, now := shard.PayloadHeader(nil), l.now()
	err := l.db.log.ReadRanges(ranges, func(e *wal.Entry) error {
		if maxBytes <= 0 {
			return errFull
		}
		c := byShard[e.Stream]
		c.last, maxBytes = e.Index, maxBytes-len(e.Data)
		if e.Type != 0 || !bytes.HasPrefix(e.Data, header) { // It belongs to the Committer.
			return nil
		}
		entry := bucket.Entry{Index: e.Index, Time: now, Data: e.Data}
		if c.marks = c.marks.from(e.Index); len(c.marks) > 0 {
			entry.Time = c.marks[0].time
		}
		c.w.Add(entry)
		return nil
	})
	if errors.Is(err, errFull) || errors.Is(err, wal.ErrNotFound) { // After a truncation, keep has the rest.
		return nil
	}
	return err
}

// hasGap reports whether this node no longer has the entry that follows the shipped ones.
func (l *logShipper) hasGap(i int, p *streamProgress) bool {
	if i == l.meta() || l.db.log.Base(wal.StreamID(i)) <= p.Shipped {
		return false
	}
	_, _, kept := l.streams[i].snapshot()
	return !slices.ContainsFunc(kept, func(k keptEntries) bool { return k.first <= p.Shipped+1 && p.Shipped < k.last })
}

func (l *logShipper) anyPending() bool {
	state := l.db.owner.current()
	for i, s := range l.streams {
		if last, _, _ := s.snapshot(); last > state.Streams[i].Shipped && l.holds(i) {
			return true
		}
	}
	return false
}

// waited reports whether a stream has needed a shipment, and had the progress p, for the duration d.
func (l *logShipper) waited(i int, p *streamProgress, d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.mu.waits[i]
	return w.matches(p) && l.db.elapsed(w.since, d)
}

// takes reports whether this node should ship a stream. With all, it does not wait for another node.
func (l *logShipper) takes(i int, p *streamProgress, all bool) bool {
	switch {
	case !l.holds(i):
		return false
	case p.Shipper == "" || p.Shipper == standaloneNode:
		return true
	case l.db.opts.Replicate != nil && l.hasGap(i, p): // Another replica may still have the entries.
		return l.waited(i, p, 2*shipTakeover)
	}
	return all || p.Shipper == l.db.owner.node() || l.waited(i, p, shipTakeover)
}

// due releases the memory of shipped entries, and reports whether a shipment is due. It must be called
// every tick.
func (l *logShipper) due() (due bool) {
	state, size := l.db.owner.current(), int64(0)
	l.forget(state)
	for i, s := range l.streams {
		p := &state.Streams[i]
		last, bytes, kept := s.snapshot()
		l.mu.Lock()
		if w := &l.mu.waits[i]; last <= p.Shipped && (i == l.meta() || p.Segments == state.Segments) {
			*w = shipWait{}
		} else if !w.matches(p) {
			*w = shipWait{p.Shipper, p.Shipped, p.Segments, l.db.opts.Clock.Now()}
		}
		l.mu.Unlock()
		if !l.takes(i, p, false) {
			continue
		}
		size += bytes
		starts := p.Shipper == "" || l.hasGap(i, p) || i != l.meta() && p.Chains < state.Chains
		// The second condition covers a clock that was set back.
		old := l.now()-s.oldestPending(p, l.now()) >= shipInterval.Milliseconds() || l.waited(i, p, shipInterval)
		due = due || starts || old || len(kept) > 0 // Kept entries would not survive a crash.
	}
	return due || size >= shipBytes
}

func (l *logShipper) forget(state *objectState) {
	for i, s := range l.streams {
		l.keptBytes.Add(-s.forget(state.Streams[i].Shipped))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.changes = slices.DeleteFunc(l.mu.changes, func(c recordChange) bool {
		if c.rev > state.Streams[l.meta()].Shipped {
			return false
		}
		l.mu.changeBytes -= c.size()
		return true
	})
}

// shipBound is the last entry of a stream that was applied by the time until.
type shipBound struct {
	last  uint64
	until int64
}

func (l *logShipper) bounds() []shipBound {
	l.db.applying.Lock() // so that all shards include the same writes
	defer l.db.applying.Unlock()
	bounds, now := make([]shipBound, len(l.streams)), l.now()
	for i, s := range l.streams {
		s.mu.Lock()
		bounds[i], s.mu.bytes = shipBound{s.mu.last, now}, 0
		s.mu.Unlock()
	}
	return bounds
}

// shipment is one call of ship.
type shipment struct {
	state  *objectState  // after the last change by this shipment
	counts segmentCounts // when the bounds were taken, plus the segments of this shipment
	bounds []shipBound
	shards []int // those that this node has taken
	// force requests a segment even if there are no entries.
	force bool
}

// ship makes a claim, and uploads what had been applied before it in the streams that this node takes. With
// all, it takes every stream that it can and always writes a segment.
func (l *logShipper) ship(ctx context.Context, all bool) (err error) {
	select {
	case l.shipping <- struct{}{}:
		defer func() { <-l.shipping }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	before := l.db.owner.current()
	sh := &shipment{counts: before.segmentCounts, bounds: l.bounds(), force: all}
	var skipped []int
	var withMeta bool
	sh.state, err = l.db.owner.claim(ctx, func(s *objectState) {
		sh.shards, skipped, withMeta = nil, nil, false
		for i := range s.Streams {
			p := &s.Streams[i]
			if !l.takes(i, p, all) {
				continue
			}
			if l.begin(i, p, sh.bounds[i]) {
				skipped = append(skipped, i)
			}
			if i == l.meta() {
				withMeta = sh.bounds[i].last > p.Shipped
			} else {
				sh.shards, sh.force = append(sh.shards, i), sh.force || p.segmentCounts != s.segmentCounts
			}
		}
	})
	if len(skipped) > 0 && l.db.owner.current().Streams[skipped[0]].Start > before.Streams[skipped[0]].Start {
		l.gaps.Add(1)
		l.db.opts.Logger.Warn("the WAL was truncated before its entries were uploaded; the backup resumes with the next upload of blocks, and cannot restore to a time within the gap", "shards", skipped)
	}
	if err != nil {
		return err
	}
	if sh.state.Store != before.Store {
		sh.counts = segmentCounts{}
	}
	if withMeta {
		err = l.shipMeta(ctx, sh.state)
	}
	return errors.Join(err, l.shipLog(ctx, sh))
}

// begin makes this node the shipper of a stream, and reports whether it had to skip entries.
func (l *logShipper) begin(i int, p *streamProgress, b shipBound) (skipped bool) {
	if i != l.meta() {
		if skipped = p.Shipper != "" && l.hasGap(i, p); skipped && p.complete() {
			p.Broken = p.Time
		}
		if skipped || p.Shipper == "" {
			p.Shipped = max(p.Shipped, l.db.shards()[i].Manifest().Applied)
			p.Start = p.Shipped
		}
		p.Limit = max(p.Limit, p.Shipped, b.last)
	}
	if p.Shipper = l.db.owner.node(); b.last <= p.Shipped {
		p.Time = b.until
	}
	return skipped
}

// shipLog uploads segments until the shards have reached their bounds, or have no more entries here.
func (l *logShipper) shipLog(ctx context.Context, sh *shipment) error {
	for ; ; sh.force = false {
		segment, data, err := l.buildSegment(sh)
		if segment == nil || err != nil {
			return err
		}
		if err := l.db.putEncoded(ctx, segment.Key, func() ([]byte, error) { return segment.Encode(data...) }); err != nil {
			return err
		}
		count := uint64(0)
		if slices.ContainsFunc(segment.Sections, func(c bucket.Section) bool { return c.Last >= c.First }) {
			count = 1
		}
		sh.counts.Segments += count
		sh.state, err = l.db.owner.update(ctx, sh.state.Store, func(s *objectState) error {
			s.Segments += count
			for _, c := range segment.Sections {
				if p := &s.Streams[c.Shard]; c.Last >= p.Shipped {
					p.Shipped, p.Time, p.segmentCounts = c.Last, c.Until, sh.counts
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		l.forget(sh.state)
	}
}

// buildSegment returns the next segment and the blocks of its sections, or nil if none is needed.
func (l *logShipper) buildSegment(sh *shipment) (*bucket.Segment, [][][]byte, error) {
	var sections []*sectionBuilder
	state, bounds, room := sh.state, sh.bounds, segmentBytes
	current := l.db.owner.ready() // A replica that is behind only appears to be idle.
	for i := range l.meta() {
		shipped := state.Streams[i].Shipped
		idle := current && bounds[i].last <= shipped && state.Streams[i].Shipper != "" && l.holds(i)
		if !idle && !slices.Contains(sh.shards, i) {
			continue
		}
		c := &sectionBuilder{shard: i, first: shipped + 1, last: shipped, limit: bounds[i].last, marks: l.streams[i].marks()}
		_, _, kept := l.streams[i].snapshot()
		for _, k := range kept {
			if k.first <= c.last+1 && c.last < k.last && k.last <= c.limit && room > segmentBytes/2 {
				c.first, c.last, c.kept, room = min(c.first, k.first), k.last, append(c.kept, k.data), room-len(k.data)
			}
		}
		sections = append(sections, c)
	}
	if err := l.fill(sections, room); err != nil {
		return nil, nil, err
	}
	if !sh.force && !slices.ContainsFunc(sections, func(c *sectionBuilder) bool { return c.last >= c.first }) {
		return nil, nil, nil
	}
	key := bucket.Key{Store: state.Store, Kind: bucket.KindLog, Seq: l.db.meta.revision(), Time: l.now(), ID: bucket.NewID()}
	segment := &bucket.Segment{Key: key, Format: l.db.bucketFormat(), Node: l.db.owner.node()}
	var data [][][]byte
	for _, c := range sections {
		until := bounds[c.shard].until
		if marks := c.marks.from(c.last + 1); c.last < c.limit && len(marks) > 0 {
			until = l.streams[c.shard].oldestPending(&streamProgress{Shipped: c.last, Time: state.Streams[c.shard].Time}, until) - 1
		}
		segment.Sections = append(segment.Sections, bucket.Section{Shard: c.shard, First: c.first, Last: c.last, Until: until})
		data = append(data, append(c.kept, c.w.Blocks()...))
	}
	return segment, data, nil
}

func (l *logShipper) shipMeta(ctx context.Context, state *objectState) error {
	image := l.db.meta.image()
	m := &bucket.Meta{
		Key:      bucket.Key{Store: state.Store, Kind: bucket.KindMeta, Seq: image.Rev, Time: l.now(), ID: bucket.NewID()},
		Metadata: image.Metadata,
		Records:  slices.DeleteFunc(image.Records, func(r model.Record) bool { return !isBackedUp(r.Key) }),
	}
	l.mu.Lock()
	for _, c := range l.mu.changes {
		if c.rev > state.Streams[l.meta()].Shipped && c.rev <= image.Rev {
			m.Changes = append(m.Changes, c.Change)
		}
	}
	l.mu.Unlock()
	if err := l.db.putEncoded(ctx, m.Key, m.Encode); err != nil {
		return err
	}
	_, err := l.db.owner.update(ctx, state.Store, func(s *objectState) error {
		if p := &s.Streams[l.meta()]; image.Rev > p.Shipped {
			p.Shipped, p.Time = image.Rev, m.Key.Time
		}
		return nil
	})
	return err
}
