package exec

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Prepared caches the label work of a query that is evaluated repeatedly: the group or signature of each series,
// and the labels of each result. It maps fingerprints of labels to values that depend only on those labels, so it
// needs no invalidation. An evaluation adds the series that it has not seen, and entries of series that have ended
// are dropped when they accumulate.
//
// The zero value is empty. Only one evaluation may use it at a time.
type Prepared struct {
	// MaxBytes is the size at which evaluations stop adding entries.
	MaxBytes int64

	groupings  []*cachedGrouping
	labels     map[uint64]labels.Labels // by the fingerprint of a result
	labelBytes int64
	labelUses  int // in the current evaluation
	bytes      int64
}

// cachedGrouping maps the fingerprint of a series to that of the labels that a grouping selects.
type cachedGrouping struct {
	by       grouping
	selected table
	uses     int // in the current evaluation
}

const (
	// toleratedEntries is the number of unused entries that never cause a table to be rebuilt.
	toleratedEntries = 64
	// labelEntryBytes is the memory of an entry of Prepared.labels, without the labels.
	labelEntryBytes = 64
	// groupingBytes is the approximate memory of an empty cachedGrouping.
	groupingBytes = 256
)

// Bytes returns the memory usage.
func (p *Prepared) Bytes() int64 { return p.bytes }

// grouping returns the cache of a grouping.
func (p *Prepared) grouping(by grouping) *cachedGrouping {
	for _, c := range p.groupings {
		if c.by.equal(by) {
			return c
		}
	}
	c := &cachedGrouping{by: by}
	p.groupings = append(p.groupings, c)
	p.bytes += groupingBytes
	return c
}

// remember adds an entry to c if it fits, also in case the table has to grow.
func (p *Prepared) remember(c *cachedGrouping, series, selected uint64) {
	before := int64(len(c.selected.slots)) * slotBytes
	if p.bytes+before > p.MaxBytes {
		return
	}
	value, _ := c.selected.add(series)
	*value = selected
	p.bytes += int64(len(c.selected.slots))*slotBytes - before
}

// labelsOf returns the labels of a result series. p may be nil.
func (p *Prepared) labelsOf(s *series) labels.Labels {
	if p == nil || s.set {
		return s.labels()
	}
	p.labelUses++
	fingerprint := s.fingerprint()
	if ls, ok := p.labels[fingerprint]; ok {
		s.relabel(ls)
		return ls
	}
	size := labelEntryBytes + int64(s.labels().ByteSize())
	if p.bytes+size > p.MaxBytes {
		return s.labels()
	}
	if p.labels == nil {
		p.labels = map[uint64]labels.Labels{}
	}
	p.labels[fingerprint] = s.labels()
	p.labelBytes += size
	p.bytes += size
	return s.labels()
}

// prune is called after an evaluation. It drops the tables of which the evaluation has used less than about 80%,
// and the next one rebuilds them. p may be nil.
func (p *Prepared) prune() {
	if p == nil {
		return
	}
	outdated := func(entries, uses int) bool { return uses == 0 || entries > uses+uses/4+toleratedEntries }
	if outdated(len(p.labels), p.labelUses) {
		p.labels = nil
		p.labelBytes = 0
	}
	p.labelUses = 0
	p.bytes = p.labelBytes
	p.groupings = slices.DeleteFunc(p.groupings, func(c *cachedGrouping) bool { return outdated(c.selected.len, c.uses) })
	for _, c := range p.groupings {
		c.uses = 0
		p.bytes += groupingBytes + int64(len(c.selected.slots))*slotBytes
	}
}

// usePrepared enables Query.Prepared if it suits the selections. Labels are then derived lazily from the selected
// series, so all of them must stay in memory.
func (ev *evaluation) usePrepared(streams []*model.Stream) {
	selected := 0
	for _, s := range ev.selectors {
		selected += len(s.first)
	}
	divided := slices.ContainsFunc(streams, func(s *model.Stream) bool { return s.Pieces > 1 })
	if ev.q.Prepared != nil && !divided {
		ev.prepared = ev.q.Prepared
		ev.derivations.left = derivationsPerSeries * selected
	}
}
