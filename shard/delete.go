package shard

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// A Delete is a log entry that removes, of all that entries up to Index have brought, the samples
// from MinT to MaxT of the series that match. What comes later for the same time stays.
//
//  1. Whoever reads leaves out from then on what is gone. Flushes and compactions drop it.
//  2. So a generation of the head that holds some of it ends at a Delete, and a block says up to
//     which entry the deletes are done in it. One that is done in all blocks is forgotten.
//  3. A deduplication chose from samples that may be gone now. Where a Delete reaches such a time,
//     its entry deduplicates that once more, from what is left: see Dedup.
type Delete struct {
	Index  uint64     `json:"index"` // of the log entry
	MinT   int64      `json:"minT"`  // milliseconds, inclusive, as MaxT
	MaxT   int64      `json:"maxT"`
	Series []Matchers `json:"series"` // those that one of them fits
	// Outside is set instead of Series by a split. All series outside the partition are deleted.
	Outside *Partition `json:"outside,omitempty"`
}

// Matchers fit a series that each of them matches.
type Matchers []*labels.Matcher

// MarshalJSON writes each matcher as name, operator and value.
func (ms Matchers) MarshalJSON() ([]byte, error) {
	out := make([][3]string, len(ms))
	for i, m := range ms {
		out[i] = [3]string{m.Name, m.Type.String(), m.Value}
	}
	return json.Marshal(out)
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (ms *Matchers) UnmarshalJSON(b []byte) error {
	var in [][3]string
	if err := json.Unmarshal(b, &in); err != nil {
		return err
	}
	*ms = make(Matchers, len(in))
	for i, x := range in {
		at := slices.IndexFunc(matchTypes, func(t labels.MatchType) bool { return t.String() == x[1] })
		if at < 0 {
			return fmt.Errorf("%w: unknown matcher operator %q", ErrManifest, x[1])
		}
		m, err := labels.NewMatcher(matchTypes[at], x[0], x[2])
		if err != nil {
			return err
		}
		(*ms)[i] = m
	}
	return nil
}

// matchTypes are the kinds of matchers by their number in an operation.
var matchTypes = []labels.MatchType{labels.MatchEqual, labels.MatchNotEqual, labels.MatchRegexp, labels.MatchNotRegexp}

// AppendDeleteOp appends an operation that removes the samples from minT to maxT (milliseconds) of
// all series that one of the matchers fits. CheckDeleteOp tells whether replicas will take it.
func AppendDeleteOp(dst []byte, series []Matchers, minT, maxT int64) []byte {
	dst = binary.AppendVarint(binary.AppendVarint(append(dst, opDelete), minT), maxT)
	dst = binary.AppendUvarint(dst, uint64(len(series)))
	for _, ms := range series {
		dst = appendMatchers(dst, ms)
	}
	return dst
}

// appendMatchers appends the encoding of a matcher set in a log entry.
func appendMatchers(dst []byte, ms Matchers) []byte {
	text := func(s string) { dst = append(binary.AppendUvarint(dst, uint64(len(s))), s...) }
	dst = binary.AppendUvarint(dst, uint64(len(ms)))
	for _, m := range ms {
		dst = append(dst, byte(slices.Index(matchTypes, m.Type)))
		text(m.Name)
		text(m.Value)
	}
	return dst
}

// AppendPurgeOp appends an operation by which what deletes have removed so far leaves the disk soon,
// and not only with the next compaction that comes by.
func AppendPurgeOp(dst []byte) []byte { return append(dst, opPurge) }

// CheckDeleteOp reports why apply would take an operation of AppendDeleteOp for damage.
func CheckDeleteOp(op []byte) error {
	r := newReader(op)
	if r.Byte() != opDelete {
		r.Fail()
	}
	r.deletion()
	if len(r.B) > 0 {
		r.Fail()
	}
	return r.err()
}

// deletion reads a Delete behind the operation's letter.
func (r *reader) deletion() *Delete {
	d := &Delete{MinT: r.Varint(), MaxT: r.Varint()}
	for range r.Count() {
		d.Series = append(d.Series, r.matchers())
	}
	return d
}

// matchers is the inverse of appendMatchers.
func (r *reader) matchers() Matchers {
	ms := make(Matchers, 0, 1)
	for range r.Count() {
		ms = append(ms, r.matcher())
	}
	return ms
}

func (r *reader) matcher() *labels.Matcher {
	kind, name, value := int(r.Byte()), string(r.Bytes()), string(r.Bytes())
	if r.Bad || kind >= len(matchTypes) || !utf8.ValidString(name) || !utf8.ValidString(value) { // JSON would change them
		r.Fail()
		return nil
	}
	m, err := labels.NewMatcher(matchTypes[kind], name, value)
	if err != nil {
		r.Fail()
	}
	return m
}

// deleteLocked applies a Delete at the end of its entry: all that the entry brought comes before it.
func (h *head) deleteLocked(d *Delete) {
	h.mu.deletes = h.mu.deletes.join(deletes{d})   // a repair may have brought it before
	h.mu.changes.set(wholeBuckets(d.MinT, d.MaxT)) // of a pair it is chosen anew from what is left of one
	h.mu.emptied = h.stillEmptiedLocked()

	for _, ms := range d.Series {
		ids, _ := index.Select(h.mu.keys, ms) // an index in memory has no errors
		for _, id := range ids {
			s := h.mu.byNo.seen(id)
			if s.lastT >= d.MinT && s.lastT <= d.MaxT {
				s.hideLast() // the sample at lastT is gone: a retry of it brings something
			}
			if s.emptiedBy(d) { // a later entry drops it, so that it stops counting against limits
				s.idle.sweeps[presentClock] = idleSweeps + 1
				h.mu.emptied = append(h.mu.emptied, id)
			}
			if minT, maxT := s.activeRange(); s.hasActive() && minT <= d.MaxT && maxT >= d.MinT {
				h.endGenerationLocked(s, d.Index)
				s.lastEnded().deleted = d.has(minT) && d.has(maxT)
			}
		}
	}
	if t, last := dedupedTo(h.mu.dedups), latestOf(h.mu.dedups); d.MinT < t && d.Index > last.Index {
		h.chooseLocked(Dedup{Index: d.Index, T: t, Label: last.Label})
	} else if d.MinT < t && d.Index == last.Index && last.T < t { // a downsampling in the same entry
		h.mu.dedups, last.T = h.mu.dedups[:len(h.mu.dedups)-1], t
		h.chooseLocked(last)
	}
	if h.anyWatchLocked() {
		h.resetWatchesLocked()
	}
}

// fits tells whether the series with a key is one of those.
func (d *Delete) fits(key []byte) bool {
	return !d.Outside.has(key) || slices.ContainsFunc(d.Series, func(ms Matchers) bool { return ms.Fit(key) })
}

// Fit tells whether all of them match the series with a key.
func (ms Matchers) Fit(key []byte) bool {
	for _, m := range ms {
		v, matches := model.KeyValue(key, m.Name), false
		switch m.Type { // each read asks this of all its series: a string would be a copy
		case labels.MatchEqual:
			matches = string(v) == m.Value
		case labels.MatchNotEqual:
			matches = string(v) != m.Value
		default:
			matches = m.Matches(string(v))
		}
		if !matches {
			return false
		}
	}
	return true
}

// reaches tells whether a block may hold what the Delete removed.
func (d *Delete) reaches(b *BlockRef) bool {
	return d.Index >= b.ToIndex && d.Index > b.DeletedBy && d.MinT <= b.MaxT && d.MaxT >= b.MinT
}

func (d *Delete) has(t int64) bool { return t >= d.MinT && t <= d.MaxT }

// compare orders deletes by their entries. Those of one entry have any order, the same everywhere.
func (d *Delete) compare(e *Delete) int {
	if c := cmp.Or(cmp.Compare(d.Index, e.Index), cmp.Compare(d.MinT, e.MinT), cmp.Compare(d.MaxT, e.MaxT)); c != 0 || d == e {
		return c
	}
	return strings.Compare(fmt.Sprint(d.Series), fmt.Sprint(e.Series))
}

// deletes are in order of their entries. They are replaced, never changed.
type deletes []*Delete

// within returns those that touch a span of time.
func (ds deletes) within(minT, maxT int64) deletes {
	return ds.those(func(d *Delete) bool { return d.MinT <= maxT && d.MaxT >= minT })
}

// of returns those of the series with a key.
func (ds deletes) of(key []byte) deletes {
	return ds.those(func(d *Delete) bool { return d.fits(key) })
}

// bySplit reports whether any of the deletes is that of a split.
func (ds deletes) bySplit() bool {
	return slices.ContainsFunc(ds, func(d *Delete) bool { return d.Outside != nil })
}

// those returns the deletes that satisfy a condition, or nil. Every selection calls it, so it copies them only if
// it must omit some.
func (ds deletes) those(are func(*Delete) bool) (out deletes) {
	for i, d := range ds {
		switch {
		case !are(d):
		case len(out) == i:
			out = ds[: i+1 : i+1]
		default:
			out = append(out, d)
		}
	}
	return out
}

// upTo returns those up to an entry.
func (ds deletes) upTo(index uint64) deletes { return ds[:len(ds)-len(ds.after(index))] }

// after returns those behind an entry.
func (ds deletes) after(index uint64) deletes {
	i, _ := slices.BinarySearchFunc(ds, index, func(d *Delete, index uint64) int {
		if d.Index <= index {
			return -1
		}
		return 1
	})
	return ds[i:]
}

// last returns the entry of the last one; 0 if there is none.
func (ds deletes) last() uint64 {
	if len(ds) == 0 {
		return 0
	}
	return ds[len(ds)-1].Index
}

// left returns those that one of the blocks must still hear of.
func (ds deletes) left(blocks []BlockRef) deletes {
	return ds.those(func(d *Delete) bool {
		return slices.ContainsFunc(blocks, func(b BlockRef) bool { return d.reaches(&b) })
	})
}

// join returns those of both.
func (ds deletes) join(more deletes) deletes {
	if len(more) == 0 {
		return ds
	}
	all := slices.Concat(ds, more)
	slices.SortFunc(all, (*Delete).compare)
	return slices.CompactFunc(all, func(a, b *Delete) bool { return a.compare(b) == 0 })
}

// covers tells whether all samples of a span of time that entries up to to have brought are gone,
// as far as one Delete alone says so.
func (ds deletes) covers(to uint64, minT, maxT int64) bool {
	return slices.ContainsFunc(ds, func(d *Delete) bool { return d.Index >= to && d.MinT <= minT && d.MaxT >= maxT })
}

// overlap reports whether any delete affects a time range of a source whose last log index is to.
func (ds deletes) overlap(to uint64, minT, maxT int64) bool {
	return slices.ContainsFunc(ds, func(d *Delete) bool { return d.Index >= to && d.MinT <= maxT && d.MaxT >= minT })
}

// filter removes deleted samples from the source that was most recently added to m, and from the
// exemplars in ex[had:]. to is the last log index in that source; only later deletes apply. The
// deletes must be those of the source's series.
func (ds deletes) filter(to uint64, m *merger, ex []blob, had int) []blob {
	if len(ds) > 0 {
		ds = ds.after(max(to, 1) - 1)
	}
	if len(ds) == 0 || len(m.starts) == 0 {
		return ex
	}
	gone := func(t int64) bool { return slices.ContainsFunc(ds, func(d *Delete) bool { return d.has(t) }) }
	n := len(m.cols.T) + len(m.hist) + m.intervals.samples()
	m.drop(gone)
	m.deleted += int64(n - len(m.cols.T) - len(m.hist) - m.intervals.samples())
	return dropBlobs(ex, had, gone)
}

// pendingFrom returns the log index of the first delete that may not have been applied to a block.
// An earlier one must not be repeated, because it could remove estimates of a later downsampling.
func (b *BlockRef) pendingFrom() uint64 { return max(b.ToIndex, b.DeletedBy+1) }

// wholeBuckets returns the buckets that a span of time touches.
func wholeBuckets(minT, maxT int64) model.TimeRange {
	if minT > math.MinInt64+pair.Bucket {
		minT = pair.Floor(minT)
	}
	if maxT < math.MaxInt64-pair.Bucket {
		maxT = pair.Floor(maxT) + pair.Bucket - 1
	}
	return model.TimeRange{MinT: minT, MaxT: maxT}
}

// touch tells whether some of what a series has gathered up to an entry is gone.
func (ds deletes) touch(key string, to uint64, s *store) bool {
	return slices.ContainsFunc(ds, func(d *Delete) bool {
		return d.Index >= to && d.MinT <= s.maxT && d.MaxT >= s.minT && d.fits(model.KeyBytes(key))
	})
}

// anyLeft tells whether some of what was taken of a series lies in the selection's range and is not
// gone.
func (f *filling) anyLeft(x *selected) bool {
	sel := f.sel
	ks, gone := sel.keepsOf(x.Key()), sel.deletesOf(x.Key())
	return slices.ContainsFunc(x.heads, func(p headPart) bool {
		minT, maxT := ks.span(p.to, max(p.minT, sel.minT), min(p.maxT, sel.maxT))
		return minT <= maxT && !gone.covers(p.to, minT, maxT)
	})
}

// anyChunkLeft tells whether some of a block's series from minT to maxT is not gone.
func (sel *Selection) anyChunkLeft(b *liveBlock, at *block.Scan, minT, maxT int64) bool {
	key := at.BorrowKey()
	gone := sel.deletesOf(key)
	minT, maxT = sel.retention.narrow(nil, key, max(minT, b.ref.MinT)).span(b.ref.ToIndex, minT, maxT)
	return slices.ContainsFunc(at.Chunks, func(m block.ChunkMeta) bool {
		lo, hi := max(m.MinT, minT), min(m.MaxT, maxT)
		return lo <= hi && !gone.covers(b.ref.ToIndex, lo, hi)
	})
}
