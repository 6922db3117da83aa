package scrapepage

import (
	"math"

	"github.com/strandline-db/strandline/shard/model"
)

// Prometheus writes stale markers speculatively, and relies on its storage to reject those that are out of order.
// Strandline accepts samples in any order, so only the target that last had a series marks it stale.

// series is a series of some target. Its key is immutable, and only the Table uses the other fields.
type series struct {
	dictionary *dictionary
	code       uint32 // offset of its key in dictionary.codes
	hash       uint32 // see seriesIndex
	// scrape is the ID of the last scrape that had the series, whose target owns it. It is 0 unless the Table has the series.
	scrape    uint32
	entry     int32  // position of its last sample in the batch of that scrape
	number    uint32 // with numbering, the state of a model.SeriesRef
	numbering uint16 // position in Table.numberings
	tracked   bool   // gets a stale marker when it disappears
	current   bool   // that scrape has a sample with the scrape's own timestamp
}

// List has the series of one target. The zero value is empty.
type List struct {
	scrape  uint32    // ID of the last scrape
	series  []*series // those of the last scrape, followed by those that disappeared
	live    int       // number of series in the last scrape
	written int       // number of series in the last scrape that was stored
}

// Len returns the number of series, including those that await their stale markers.
func (l *List) Len() int { return len(l.series) }

// Bytes returns the memory of the series that no other target has taken over.
func (l *List) Bytes() (bytes int64) {
	var keys keyMeter
	for _, s := range l.series {
		if s.scrape == l.scrape {
			bytes += seriesBytes
			keys.add(s)
		}
	}
	return bytes + keys.bytes
}

// Table has the series of all targets. It is shared because a series can move between targets, for example when a reload
// changes a target's URL.
type Table struct {
	index      seriesIndex
	exemplars  map[*series]uint32 // fingerprint of the last exemplars written
	numberings []any              // of the storage; the first is nil
	positions  map[any]uint16     // in numberings
	lastScrape uint32
	key        []byte
}

// NewTable returns an empty Table.
func NewTable() *Table {
	return &Table{index: newSeriesIndex(), exemplars: map[*series]uint32{}, numberings: []any{nil}, positions: map[any]uint16{nil: 0}}
}

// Len returns the number of series.
func (t *Table) Len() int { return t.index.len }

// Has reports whether some list has the series with a key.
func (t *Table) Has(key []byte) bool { return t.index.find(key, t.index.hash(key)) != nil }

// Resolve fills an empty batch with a scrape of the list's target. It omits repeated samples and exemplars, and adds stale
// markers for the series that have disappeared. The caller must call Stored or Failed after it has written the batch.
func (t *Table) Resolve(list *List, r *Result, b *Batch) {
	p := r.page
	if p.table != t {
		p.moveTo(t)
	}
	if p.fragmented && len(r.samples) > 0 {
		t.compact(r)
	}
	id := t.nextID()
	b.grow(r.Samples(), max(0, len(list.series)+r.added-r.Samples()))
	for i := range r.samples {
		x := &r.samples[i]
		t.add(list, id, &p.lines.lines[x.line].value, x, r, b)
	}
	b.reportFrom = len(b.Series)
	for i, v := range r.report {
		t.add(list, id, &p.report[i], &sample{time: r.Time, value: v, tracked: true}, r, b)
	}
	b.reportTo = len(b.Series)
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
			*s = &series{dictionary: (*s).dictionary, code: (*s).code}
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

// compact moves the keys of the series of a scrape to a new dictionary. It replaces the series, because other pages can be
// reading their keys. The scrape must take them afterwards, because the lists still have the old ones.
func (t *Table) compact(r *Result) {
	var encoder keyEncoder
	for i := range r.samples {
		slot := &r.page.lines.lines[r.samples[i].line].value
		t.key = (*slot).appendKey(t.key[:0])
		old := t.index.find(t.key, t.index.hash(t.key))
		if old != nil && old.dictionary == encoder.dictionary { // an earlier sample has the same series
			*slot = old
			continue
		}
		s := encoder.newSeries(t.key)
		*slot = s
		if old != nil {
			t.succeed(old, s)
		}
	}
	encoder.finish()
	r.page.measureLines()
	r.page.fragmented = false // even if lines without a sample remain in other dictionaries
}

// succeed replaces a series of the Table with a new one that has the same key.
func (t *Table) succeed(old, s *series) {
	encoded := *s
	*s = *old
	s.dictionary = encoded.dictionary
	s.code = encoded.code
	t.index.replace(old, s)
	if fingerprint, ok := t.exemplars[old]; ok {
		t.exemplars[s] = fingerprint
		delete(t.exemplars, old)
	}
	old.scrape = 0
	old.tracked = false
}

// add adds a sample of the scrape with an ID to its batch. It replaces the series in slot if the Table has an equal one.
func (t *Table) add(list *List, id uint32, slot **series, x *sample, r *Result, b *Batch) {
	s := *slot
	if s.scrape == 0 {
		s = t.intern(s)
		*slot = s
	}
	isCurrent := x.time == r.Time
	var ref *model.SeriesRef
	switch {
	case s.scrape != id:
		ref = t.take(list, id, s, x.tracked, b)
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
		b.addFloat(key, x.time, x.start, x.value)
		return
	}
	e := &r.extras[x.extra-1]
	if e.h != nil || e.fh != nil {
		b.addHistogram(key, x.time, x.start, e)
	} else {
		b.addFloat(key, x.time, x.start, x.value)
	}
	if e.fingerprint != 0 && e.fingerprint != t.exemplars[s] {
		t.exemplars[s] = e.fingerprint
		b.addExemplars(r.exemplars[e.from:e.to])
	}
}

// take makes the scrape with an ID the owner of a series, and adds that to its batch. tracked is that of its first sample.
func (t *Table) take(list *List, id uint32, s *series, tracked bool, b *Batch) *model.SeriesRef {
	if s.scrape == 0 {
		b.NewKeyBytes += s.keyLen()
	}
	if s.tracked && !tracked && s.scrape == list.scrape {
		b.untracked = append(b.untracked, s)
	}
	s.scrape = id
	s.tracked = false
	s.current = false
	ref := b.addSeries(s)
	ref.SetNumber(t.numberings[s.numbering], s.number)
	return ref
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

// intern returns the series of the Table that has the same key as s, and adds s if there is none. The caller must take it.
func (t *Table) intern(s *series) *series {
	t.key = s.appendKey(t.key[:0])
	hash := t.index.hash(t.key)
	if known := t.index.find(t.key, hash); known != nil {
		return known
	}
	s.hash = hash
	t.index.add(s)
	return s
}

// Stored records the numbers that the storage has given to the series of a batch. It removes the series that have
// disappeared, now that their stale markers are durable.
func (t *Table) Stored(list *List, b *Batch) {
	for i := range b.refs {
		s := b.listed[i]
		var numbering any
		numbering, s.number = b.refs[i].LastNumber()
		if numbering != t.numberings[s.numbering] {
			s.numbering = t.positionOf(numbering)
		}
	}
	t.truncate(list, list.live)
	list.written = list.live
}

// positionOf returns the position of a numbering in t.numberings. If that is full, the storage must look the series up.
func (t *Table) positionOf(numbering any) uint16 {
	position, ok := t.positions[numbering]
	if !ok && len(t.numberings) <= math.MaxUint16 {
		position = uint16(len(t.numberings))
		t.positions[numbering] = position
		t.numberings = append(t.numberings, numbering)
	}
	return position
}

// Failed makes the next scrape write the stale markers and exemplars again. It bounds the number of pending markers, so
// that a target with changing labels cannot exhaust the memory while writes fail.
func (t *Table) Failed(list *List) {
	t.truncate(list, min(len(list.series), 2*(list.live+list.written)))
	for _, s := range list.series {
		delete(t.exemplars, s)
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
		t.index.remove(s)
		delete(t.exemplars, s)
		s.tracked = false
		s.scrape = 0
	}
	clear(list.series[n:])
	list.series = list.series[:n]
	if n < cap(list.series)/4 {
		list.series = append([]*series(nil), list.series...)
	}
}
