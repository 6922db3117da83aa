package shard

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// Item is one series of a batch on its way to this shard.
type Item struct {
	Series int    // position in Batch.Series
	Hash   uint64 // of Key
	Key    []byte

	fingerprint uint64 // of Key; only used during a lookup
	no          uint32
}

// Limits bound what a write operation may hold.
type Limits struct {
	MinT, MaxT int64 // milliseconds, inclusive; samples outside are left out and reported
	MaxSeries  int   // active series in this shard; 0: no limit. Travels in the operation
	SeriesErr  error // reported for a new series that Apply rejects; nil: one that names MaxSeries

	rules  *Cutoffs // see SetRules
	latest int64    // of the rules
}

// SetRules raises MinT for each series to its cutoff.
func (l *Limits) SetRules(rules Cutoffs) { l.rules, l.latest = &rules, rules.Latest() }

// of returns the limits of one series. It evaluates the rules only if the series has old samples.
func (l *Limits) of(b *model.Batch, it *Item) *Limits {
	if l.rules == nil {
		return l
	}
	bs := &b.Series[it.Series]
	if !slices.ContainsFunc(b.T[bs.From:bs.To], func(t int64) bool { return t < l.latest }) &&
		!slices.ContainsFunc(b.Hist[bs.HFrom:bs.HTo], func(h model.HistogramSample) bool { return h.T < l.latest }) &&
		!slices.ContainsFunc(b.Exemplars[bs.EFrom:bs.ETo], func(e model.Exemplar) bool { return e.T < l.latest }) {
		return l
	}
	own := *l
	own.MinT = max(l.MinT, l.rules.Of(it.Key))
	return &own
}

// Op builds the write operation of one request for one shard. Reusable.
type Op struct {
	// DeferStarts specifies that another node leads the shard, and calls CompleteStarts. Reset keeps it.
	DeferStarts bool

	w        writeOp
	blob     []byte
	items    []Item
	counts   []Tally
	Rejected []model.Rejection // samples outside the limits
	moved    []Item
	starts   deltaStarts

	summaries summaryEncoder
}

// Tally counts what a write operation brings or loses of one series.
type Tally struct{ Samples, Histograms, Exemplars int }

// Reset empties the operation and keeps its memory.
func (o *Op) Reset() {
	o.w.reset()
	clear(o.items)
	clear(o.moved)
	clear(o.Rejected)
	o.items = o.items[:0]
	o.counts = o.counts[:0]
	o.moved = o.moved[:0]
	o.Rejected = o.Rejected[:0]
	o.starts.reset()
}

// Empty reports whether the operation holds no series.
func (o *Op) Empty() bool { return o.w.n == 0 }

// Bytes returns the operation, valid until the next Reset.
func (o *Op) Bytes(l *Limits) []byte { return o.w.finish(l.MaxSeries) }

// Encode adds items of b. Series known to the head go by number; of the others
// those with a canonical key go with their labels, and the rest are returned for
// the caller to canonicalise. The result is valid until the next Reset.
func (s *Shard) Encode(o *Op, b *model.Batch, items []Item, l *Limits) (unknown []Item) {
	if len(b.Refs) > 0 {
		s.head.numberByRefs(b, items)
	} else {
		s.head.number(items)
	}
	if l.MaxSeries != HistoryLimit && s.History().Series > 0 {
		s.head.unnumberHistorical(items)
	}
	if !o.DeferStarts {
		o.starts.head = s.head
	}
	return o.Add(b, items, l)
}

// Add is Encode for items that no shard has looked at: all go with their labels.
func (o *Op) Add(b *model.Batch, items []Item, l *Limits) (unknown []Item) {
	o.items = slices.Grow(o.items, len(items))
	o.counts = slices.Grow(o.counts, len(items))
	for i := range items {
		it := &items[i]
		if it.no == 0 && model.CheckKey(it.Key) != nil {
			o.moved = append(o.moved, *it)
			continue
		}
		if limits := l.of(b, it); !o.addOneFloat(b, it, limits) {
			o.add(b, it, limits)
		}
	}
	return o.moved
}

// addOneFloat is add for the most common item, a known series with one valid float. It reports false for any other.
func (o *Op) addOneFloat(b *model.Batch, it *Item, l *Limits) bool {
	bs := &b.Series[it.Series]
	if it.no == 0 || bs.To-bs.From != 1 || bs.HFrom != bs.HTo || bs.EFrom != bs.ETo || b.StartAt(bs.From) != 0 || len(it.Key) > model.MaxLabels {
		return false
	}
	t := b.T[bs.From]
	if t < l.MinT || t > l.MaxT {
		return false
	}
	o.items = append(o.items, *it)
	o.counts = append(o.counts, Tally{Samples: 1})
	o.w.oneFloat(it.no, t, b.V[bs.From])
	return true
}

func (o *Op) add(b *model.Batch, it *Item, l *Limits) {
	bs := &b.Series[it.Series]
	if err := o.tooLong(b, it); err != nil {
		o.Rejected = append(o.Rejected, model.Rejection{Series: it.Series, Err: err})
		return
	}
	outside, err := o.summaries.encode(b.Exemplars[bs.EFrom:bs.ETo], l)
	if why := cmp.Or(err, outside); why != nil {
		o.Rejected = append(o.Rejected, model.Rejection{Series: it.Series, Err: why})
	}
	if err != nil {
		return
	}
	floats, out := 0, 0
	var worst int64
	for _, t := range b.T[bs.From:bs.To] {
		if t < l.MinT || t > l.MaxT {
			out, worst = out+1, t
			continue
		}
		floats++
	}
	hist := inside(b.Hist[bs.HFrom:bs.HTo], l, func(h *model.HistogramSample) int64 { return h.T })
	ex := inside(b.Exemplars[bs.EFrom:bs.ETo], l, func(e *model.Exemplar) int64 { return e.T })
	if n := bs.HTo - bs.HFrom - hist; n > 0 {
		out, worst = out+n, firstOutside(b.Hist[bs.HFrom:bs.HTo], l)
	}
	if out > 0 {
		o.Rejected = append(o.Rejected, model.Rejection{Series: it.Series, Err: l.reason(worst)})
	}
	if floats+hist+ex == 0 {
		return
	}
	o.items = append(o.items, *it)
	o.counts = append(o.counts, Tally{floats, hist, ex})
	w := &o.w
	w.series(it.no, it.Key)
	hasST := len(b.ST) > 0 && anyNonZero(b.ST[bs.From:bs.To])
	w.counts(floats, hist > 0, ex > 0, hasST)
	for i := bs.From; i < bs.To; i++ {
		t := b.T[i]
		if t < l.MinT || t > l.MaxT {
			continue
		}
		w.time(t)
		w.float(b.V[i])
		if hasST {
			w.startTime(t, o.starts.complete(it, t, b.ST[i]))
		}
	}
	if hist > 0 {
		o.addHistograms(it, b.Hist[bs.HFrom:bs.HTo], hist, l)
	}
	if ex > 0 {
		o.addExemplars(b.Exemplars[bs.EFrom:bs.ETo], ex, l)
	}
}

// tooLong reports what of a series is longer than it may be as it is stored.
func (o *Op) tooLong(b *model.Batch, it *Item) error {
	if len(it.Key) > model.MaxLabels {
		return fmt.Errorf("%w: the label set is %d bytes, more than the maximum of %d", model.ErrBadLabels, len(it.Key), model.MaxLabels)
	}
	bs := &b.Series[it.Series]
	for i := bs.EFrom; i < bs.ETo; i++ {
		if n := len(b.Exemplars[i].Labels); n > model.MaxLabels {
			return fmt.Errorf("%w: an exemplar's label set is %d bytes, more than the maximum of %d", model.ErrBadLabels, n, model.MaxLabels)
		}
	}
	for i := bs.HFrom; i < bs.HTo; i++ {
		h := &b.Hist[i]
		if parts(h) <= model.MaxHistogram/maxPart {
			continue
		}
		o.blob = AppendHistogram(o.blob[:0], h)
		if n := len(o.blob); n > model.MaxHistogram {
			return fmt.Errorf("%w: the histogram at %s is %d bytes, more than the maximum of %d", model.ErrBadSample, model.Moment(h.T), n, model.MaxHistogram)
		}
	}
	return nil
}

// startTime writes how long before t the series began, plus one if that is not
// negative; 0 stands for unknown.
func (w *writeOp) startTime(t, st int64) {
	d := int64(0)
	if st != 0 {
		if d = t - st; d >= 0 {
			d++
		}
	}
	w.body = binary.AppendVarint(w.body, d)
}

func (o *Op) addHistograms(it *Item, hs []model.HistogramSample, n int, l *Limits) {
	o.w.body = binary.AppendUvarint(o.w.body, uint64(n))
	for i := range hs {
		if h := &hs[i]; h.T >= l.MinT && h.T <= l.MaxT {
			o.blob = AppendHistogram(o.blob[:0], h)
			o.w.blob(h.T, o.starts.complete(it, h.T, h.ST), o.blob)
		}
	}
}

func (o *Op) addExemplars(es []model.Exemplar, n int, l *Limits) {
	o.w.body = binary.AppendUvarint(o.w.body, uint64(n))
	summaries := o.summaries.encoded
	for i := range es {
		if e := &es[i]; e.T < l.MinT || e.T > l.MaxT {
			continue
		} else if tally := &o.counts[len(o.counts)-1]; e.IsSummary() {
			o.w.blob(e.T, summaries[0].before+1, summaries[0].chunk)
			tally.Samples += summaries[0].samples
			tally.Exemplars--
			summaries = summaries[1:]
		} else {
			o.blob = appendExemplar(o.blob[:0], e)
			o.w.blob(e.T, 0, o.blob)
		}
	}
}

func inside[T any](xs []T, l *Limits, at func(*T) int64) int {
	n := 0
	for i := range xs {
		if t := at(&xs[i]); t >= l.MinT && t <= l.MaxT {
			n++
		}
	}
	return n
}

func firstOutside(hs []model.HistogramSample, l *Limits) int64 {
	for i := range hs {
		if t := hs[i].T; t < l.MinT || t > l.MaxT {
			return t
		}
	}
	return 0
}

func anyNonZero(xs []int64) bool {
	for _, x := range xs {
		if x != 0 {
			return true
		}
	}
	return false
}

// reason says why a sample at t, outside the limits, is not stored.
func (l *Limits) reason(t int64) error {
	if t < l.MinT {
		setting := "the retention setting"
		if l.rules != nil {
			setting = "the retention-rules and retention settings"
		}
		return fmt.Errorf("%w: %s is before %s; see %s", model.ErrTooOld, model.Moment(t), model.Moment(l.MinT), setting)
	}
	return fmt.Errorf("%w: %s is after %s; check the sender's clock or raise max-future", model.ErrTooNew, model.Moment(t), model.Moment(l.MaxT))
}

func (l *Limits) seriesErr() error {
	if l.SeriesErr != nil {
		return l.SeriesErr
	}
	return fmt.Errorf("%w: %d in this shard (raise max-series)", model.ErrSeriesLimit, l.MaxSeries)
}

// Outcome adds to res what became of the operation, and returns the items whose
// numbers were gone when it was applied: Add sends them with their labels. A series may be named more than
// once in res.Rejected, with what weighs most first.
func (o *Op) Outcome(r *Result, l *Limits, res *model.AppendResult) (again []Item) {
	refused := r.Refused
	for i, c := range o.counts {
		if len(refused) > 0 && refused[0].Series == i {
			if refused[0].Gone {
				it := o.items[i]
				it.no = 0
				again = append(again, it)
			} else {
				res.Rejected = append(res.Rejected, model.Rejection{Series: o.items[i].Series, Err: l.seriesErr()})
			}
			refused = refused[1:]
			continue
		}
		res.Samples += c.Samples
		res.Histograms += c.Histograms
		res.Exemplars += c.Exemplars
	}
	res.Rejected = append(res.Rejected, o.Rejected...)
	o.reportIrregular(r, res)
	for _, x := range r.TooOld {
		res.Samples -= x.Samples
		res.Histograms -= x.Histograms
		res.Exemplars -= x.Exemplars
		if x.Exemplars == 0 || x.Samples+x.Histograms > 0 { // as in add, exemplars alone are no reason
			res.Rejected = append(res.Rejected, model.Rejection{Series: o.items[x.Series].Series, Err: errDropped})
		}
	}
	return again
}

// New yields the operation's series that the head did not know.
func (o *Op) New(yield func(Item) bool) {
	for _, it := range o.items {
		if it.no == 0 && !yield(it) {
			return
		}
	}
}
