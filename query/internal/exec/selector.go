package exec

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxBatchSeries is the maximum number of series in a batch.
const maxBatchSeries = 2048

// batchSamples is the number of samples of one series after which the steps so far are computed.
const batchSamples = 1 << 14

// when says which time a selector looks at, for each step of a grid.
type when struct {
	first, step int64 // milliseconds
	n           int
}

func (w when) at(i int) int64 { return w.first + int64(i)*w.step }

// lookedAt is the time that a selector or subquery with these modifiers looks at.
func lookedAt(g grid, at *int64, offset time.Duration) when {
	if at != nil {
		return when{first: *at - offset.Milliseconds(), n: g.n}
	}
	return when{first: g.start - offset.Milliseconds(), step: g.step, n: g.n}
}

// part returns the steps in [from, to).
func (w when) part(from, to int) when { return when{first: w.at(from), step: w.step, n: to - from} }

func (w when) last() int64 { return w.at(max(0, w.n-1)) }

// before returns the number of steps that look at a time before t.
func (w when) before(t int64) int {
	switch {
	case t <= w.first:
		return 0
	case t > w.last():
		return w.n
	}
	return int((t-w.first-1)/w.step) + 1
}

// selector reads series and computes their values.
type selector struct {
	ev     *evaluation
	sel    *selection
	when   when
	width  int64 // milliseconds of samples that each step looks at
	stale  bool  // the kernel is to see stale markers
	kernel func() kernel
	metric string     // of all series; "": there may be several
	need   model.Need // of the kernel
	// usesStarts is set if the kernel needs start timestamps.
	usesStarts bool
	// function is the one that reads the samples, and recorder notes those that are estimates.
	function string
	recorder *downsampled.Recorder

	histograms *histogramFunction // nil: the kernel computes floats from native histograms
	fields     model.HistogramFields
	held       atomic.Int64 // size of the histograms in the current batch

	shareable bool              // function identifies the kernel
	receivers []*selector       // see contained
	extra     []*labels.Matcher // that the selector which contains this one lacks
	copies    copies            // that it has computed

	checked  int // pieces that checkRetained has seen
	started  bool
	returned bool // any series
	team     *team
	out      []series
}

// reading is the scratch memory of one worker.
type reading struct {
	cols   model.Columns
	win    windows
	kernel kernel
	// needsAllSamples is set if the storage cannot reduce the windows for the kernel.
	needsAllSamples bool
	// arena has the values of the series that the worker has computed for the current batch, and load is
	// their size in points.
	arena []float64
	load  int
	work  int // since the last yield
	// batchWork is the work for the current batch, in samples and steps.
	batchWork  int
	prefetched int // index of the first series of the latest prefetch
	// samples and read have an element per step if the tally counts per step, and otherwise one.
	samples, read []int64
	// lastSamples and lastRead are those of the previous series, if counted is set.
	lastSamples, lastRead int64
	counted               bool
	sources               sources
	windows               model.Windows
	drainAt               int    // length of cols at which the next batch of steps is computed
	signature             []byte // see selection.skips
	metadata              deltas.Lookup

	hists, extra model.HistogramColumns // of the series, and of resolveFirstHint
	scratch      histogramScratch

	memory, results budget.Meter // for the buffers, and for the histograms of the current batch
}

// newSelector returns the node of a selector over the samples that lie less than width before
// each step. newKernel is called for each worker.
func (ev *evaluation) newSelector(vs *parser.VectorSelector, g grid, width int64, newKernel func() kernel) (*selector, error) {
	w := lookedAt(g, vs.Timestamp, vs.OriginalOffset)
	sel := &selection{of: vs, req: ev.request(vs, ev.inside, width), tally: ev.tally}
	s := &selector{ev: ev, sel: sel, when: w, width: width, kernel: newKernel, need: model.NeedAll, metric: oneMetric(vs.LabelMatchers)}
	ev.selectors, ev.readers = append(ev.selectors, s.sel), append(ev.readers, s)
	return s, nil
}

// inside says in which subqueries a selector lies, one in another.
type inside struct {
	offset, width int64  // milliseconds, of all of them together
	at            *int64 // the time at which they are fixed, if one is
}

// with adds a subquery.
func (x inside) with(e *parser.SubqueryExpr) inside {
	if e.Timestamp != nil {
		return inside{e.OriginalOffset.Milliseconds(), e.Range.Milliseconds(), e.Timestamp}
	}
	return inside{x.offset + e.OriginalOffset.Milliseconds(), x.width + e.Range.Milliseconds(), x.at}
}

// request is what to look up for a selector within subqueries, each of whose steps looks at width.
func (ev *evaluation) request(vs *parser.VectorSelector, in inside, width int64) *model.SelectRequest {
	minT, maxT := in.times(ev.q.Stmt, vs, width)
	return &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: slices.Clone(vs.LabelMatchers), MaxSeries: ev.q.MaxSeries, Repeated: true}
}

// times returns what time Prometheus' engine selects for a selector: some more than is looked at,
// so that both count the same series.
func (x inside) times(s *parser.EvalStmt, vs *parser.VectorSelector, width int64) (minT, maxT int64) {
	minT, maxT = s.Start.UnixMilli(), s.End.UnixMilli()
	if x.at != nil {
		minT, maxT = *x.at, *x.at
	}
	if vs.Timestamp != nil {
		minT, maxT = *vs.Timestamp, *vs.Timestamp
	} else {
		minT, maxT = minT-x.offset-x.width, maxT-x.offset
	}
	if vs.Smoothed {
		maxT += s.LookbackDelta.Milliseconds()
	}
	offset := vs.OriginalOffset.Milliseconds()
	return minT - width + 1 - offset, maxT - offset
}

// oneMetric returns the metric whose series matchers let through alone; "" if there may be several.
func oneMetric(ms []*labels.Matcher) string {
	for _, m := range ms {
		if m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchEqual && m.Value != "" {
			return m.Value
		}
	}
	return ""
}

func (s *selector) traits() traits {
	alike := s.metric == "" || s.ev.typed
	return traits{alike: alike, sorted: !alike}
}

// next implements node. All workers read and compute a batch.
func (s *selector) next(ctx context.Context) ([]series, error) {
	if !s.started {
		s.started, s.sel.claimed = true, true
		s.receivers = s.contained()
		if out, err := s.deliver(ctx, s.copies.take(s.ev)); err != nil || len(out) > 0 {
			return out, err
		}
	}
	for {
		if more, err := s.sel.unread(ctx); err != nil {
			return nil, err
		} else if !more {
			break
		}
		if s.team == nil {
			s.begin(ctx)
		}
		if s.checked < s.sel.pieces {
			s.checked = s.sel.pieces
			if err := s.checkRetained(ctx); err != nil {
				return nil, err
			}
		}
		size := s.batchSize()
		if cap(s.out) < size {
			s.out = s.ev.pools.series.get(1 << bits.Len(uint(size-1)))
		}
		s.out = s.out[:size]
		n, err := s.team.compute(ctx, s.out, batchInput{read: s.read, finished: s.count, prefetch: s.prefetch, stride: s.stride(), divisible: !s.long()})
		s.ev.endBatch(s.team, &s.held)
		if s.report(); err != nil {
			return nil, err
		}
		s.sel.list = s.sel.list[n:]
		if out, err := s.deliver(ctx, s.out[:n]); err != nil || len(out) > 0 {
			return out, err
		}
	}
	s.team.close()
	s.ev.pools.series.put(s.out)
	s.team = nil
	s.out = nil
	return nil, s.checkAnnotations()
}

// deliver shares a batch with the contained selectors, and returns its series that have values.
func (s *selector) deliver(ctx context.Context, batch []series) (_ []series, failed error) {
	s.receivers = slices.DeleteFunc(s.receivers, func(x *selector) bool {
		more, err := x.receive(ctx, batch)
		failed = cmp.Or(failed, err)
		return !more
	})
	batch = withValues(batch)
	s.returned = s.returned || len(batch) > 0
	return batch, failed
}

// smallWork is the work, in samples, that takes about as long as waking another thread.
const smallWork = 8192

// seriesCost estimates the work for one series, in samples.
func (s *selector) seriesCost() int64 {
	const interval, perSeries = 30_000, 100 // an assumed scrape interval, and the fixed work
	samples := (s.when.last() - s.when.first + s.width) / interval
	windows := int64(s.when.n) * (1 + s.width/interval/64)
	return perSeries + samples + windows
}

// small reports whether waking another thread would probably take longer than the work that it could do.
func (s *selector) small() bool {
	return !s.sel.more() && s.seriesCost() < smallWork/int64(len(s.sel.list))
}

// maxStride is a number of series whose cache misses the CPU can overlap.
const maxStride = 16

// stride returns the number of series that a worker takes at a time. Cheap series would otherwise spend most of their
// time waiting for memory, and for the counters that the workers share. Short-lived series are much cheaper than the
// estimate, so it applies only to the first batch.
func (s *selector) stride() int {
	cost := s.team.seriesWork()
	if cost == 0 {
		cost = s.seriesCost()
	}
	return int(max(1, min(maxStride, smallWork/cost)))
}

// batchSize returns the maximum number of series in the next batch. The first batch is small if it may show that series
// are cheap.
func (s *selector) batchSize() int {
	size := min(len(s.sel.list), maxBatchSeries)
	trial := tasksPerWorker * maxStride * s.ev.workers
	if s.team.seriesWork() == 0 && s.stride() < maxStride && size > 2*trial {
		return trial
	}
	return size
}

// prefetch prepares the CPU cache for reading the series of the batch in [from, to). It assumes that the worker's next
// series are as far from these as its previous ones.
func (s *selector) prefetch(r *reading, from, to int) {
	list := s.sel.list
	distance := max(to-from, from-r.prefetched)
	r.prefetched = from

	if stored, ok := list[from].(model.Prefetcher); ok {
		later := list[min(from+distance, len(list)):min(to+distance, len(list))]
		stored.Prefetch(list[from:to], later, &r.windows)
	}
}

// begin sets up the workers.
func (s *selector) begin(ctx context.Context) {
	size := s.ev.workers
	if s.small() {
		size = 1
	}
	s.recorder = downsampled.RecorderOf(ctx)
	s.prepareIncrements()
	s.team = s.ev.newTeam(size, s.when.n, s.kernel, s.prepare)
}

// prepare sets up the reading of a worker.
func (s *selector) prepare(r *reading) {
	if r.samples == nil {
		counts := 1
		if s.sel.tally.StepTrackingEnabled() {
			counts = s.when.n
		}
		r.samples = make([]int64, counts)
		r.read = make([]int64, counts)
	}

	s.prepareColumns(r)
	r.metadata = deltas.Lookup{}
	if s.long() {
		r.cols.Drain = func() error { return s.drain(r.cols.Context, r) }
	}
}

// prepareColumns specifies what the storage must return.
func (s *selector) prepareColumns(r *reading) {
	r.windows = model.Windows{First: s.when.first, Step: s.when.step, Width: s.width, Count: s.when.n, Need: s.need}
	r.needsAllSamples = s.need == model.NeedAll
	r.cols.Fill = downsampled.Fill(s.function)
	r.cols.Histograms = &r.hists
	r.hists.Fields = s.fields
}

// report adds the counts of the workers to the tally. It is called after each batch, so that the
// statistics of a canceled query are correct.
func (s *selector) report() {
	for r := range s.team.each {
		for i, n := range r.samples {
			s.sel.tally.IncrementSamplesAtStep(i, n)
			s.sel.tally.IncrementSamplesReadAtStep(i, r.read[i])
			s.sel.read += r.read[i]
		}
		s.sel.sources.add(r.sources)
		r.sources = sources{}
		clear(r.samples)
		clear(r.read)
	}
}

// read loads the samples of series i of the batch and locates the windows. For a long series, it also
// computes all steps before r.win.from.
func (s *selector) read(r *reading, i int) error {
	c, out := &r.cols, &s.out[i]
	*out = series{}
	out.src = s.sel.list[i]
	r.win.src = out
	r.win.from = 0
	r.drainAt = batchSamples
	r.win.hists, r.win.computed = nil, false
	if len(s.sel.filters) > 0 && s.sel.skips(out, &r.signature) {
		if s.sel.assumesUntyped && !s.sel.stream.Untyped && out.typed() {
			return typedSeries
		}
		*out = series{}
		r.sources.skipped++
		return nil
	}
	c.Reset()
	s.requestStarts(r, out)
	if err := s.readInput(r, s.sel.list[i]); err != nil {
		return err
	}
	if !c.ConvertHistograms() || len(r.hists.T) > 0 && out.vals != nil {
		return histogramFallback(s.sel.of, mixedSeries)
	}
	s.recorder.Read(s.function, downsampled.Estimates(c))
	r.sources.add(sources{summarized: c.Summarized, rolledUp: c.RolledUp, bytes: c.Bytes})
	if len(r.hists.T) > 0 {
		r.sources.histograms++
		return s.readHistograms(c.Context, r, out)
	}
	s.useFloats(r)
	r.locate(out, s.when, s.width)
	return nil
}

// requestStarts specifies which start timestamps the next read must return.
func (s *selector) requestStarts(r *reading, out *series) {
	w := &r.win
	w.declared = deltas.Undeclared
	if !s.usesStarts {
		return
	}

	w.metric = s.metric
	if w.metric == "" {
		w.metric = out.metric(r.metadata.Metric())
	}

	w.declared = r.metadata.Declared(s.ev.q.Reader, w.metric)
	r.windows.Starts = model.CounterStarts
	if w.declared.MayHaveDeltas() {
		r.windows.Starts = model.AllStarts
	}
}

// useFloats makes the floats in r.cols the samples of r.win.
func (s *selector) useFloats(r *reading) {
	c, w := &r.cols, &r.win
	if !s.usesStarts || len(c.ST) != len(c.T) {
		c.ST = c.ST[:0]
	}
	w.t = c.T
	w.v = c.V
	w.n = c.N
	w.st = c.ST

	if !s.stale && !c.NoStaleMarkers {
		w.dropStale()
		c.T = w.t
		c.V = w.v
		c.N = w.n
		c.ST = w.st
	}
	w.addUp()
}

// long reports whether series are processed in batches, so that memory does not grow with the range.
func (s *selector) long() bool {
	span := s.when.last() - s.when.first
	return span > (24*time.Hour).Milliseconds() && span/4 > s.width
}

// drain computes the steps whose windows are complete, and drops the samples that only they need.
func (s *selector) drain(ctx context.Context, r *reading) error {
	c, w := &r.cols, &r.win
	if len(c.T) < r.drainAt {
		return nil
	}
	if err := done(ctx); err != nil {
		return err
	}
	s.ev.yield(r, len(c.T))
	out := w.src
	if out.vals == nil { // the end of the span is not known yet
		r.reserve(out, s.when.before(c.T[0]), s.when.n)
	}
	if to := min(s.when.n-1, s.when.before(c.T[len(c.T)-1]+1)); to > w.from {
		s.useFloats(r)
		w.locate(s.when.part(w.from, to), s.width)
		if err := r.kernel.run(ctx, w, out.vals[w.from-out.from:to-out.from]); err != nil {
			return err
		}
		s.count(r, out)
		n, _ := slices.BinarySearch(c.T, s.when.at(to)-s.width+1)
		c.Drained += w.count(0, int32(n))
		c.T = slices.Delete(c.T, 0, n)
		c.V = slices.Delete(c.V, 0, n)
		c.N = slices.Delete(c.N, 0, min(n, len(c.N)))
		c.ST = slices.Delete(c.ST, 0, min(n, len(c.ST)))
		w.from = to
	}
	r.drainAt = max(batchSamples, 2*len(c.T))
	return nil
}

// count adds what Prometheus' statistics count: an instant selector has one sample a step, a range
// all of its window, of which those are read that the window before did not have.
func (s *selector) count(r *reading, out *series) {
	samples, read, seen := int64(0), int64(0), int32(0)
	byStep, w := len(r.samples) > 1, &r.win
	weighed := w.hists != nil && (!s.stale || s.histograms != nil) // timestamp() counts 1 per step
	if weighed {
		w.weighHistograms(s.stale)
	}
	whole := !s.stale && !byStep && len(w.before) == 0 // then windows alone say how many there are
	if whole && r.counted && w.again {
		r.samples[0] += r.lastSamples
		r.read[0] += r.lastRead
		return
	}
	if w.from > out.from {
		n, _ := slices.BinarySearch(w.t, s.when.at(w.from-1)+1)
		seen = int32(n)
	}
	switch {
	case whole:
		for i, hi := range w.hi {
			samples, read, seen = samples+int64(hi-w.lo[i]), read+int64(hi-max(seen, w.lo[i])), hi
		}
	case s.stale && !byStep && !weighed:
		computed := series{vals: out.vals[w.from-out.from:][:len(w.hi)]}
		samples = int64(computed.points())
		read = samples
	default:
		samples, read = s.countSteps(r, out, seen, weighed)
	}
	r.samples[0] += samples
	r.read[0] += read
	r.counted, r.lastSamples, r.lastRead = whole, samples, read
}

// countSteps is the general case of count. seen is the end of the previous window. It returns the counts
// that it has not added to those of a step.
func (s *selector) countSteps(r *reading, out *series, seen int32, weighed bool) (samples, read int64) {
	byStep, w := len(r.samples) > 1, &r.win
	for i, hi := range w.hi {
		n, fresh := int64(0), int64(0)
		switch lo := r.win.lo[i]; {
		case !s.stale:
			n, fresh = w.count(lo, hi), w.count(max(seen, lo), hi)
			seen = hi
		case isAbsent(out.at(w.from + i)):
		case weighed:
			n = w.count(hi-1, hi)
			fresh = n
		default:
			n, fresh = 1, 1
		}
		if byStep {
			r.samples[w.from+i] += n
			r.read[w.from+i] += fresh
		} else {
			samples += n
			read += fresh
		}
	}
	return samples, read
}

// newest is the kernel of an instant selector: the newest sample of each window, unless that is
// a stale marker.
func newest(w *windows, out []float64) {
	lo, hi, values := w.lo[:len(out)], w.hi[:len(out)], w.v
	for i := range out {
		if lo[i] == hi[i] {
			out[i] = absent
		} else {
			out[i] = values[hi[i]-1] // a stale marker is an absent value
		}
	}
}

// newestTime is that of timestamp() of a selector.
func newestTime(w *windows, out []float64) {
	for i := range out {
		if hi := w.hi[i]; w.lo[i] == hi || isAbsent(w.v[hi-1]) {
			out[i] = absent
		} else {
			out[i] = float64(w.t[hi-1]) / 1000
		}
	}
}
