package scrapepage

import (
	"iter"

	"github.com/strandline-db/strandline/shard/model"
)

// Prometheus writes stale markers speculatively, and relies on its storage to reject those that are out of order.
// Strandline accepts samples in any order, so only the target that last had a series marks it stale.

// series is a series of some target. Its key and hash are immutable, and only the Table uses the other fields.
type series struct {
	key       splitKey
	hash      uint64
	numbering any // with number, the state of a model.SeriesRef
	number    uint32
	scrape    uint32 // ID of the last scrape that had the series; that scrape's target owns it
	exemplars uint32 // fingerprint of the last exemplars written
	entry     int32  // position of its last sample in the batch of that scrape
	tracked   bool   // gets a stale marker when it disappears
	current   bool   // that scrape has a sample with the scrape's own timestamp
	indexed   bool   // it is in Table.byHash
}

func (s *keySplitter) newSeries(key []byte) *series {
	return &series{key: s.split(key), hash: model.HashKey(key)}
}

// List has the series of one target. The zero value is empty.
type List struct {
	scrape  uint32    // ID of the last scrape
	series  []*series // those of the last scrape, followed by those that disappeared
	live    int       // number of series in the last scrape
	written int       // number of series in the last scrape that was stored
}

// Bytes returns the memory of the series that no other target has taken over.
func (l *List) Bytes() (bytes int64) {
	var keys keyMeter
	for _, s := range l.series {
		if s.scrape == l.scrape {
			bytes += seriesBytes
			keys.add(s.key)
		}
	}
	return bytes + keys.bytes
}

// TrackedKeys returns the keys of the series that need stale markers if the target ends. Each is valid until the next one.
func (l *List) TrackedKeys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var key []byte
		for _, s := range l.series {
			if s.scrape != l.scrape || !s.tracked {
				continue
			}
			key = s.key.appendTo(key[:0])
			if !yield(key) {
				return
			}
		}
	}
}

// Table has the series of all targets. It is shared because a series can move between targets, for example when a reload
// changes a target's URL.
type Table struct {
	byHash     map[uint64]*series
	lastScrape uint32
}

// NewTable returns an empty Table.
func NewTable() *Table {
	return &Table{byHash: map[uint64]*series{}}
}

// Len returns the number of series.
func (t *Table) Len() int { return len(t.byHash) }

// Resolve fills an empty batch with a scrape of the list's target. It omits repeated samples and exemplars, and adds stale
// markers for the series that have disappeared. The caller must call Stored or Failed after it has written the batch.
func (t *Table) Resolve(list *List, r *Result, b *Batch) {
	p := r.page
	if p.table != t {
		p.moveTo(t)
	}
	id := t.nextID()
	b.grow(r.Samples(), max(0, len(list.series)+r.added-r.Samples()))
	for i := range r.samples {
		x := &r.samples[i]
		t.add(list, id, &p.lines.lines[x.line].value, x, r, b)
	}
	for i, v := range r.report {
		t.add(list, id, &p.report[i], &sample{time: r.Time, value: v, tracked: true}, r, b)
	}
	for _, s := range b.untracked {
		if !s.tracked && b.timeOf(s.entry) < r.Time {
			b.addMarker(s, r.Time)
		}
	}
	t.replace(list, id, r.Time, b)
}

// End fills an empty batch with the stale markers of a target that no longer exists, at a time in Unix milliseconds. It can be
// repeated until the caller calls Forget.
func (t *Table) End(list *List, time int64, b *Batch) {
	b.grow(0, len(list.series))
	t.replace(list, t.nextID(), time, b)
}

// moveTo replaces the series of a Page that another Table has used.
func (p *Page) moveTo(t *Table) {
	renew := func(s **series) {
		if *s != nil {
			*s = &series{key: (*s).key, hash: (*s).hash}
		}
	}
	if p.table != nil {
		for i := range p.lines.lines {
			renew(&p.lines.lines[i].value)
		}
		for i := range p.report {
			renew(&p.report[i])
		}
	}
	p.table = t
}

// add adds a sample of the scrape with an ID to its batch. It replaces the series in slot if the Table has an equal one.
func (t *Table) add(list *List, id uint32, slot **series, x *sample, r *Result, b *Batch) {
	s := *slot
	if !s.indexed {
		s = t.intern(s)
		*slot = s
	}
	isCurrent := x.time == r.Time
	var ref *model.SeriesRef
	switch {
	case s.scrape != id:
		ref = take(list, id, s, x.tracked, b)
	case isCurrent && s.current, x.time == b.timeOf(s.entry): // as in Prometheus, the first sample wins
		b.Duplicates++
		return
	default:
		ref = b.Refs[s.entry]
	}
	s.tracked = s.tracked || x.tracked
	s.current = s.current || isCurrent
	s.entry = int32(len(b.Series))
	b.Refs = append(b.Refs, ref)
	key := model.KeyBytes(ref.Key())
	if x.extra == 0 {
		b.addFloat(key, x.time, x.value)
		return
	}
	e := &r.extras[x.extra-1]
	if e.h != nil || e.fh != nil {
		b.addHistogram(key, x.time, e)
	} else {
		b.addFloat(key, x.time, x.value)
	}
	if e.fingerprint != 0 && e.fingerprint != s.exemplars {
		s.exemplars = e.fingerprint
		b.addExemplars(r.exemplars[e.from:e.to])
	}
}

// take makes the scrape with an ID the owner of a series, and adds that to its batch. tracked is that of its first sample.
func take(list *List, id uint32, s *series, tracked bool, b *Batch) *model.SeriesRef {
	if s.scrape == 0 {
		b.NewKeyBytes += s.key.len()
	}
	if s.tracked && !tracked && s.scrape == list.scrape {
		b.untracked = append(b.untracked, s)
	}
	s.scrape = id
	s.tracked = false
	s.current = false
	return b.addSeries(s)
}

// replace replaces the series of a list with those of the scrape with an ID, and marks the others stale.
func (t *Table) replace(list *List, id uint32, time int64, b *Batch) {
	list.live = len(b.listed)
	for _, s := range list.series {
		if s.scrape != list.scrape { // it is in this scrape, or another target owns it now
			continue
		}
		s.scrape = id
		b.listed = append(b.listed, s)
		if s.tracked {
			b.addMarker(s, time)
		}
	}
	clear(list.series)
	list.scrape = id
	list.series = append(list.series[:0], b.listed...)
}

func (t *Table) nextID() uint32 {
	t.lastScrape = max(1, t.lastScrape+1) // 0 means that a series has no owner
	return t.lastScrape
}

// Adopt fills an empty list with those of the given series keys that no other target owns.
func (t *Table) Adopt(list *List, keys [][]byte) {
	list.scrape = t.nextID()
	var splitter keySplitter
	for _, key := range keys {
		if s := t.intern(splitter.newSeries(key)); s.scrape == 0 {
			s.scrape = list.scrape
			s.tracked = true
			list.series = append(list.series, s)
		}
	}
	list.live = len(list.series)
	list.written = len(list.series)
}

// intern returns the series of the Table that has the same key as s, and adds s if there is none. After a hash collision, the
// second series is only in its target's list.
func (t *Table) intern(s *series) *series {
	known := t.byHash[s.hash]
	if known == nil {
		s.indexed = true
		t.byHash[s.hash] = s
	} else if known.key.equal(s.key) {
		return known
	}
	return s
}

// Stored records the numbers that the storage has given to the series of a batch. It removes the series that have
// disappeared, now that their stale markers are durable.
func (t *Table) Stored(list *List, b *Batch) {
	for i := range b.refs {
		s := b.listed[i]
		s.numbering, s.number = b.refs[i].LastNumber()
	}
	t.truncate(list, list.live)
	list.written = list.live
}

// Failed makes the next scrape write the stale markers and exemplars again. It bounds the number of pending markers, so
// that a target with changing labels cannot exhaust the memory while writes fail.
func (t *Table) Failed(list *List) {
	t.truncate(list, min(len(list.series), 2*(list.live+list.written)))
	for _, s := range list.series {
		s.exemplars = 0
	}
}

// Forget empties a list without stale markers.
func (t *Table) Forget(list *List) {
	t.truncate(list, 0)
	list.live = 0
}

// truncate keeps the first n series of a list.
func (t *Table) truncate(list *List, n int) {
	for _, s := range list.series[n:] {
		if s.scrape != list.scrape {
			continue
		}
		if s.indexed {
			delete(t.byHash, s.hash)
		}
		s.indexed = false
		s.tracked = false
		s.scrape = 0
	}
	clear(list.series[n:])
	list.series = list.series[:n]
	if n < cap(list.series)/4 {
		list.series = append([]*series(nil), list.series...)
	}
}
