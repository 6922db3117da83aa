package shard

import (
	"context"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Tail returns the samples that were written to a replica after a log index. While its reader keeps up, Next returns
// exactly the new samples, from a buffer of limited size. Otherwise, Restart reports their time ranges, and Read
// returns a superset of them from storage. A Tail never delays writes, and does not pin log entries or blocks.
//
// Deletions are not returned, and downsampled intervals only after IncludeDownsampled. A batch is valid until the
// function that receives it returns.
//
// Methods fail with ErrTailReplaced after the replica has been split, replaced or removed. Restart, Next, Read and
// Overflowed must be called by one goroutine at a time. The other methods are safe for concurrent use.
type Tail struct {
	q         *querier
	epoch     uint64
	lastSplit int
	maxBytes  int
	filling   chan struct{}

	downsampled atomic.Int64 // see TakeDownsampled

	// Apply changes these under the head's write lock, and the reader under its read lock.
	buffer     []byte // see tailRecord
	minT       int64  // no record in buffer is older
	overflowed bool
	summaries  bool // see IncludeDownsampled

	spare []byte // the buffer that Next has decoded
}

// OpenTail returns a Tail that has overflowed. It uses about twice maxBytes of memory, and a third time
// that while NextSorted sorts. It must be closed.
func (s *Shard) OpenTail(maxBytes int) *Tail {
	h := s.head
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &Tail{q: s.querier, epoch: h.mu.epoch, lastSplit: s.Partition().LastSplit(), maxBytes: maxBytes, filling: make(chan struct{}, 1), overflowed: true}
	h.mu.tails = append(h.mu.tails, t)
	return t
}

// Close is idempotent.
func (t *Tail) Close() {
	h := t.q.head
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.tails = slices.DeleteFunc(h.mu.tails, func(x *Tail) bool { return x == t })
}

// LastSplit identifies the series of the replica; see Partition.LastSplit.
func (t *Tail) LastSplit() int { return t.lastSplit }

// Filling receives a value when a quarter of the buffer is used.
func (t *Tail) Filling() <-chan struct{} { return t.filling }

// Overflowed reports whether Next would fail with ErrTailOverflow.
func (t *Tail) Overflowed() bool {
	defer t.q.hold().release()
	return t.overflowed
}

// LoadedIndex returns the log index at which this process loaded the replica, or the shard that it was split from. Written
// knows the earlier entries only from the blocks that still exist.
func (t *Tail) LoadedIndex() uint64 {
	defer t.q.hold().release()
	return t.q.head.mu.written.after
}

// TailCutoffs are the times before which Tail.Read may no longer return samples, in milliseconds. math.MinInt64 means none.
type TailCutoffs struct {
	Retention     int64   `json:"retention"`              // for all series
	Rules         []int64 `json:"rules,omitempty"`        // of each retention rule
	Downsampling  []int64 `json:"downsampling,omitempty"` // of each downsampling rule
	Deduplication int64   `json:"deduplication"`          // before it, only one sender of an HA pair has each sample
}

// Cutoffs returns the cutoffs as of the last applied entry.
func (t *Tail) Cutoffs() TailCutoffs {
	state := t.q.head.state()
	c := TailCutoffs{Retention: state.cut, Rules: state.retention.Current().times(), Deduplication: dedupedTo(state.dedups)}
	for i := range state.dedups {
		if rules := state.dedups[i].rules(); len(rules) > 0 {
			c.Downsampling = rules.times()
		}
	}
	return c
}

func (cs Cutoffs) times() (times []int64) {
	for _, c := range cs {
		times = append(times, c.T)
	}
	return times
}

// IncludeDownsampled makes Read return downsampled intervals, each as a model.Summary. The buffer cannot hold them, so it
// overflows when one is written. It must be called before Restart.
func (t *Tail) IncludeDownsampled() {
	defer t.q.hold().release()
	t.summaries = true
}

// TakeDownsampled returns the number of samples that were written as downsampled data since the last call, and that
// the Tail does not return.
func (t *Tail) TakeDownsampled() int64 { return t.downsampled.Swap(0) }

// Written returns the last applied log index, and time ranges that cover all samples of the entries above after. The
// ranges are in no order and may overlap. They are those of whole blocks for entries that this process has not applied.
func (t *Tail) Written(after uint64) (index uint64, times []model.TimeRange, err error) {
	defer t.q.hold().release()
	return t.writtenLocked(after)
}

// Restart is like Written, but also empties the buffer, which then receives the entries above the returned index.
func (t *Tail) Restart(after uint64) (index uint64, times []model.TimeRange, err error) {
	defer t.q.hold().release()
	t.buffer = t.buffer[:0]
	t.minT = math.MaxInt64
	t.overflowed = false
	return t.writtenLocked(after)
}

func (t *Tail) writtenLocked(after uint64) (index uint64, times []model.TimeRange, err error) {
	h := t.q.head
	if t.epoch != h.mu.epoch {
		return 0, nil, ErrTailReplaced
	}
	times = h.mu.written.times.since(after, allTime, nil)
	times = h.mu.written.results.since(after, allTime, times)
	if after < h.mu.written.after {
		for _, b := range t.q.blocks.live.current().blocks {
			if b.ref.ToIndex > after {
				times = append(times, model.TimeRange{MinT: b.ref.MinT, MaxT: b.ref.MaxT})
			}
		}
	}
	return h.mu.applied, times, nil
}

// Next passes the buffered samples to emit in log order, and returns the log index that they reach. It omits the retries
// that the head has recognized. After any error, the Tail has overflowed.
func (t *Tail) Next(emit func(*model.Batch) error) (index uint64, err error) {
	return t.next(inLogOrder, emit)
}

// NextSorted is like Next, but the samples of each series are in time order. If the buffer spans more than a window, each
// batch is within one window, and the windows are in order; see TailWindowStart.
func (t *Tail) NextSorted(emit func(*model.Batch) error) (index uint64, err error) {
	return t.next(inTimeOrder, emit)
}

func (t *Tail) next(order func(buffer []byte) iter.Seq[[]byte], emit func(*model.Batch) error) (index uint64, err error) {
	index, err = t.swapBuffers()
	if err == nil {
		err = t.emitRecords(order(t.spare), emit)
	}
	if err != nil {
		defer t.q.hold().release()
		t.overflowed = true
		return 0, err
	}
	return index, nil
}

func (t *Tail) emitRecords(parts iter.Seq[[]byte], emit func(*model.Batch) error) (err error) {
	var b model.Batch
	var keys []byte
	for records := range parts {
		for r := newReader(records); len(r.B) > 0; {
			b.Reset()
			if keys, err = t.decode(r, &b, keys[:0]); err != nil {
				return err
			}
			if err := emit(&b); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Tail) swapBuffers() (index uint64, err error) {
	defer t.q.hold().release()
	h := t.q.head
	switch {
	case t.epoch != h.mu.epoch:
		return 0, ErrTailReplaced
	case t.overflowed:
		return 0, ErrTailOverflow
	}
	t.buffer, t.spare = t.spare[:0], t.buffer
	t.minT = math.MaxInt64
	return h.mu.applied, nil
}

// tailBatch is the number of records that are decoded while writes wait.
const tailBatch = 256

// decode adds the next records to an empty batch. It appends the keys of their series to keys.
func (t *Tail) decode(r *reader, b *model.Batch, keys []byte) ([]byte, error) {
	defer t.q.hold().release()
	h := t.q.head
	if t.epoch != h.mu.epoch {
		return keys, ErrTailReplaced
	}
	var previous tailRecord
	for n := 0; n < tailBatch && len(r.B) > 0; n++ {
		x := r.tailRecord()
		if n == 0 || x.no != previous.no || x.kind < previous.kind {
			s := h.mu.byNo.seen(x.no)
			if s == nil { // it has been evicted and flushed
				return keys, ErrTailOverflow
			}
			start := len(keys)
			keys = h.mu.keys.Append(keys, s.key)
			beginSeries(b, keys[start:])
		}
		if err := x.addTo(b); err != nil {
			return keys, err
		}
		previous = x
	}
	return keys, r.err()
}

// Read passes to emit at least the stored samples in a time range that were written above the log index after. It skips
// the blocks that have only older entries, and the other series at times for which only rule results were written (see
// Shard.SetRecorded). Each batch has one series, in time order. Read also removes the range from the buffer, so that
// Next does not repeat it. It is charged to the read in ctx.
func (t *Tail) Read(ctx context.Context, after uint64, within model.TimeRange, emit func(*model.Batch) error) (err error) {
	held := t.q.hold()
	if t.epoch != t.q.head.mu.epoch {
		held.release()
		return ErrTailReplaced
	}
	t.discardLocked(within)
	summarizes := t.summaries && within.MinT < downsampledTo(t.q.head.mu.dedups)
	if summarizes { // A summary requires all samples of its interval.
		after = 0
		within = wholeIntervals(within.MinT, within.MaxT)
	}
	timesOf := t.q.head.mu.written.timesBySeries(after, within)
	sel := held.Fix([]*model.SelectRequest{{MinT: within.MinT, MaxT: within.MaxT}})[0]
	sel.writtenAfter = after
	defer func() {
		if closeErr := sel.Close(); err == nil {
			err = closeErr
		}
	}()
	r := seriesReader{ctx: ctx, memory: budget.Meter{Read: budget.Of(ctx)}, estimates: summarizes, fill: model.FillSpread}
	defer r.memory.ReleaseTo(0)
	var b model.Batch
	return sel.eachSeries(ctx, func(x *selected) error {
		times := timesOf(x.Key())
		if len(times) == 0 {
			return nil
		}
		r.memory.ReleaseTo(0)
		r.plan = x.planner.plan(readKind{})
		if err := x.gather(&r); err != nil {
			return err
		}
		b.Reset()
		addSummaries(&b, x.Key(), r.m.cols.Summarize())
		if err := r.addGathered(&b, x.Key(), times); err != nil || len(b.Series) == 0 {
			return err
		}
		return emit(&b)
	})
}

// addSummaries adds an entry with the summaries of a series, if there are any.
func addSummaries(b *model.Batch, key []byte, summaries []model.Summary) {
	if len(summaries) == 0 {
		return
	}
	beginSeries(b, key)
	for _, s := range summaries {
		b.Exemplars = append(b.Exemplars, s.Exemplar())
	}
	b.Series[len(b.Series)-1].ETo = len(b.Exemplars)
}

// discardLocked removes a time range from the buffer. Writes wait for it, so it avoids the scan for the ranges of a backlog.
func (t *Tail) discardLocked(within model.TimeRange) {
	if t.overflowed || within.MaxT < t.minT {
		return
	}
	kept := t.buffer[:0]
	t.minT = math.MaxInt64
	for r := newReader(t.buffer); len(r.B) > 0; {
		rest := r.B
		if x := r.tailRecord(); x.t < within.MinT || x.t > within.MaxT {
			kept = append(kept, rest[:len(rest)-len(r.B)]...)
			t.minT = min(t.minT, x.t)
		}
	}
	t.buffer = kept
}

// addGathered adds the result of gather within sorted time ranges to a batch. A receiver reads the floats of an entry
// before its histograms, so a float that follows a histogram begins another entry.
func (r *seriesReader) addGathered(b *model.Batch, key []byte, times []model.TimeRange) error {
	c, histograms := &r.m.cols, r.m.hist
	last := tailExemplar + 1
	add := func(x tailRecord) error {
		i := sort.Search(len(times), func(i int) bool { return times[i].MaxT >= x.t })
		if i == len(times) || x.t < times[i].MinT {
			return nil
		}
		if x.kind < last {
			beginSeries(b, key)
		}
		last = x.kind
		return x.addTo(b)
	}
	for i := 0; i < len(c.T) || len(histograms) > 0; {
		var x tailRecord
		if i == len(c.T) || len(histograms) > 0 && histograms[0].t < c.T[i] {
			x = tailRecord{kind: tailHistogram, blob: histograms[0]}
			histograms = histograms[1:]
		} else {
			x = tailRecord{kind: tailFloat, blob: blob{t: c.T[i]}, v: c.V[i]}
			if i < len(c.ST) {
				x.st = c.ST[i]
			}
			i++
		}
		if err := add(x); err != nil {
			return err
		}
	}
	for _, e := range r.ex {
		if err := add(tailRecord{kind: tailExemplar, blob: e}); err != nil {
			return err
		}
	}
	return nil
}

// The kinds of records, in the order in which a receiver reads an entry of a batch.
const (
	tailFloat byte = iota
	tailHistogram
	tailExemplar
)

// tailRecord is one sample, histogram or exemplar. In the buffer of a Tail, it is the kind, the series number as a
// uvarint, both timestamps as varints, and then either the 8 bytes of a float, or a uvarint length and the data.
type tailRecord struct {
	blob
	kind byte
	no   uint32
	v    float64
}

func (r *reader) tailRecord() (x tailRecord) {
	x.kind = r.Byte()
	x.no = uint32(r.Uvarint())
	x.t = r.Varint()
	x.st = r.Varint()
	if x.kind == tailFloat {
		x.v = r.Float()
	} else {
		x.data = r.Bytes()
	}
	return x
}

// copyToTailsLocked adds a record to the buffers that have not overflowed.
func (h *head) copyToTailsLocked(x tailRecord) {
	for _, t := range h.mu.tails {
		if t.overflowed {
			continue
		}
		before := len(t.buffer)
		b := append(t.buffer, x.kind)
		b = binary.AppendUvarint(b, uint64(x.no))
		b = binary.AppendVarint(b, x.t)
		b = binary.AppendVarint(b, x.st)
		if x.kind == tailFloat {
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(x.v))
		} else {
			b = binary.AppendUvarint(b, uint64(len(x.data)))
			b = append(b, x.data...)
		}
		t.buffer = b
		t.minT = min(t.minT, x.t)
		t.overflowed = len(b) > t.maxBytes
		if quarter := t.maxBytes / 4; before <= quarter && len(b) > quarter {
			select {
			case t.filling <- struct{}{}:
			default:
			}
		}
	}
}

// beginSeries adds an entry without samples to a batch.
func beginSeries(b *model.Batch, key []byte) {
	floats, histograms, exemplars := len(b.T), len(b.Hist), len(b.Exemplars)
	b.Series = append(b.Series, model.BatchSeries{Key: key, From: floats, To: floats, HFrom: histograms, HTo: histograms, EFrom: exemplars, ETo: exemplars})
}

// addTo adds the record to the last entry of a batch.
func (x *tailRecord) addTo(b *model.Batch) error {
	s := &b.Series[len(b.Series)-1]
	switch x.kind {
	case tailFloat:
		b.T = append(b.T, x.t)
		b.V = append(b.V, x.v)
		b.ST = append(b.ST, x.st)
		s.To++
	case tailHistogram:
		h, err := DecodeHistogram(x.data, x.t, x.st)
		if err != nil {
			return err
		}
		b.Hist = append(b.Hist, h)
		s.HTo++
	default:
		e, err := decodeExemplar(x.data, x.t)
		if err != nil {
			return err
		}
		b.Exemplars = append(b.Exemplars, e)
		s.ETo++
	}
	return nil
}
