package ingest

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// The memory that each element of a batch is charged, in bytes, including spare capacity in its slice.
// The smallest of them take two bytes in the body.
const (
	costSample    = 32
	costSymbol    = 32
	costExemplar  = 96
	costSeries    = 96
	costMetadata  = 128
	costHistogram = 256
	costRejection = 256 // building the error for a line or a series
	costReference = 4
	// unfold is how many times MaxBodyBytes a request's columns may take.
	unfold = 4
	// memoryStep is the least that a decoder takes of the memory of all at a time.
	memoryStep = 64 << 10
	// keepBytes is the most memory of one kind that a pooled decoder keeps.
	keepBytes = 4 << 20
)

// nameLabel is how a key's first label begins when it is the metric's name.
const nameLabel = "\x0a\x08__name__\x12"

const metricName = "__name__"

// decoder turns one body into a batch. It is pooled; its memory is reused.
type decoder struct {
	batch  model.Batch
	body   []byte // decompressed; the batch aliases it
	arena  []byte // the current block of memory for keys that are not a slice of body
	budget int    // bytes that columns may still take
	// memory is where budget is reserved, in steps; if it is nil, nothing is reserved. spare is the
	// part of limit that is not reserved yet.
	memory       *budget
	limit, spare int

	histograms histogramBuffers

	// These are for texts, and have bounded sizes.
	file   textfile.Buffers
	input  []byte // see recordReader
	ranges rangeTable

	symbols []string // alias body
	refs    []uint32
	eRefs   []uint32
	seen    map[metaRef]struct{}

	// bad counts series that were refused here in whole or part; firstBad is why. partly are
	// those of which the batch has the rest, by their place in it, ascending.
	bad      int
	firstBad error
	firstKey string // of that series
	partly   []int
	noted    bool // the series that was begun last is counted
}

// reset readies d for a body that may unfold into budget bytes.
func (d *decoder) reset(budget int) {
	d.batch.Reset()
	d.histograms.reset()
	clear(d.symbols)
	clear(d.seen)
	d.symbols, d.refs, d.eRefs, d.arena = d.symbols[:0], d.refs[:0], d.eRefs[:0], d.arena[:0]
	d.limit = budget
	d.budget, d.spare, d.bad, d.firstBad, d.partly = budget, 0, 0, nil, d.partly[:0]
	if d.memory != nil {
		d.budget, d.spare = 0, budget
	}
}

// oversized reports whether d has grown too large to be kept between requests.
func (d *decoder) oversized() bool {
	return cap(d.body) > keepBytes || cap(d.arena) > keepBytes || cap(d.symbols) > keepBytes/16 ||
		cap(d.batch.T) > keepBytes/8 || cap(d.batch.Series) > keepBytes/64 || cap(d.batch.Hist) > keepBytes/32 ||
		cap(d.batch.Exemplars) > keepBytes/48 || cap(d.batch.Metadata) > keepBytes/64 || len(d.seen) > keepBytes/128 || cap(d.partly) > keepBytes/8 ||
		cap(d.refs) > keepBytes/4 || cap(d.eRefs) > keepBytes/4 || d.histograms.oversized()
}

// spend takes n bytes off the budget.
func (d *decoder) spend(n int) error {
	if d.budget -= n; d.budget < 0 {
		return d.takeMore()
	}
	return nil
}

// takeMore makes up for an overdrawn budget, and adds a step to it.
func (d *decoder) takeMore() error {
	if -d.budget > d.spare {
		return errExpansion(int64(d.limit))
	}
	step := min(d.spare, max(-d.budget, memoryStep))
	if err := d.memory.reserve(int64(step)); err != nil {
		return err
	}
	d.budget, d.spare = d.budget+step, d.spare-step
	return nil
}

// allocate returns an empty slice with a capacity of n bytes. A full arena is replaced instead of
// grown, because earlier keys would keep every copy of it alive.
func (d *decoder) allocate(n int) []byte {
	if cap(d.arena)-len(d.arena) < n {
		d.arena = make([]byte, 0, max(n, min(2*cap(d.arena), keepBytes)))
	}
	start := len(d.arena)
	d.arena = d.arena[:start+n]
	return d.arena[start : start : start+n]
}

// begin starts a series at the ends of the columns.
func (d *decoder) begin() model.BatchSeries {
	b := &d.batch
	d.noted = false
	return model.BatchSeries{
		From: len(b.T), To: len(b.T), HFrom: len(b.Hist), HTo: len(b.Hist), EFrom: len(b.Exemplars), ETo: len(b.Exemplars),
	}
}

// end closes a series with what the columns gained since begin. A series without
// anything in it leaves no entry; end reports whether there is one.
func (d *decoder) end(s *model.BatchSeries) bool {
	b := &d.batch
	s.To, s.HTo, s.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
	if s.To == s.From && s.HTo == s.HFrom && s.ETo == s.EFrom {
		return false
	}
	b.Series = append(b.Series, *s)
	return true
}

// refuse drops a series that was begun and counts it.
func (d *decoder) refuse(s *model.BatchSeries, err error) {
	b := &d.batch
	b.T, b.V, b.Hist, b.Exemplars = b.T[:s.From], b.V[:s.From], b.Hist[:s.HFrom], b.Exemplars[:s.EFrom]
	b.ST = b.ST[:min(len(b.ST), s.From)]
	d.note(s.Key, err)
}

// note counts the series that was begun last, with this key, as one of which something was refused.
func (d *decoder) note(key []byte, err error) {
	if d.noted {
		return
	}
	d.noted = true
	if d.bad++; d.firstBad == nil {
		d.firstBad, d.firstKey = err, keyText(key)
	}
}

// add appends a sample. ST stays empty until a sample has a start timestamp.
func (d *decoder) add(t int64, bits uint64, st int64) {
	b := &d.batch
	if len(b.T) == cap(b.T) { // append grows large slices by a quarter, which makes far more garbage.
		b.T, b.V = slices.Grow(b.T, len(b.T)), slices.Grow(b.V, len(b.V))
	}
	b.T = append(b.T, t)
	b.V = append(b.V, math.Float64frombits(bits))
	if st == 0 && len(b.ST) == 0 {
		return
	}
	for len(b.ST) < len(b.T)-1 {
		b.ST = append(b.ST, 0)
	}
	b.ST = append(b.ST, st)
}

// sample reads a Sample message. Senders write the value, then the time.
func (d *decoder) sample(b []byte, v2 bool) error {
	if err := d.spend(costSample); err != nil {
		return err
	}
	if len(b) > 10 && b[0] == 0x09 && b[9] == 0x10 {
		if t, end := uvarint(b, 10); end == len(b) {
			d.add(int64(t), binary.LittleEndian.Uint64(b[1:]), 0)
			return nil
		}
	}
	var bits, t, st, recorded uint64
	f := fields{b: b}
	for f.next() {
		switch {
		case f.num == 1 && f.is(typeFixed64):
			bits = f.v
		case f.num == 2 && f.is(typeVarint):
			t = f.v
		case f.num == 3 && v2 && f.is(typeVarint):
			st = f.v
		case f.num == temporality.RemoteWriteField && f.is(typeVarint):
			recorded = f.v
		}
	}
	if f.bad {
		return fmt.Errorf("%w: sample", ErrMalformed)
	}
	d.add(int64(t), bits, storedStart(int64(t), int64(st), int64(recorded)))
	return nil
}

// storedStart returns the start timestamp to store for a sample of remote write. recorded is the value of
// temporality.RemoteWriteField, which is ignored unless it has a temporality.
func storedStart(t, start, recorded int64) int64 {
	if kind := temporality.Of(recorded); kind != temporality.Unrecorded {
		return temporality.Record(kind, t, temporality.Start(recorded))
	}
	return start
}

// recordTemporality sets the temporality of the samples of a series that have a start timestamp without one.
// kind must not be temporality.Delta.
func (d *decoder) recordTemporality(s *model.BatchSeries, kind temporality.Kind) {
	b := &d.batch
	for i := s.From; i < min(s.To, len(b.ST)); i++ {
		b.ST[i] = temporality.Record(kind, b.T[i], b.ST[i])
	}
	for i := s.HFrom; i < s.HTo; i++ {
		b.Hist[i].ST = temporality.Record(kind, b.Hist[i].T, b.Hist[i].ST)
	}
}

// hasName reports whether a key names its metric.
func hasName(key []byte) bool {
	if len(key) < 2 {
		return false
	}
	at := 2
	if key[1] >= 0x80 {
		at = 3
	}
	if end := at + len(nameLabel); len(key) > end && string(key[at:end]) == nameLabel {
		return key[end] != 0
	}
	for f := (fields{b: key}); f.next() && f.typ == typeBytes; {
		var name, value []byte
		for l := (fields{b: f.data}); l.next(); {
			switch l.num {
			case 1:
				name = l.data
			case 2:
				value = l.data
			}
		}
		if string(name) == metricName {
			return len(value) > 0
		}
	}
	return false
}

// checkSize rejects a key that is too long to be stored, before the storage sorts its labels.
func checkSize(key []byte) error {
	if len(key) > model.MaxLabels {
		return fmt.Errorf("%w: the label set is %d bytes, more than the maximum of %d", model.ErrBadLabels, len(key), model.MaxLabels)
	}
	return nil
}

// errNoName is the fault of a series without a metric name.
func errNoName() error { return fmt.Errorf("%w: the metric name is missing", model.ErrBadLabels) }

// maxKeyText bounds a key in a message, bytes.
const maxKeyText = 512

// keyText is a key as people write it, as far as it can be read.
func keyText(key []byte) string {
	var sb strings.Builder
	sb.WriteByte('{')
	for rest := key; len(rest) > 0 && sb.Len() < maxKeyText; {
		name, value, next, ok := model.NextKeyLabel(rest)
		if !ok {
			sb.WriteString("...")
			break
		}
		if len(rest) != len(key) {
			sb.WriteString(", ")
		}
		fmt.Fprintf(&sb, "%s=%q", shorten(name), shorten(value))
		rest = next
	}
	sb.WriteByte('}')
	return sb.String()
}

func shorten(b []byte) []byte { return b[:min(len(b), maxKeyText/4)] }
