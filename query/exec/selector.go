package exec

import (
	"context"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/shard/model"
)

// batchPoints is about how many points a batch of series has. It bounds the memory of a query
// over many series that become few.
const batchPoints = 1 << 16

// batchHistograms replaces batchPoints for native histograms, and until their presence is known.
const batchHistograms = 1 << 14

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

func (w when) last() int64 { return w.at(max(0, w.n-1)) }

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
	// function is the one that reads the samples, and recorder notes those that are estimates.
	function string
	recorder *downsampled.Recorder
	// prepare, if set, is called before the first series.
	prepare func(ctx context.Context) error

	histograms *histogramFunction // nil: the kernel computes floats from native histograms
	fields     model.HistogramFields
	held       atomic.Int64 // size of the histograms in the current batch
	floats     bool         // the previous batch had no histograms

	at      int // the next series of the piece at hand
	workers []*reading
	vals    []float64
	out     []series
}

// reading is the scratch of one worker.
type reading struct {
	cols   model.Columns
	win    windows
	kernel kernel
	// samples and read are counted by step if the tally tells of each, in one number if not.
	samples, read []int64
	// lastSamples and lastRead are those of the series before, if it is counted.
	lastSamples, lastRead int64
	counted               bool
	sources               sources
	windows               model.Windows
	drainAt               int // length of cols at which the next batch of steps is computed

	hists, extra model.HistogramColumns // of the series, and of resolveFirstHint
	scratch      histogramScratch
}

// newSelector returns the node of a selector over the samples that lie less than width before
// each step. newKernel is called for each worker.
func (ev *evaluation) newSelector(vs *parser.VectorSelector, g grid, width int64, newKernel func() kernel) (*selector, error) {
	if vs.Anchored || vs.Smoothed {
		return nil, unsupported("an anchored or smoothed selector")
	}
	w := lookedAt(g, vs.Timestamp, vs.OriginalOffset)
	sel := &selection{of: vs, req: ev.request(vs, ev.inside, width), tally: ev.tally}
	s := &selector{ev: ev, sel: sel, when: w, width: width, kernel: newKernel, need: model.NeedAll, metric: oneMetric(vs.LabelMatchers)}
	ev.selectors = append(ev.selectors, s.sel)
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
	return &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: vs.LabelMatchers, MaxSeries: ev.q.MaxSeries}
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

func (s *selector) alike() bool { return s.metric == "" }

// next implements node. A batch is read and computed by all workers.
func (s *selector) next(ctx context.Context) ([]series, error) {
	if s.prepare != nil {
		if err := s.prepare(ctx); err != nil {
			return nil, err
		}
		s.prepare = nil
	}
	steps := s.when.n
	size := min(max(batchPoints/max(steps, 1), 4*s.ev.workers), 4096)
	if s.sel.stream.Pieces == 1 {
		size = min(size, len(s.sel.list))
	}
	for s.at < len(s.sel.list) || s.sel.more() {
		if s.at == len(s.sel.list) {
			if err := s.sel.take(ctx); err != nil {
				return nil, err
			}
			s.at = 0
			continue
		}
		n := size
		if !s.floats {
			n = min(n, max(batchHistograms/max(steps, 1), 4*s.ev.workers))
		}
		batch := s.sel.list[s.at:min(s.at+n, len(s.sel.list))]
		s.at += len(batch)
		if s.vals == nil {
			s.begin(ctx, size)
		}
		out := s.out[:len(batch)]
		for i := range out {
			out[i] = series{src: batch[i], vals: s.vals[i*steps : (i+1)*steps : (i+1)*steps]}
		}
		err := s.ev.compute(ctx, s.workers, s.sharedSteps(), out, s.read, s.count)
		s.floats = s.ev.endBatch(s.workers, &s.held)
		s.tell()
		if err != nil {
			return nil, err
		}
		if out = withValues(out); len(out) > 0 {
			return out, nil
		}
	}
	s.end()
	return nil, nil
}

// begin gets the memory for batches of so many series.
func (s *selector) begin(ctx context.Context, size int) {
	m, counts := s.ev.q.Memory, 1
	if s.sel.tally.StepTrackingEnabled() {
		counts = s.when.n
	}
	s.vals, s.out = m.vals(size*s.when.n), make([]series, size)
	s.workers, s.recorder = make([]*reading, s.ev.workers), downsampled.RecorderOf(ctx)
	for i := range s.workers {
		r := m.reading()
		r.kernel, r.samples, r.read = s.kernel(), make([]int64, counts), make([]int64, counts)
		r.windows = model.Windows{First: s.when.first, Step: s.when.step, Width: s.width, Count: s.when.n, Need: s.need}
		r.cols.Fill, r.cols.Histograms, r.hists.Fields = downsampled.Fill(s.function), &r.hists, s.fields
		if r.cols.Context = ctx; s.long() {
			r.cols.Drain = func() error { return s.drain(ctx, r) }
		}
		s.workers[i] = r
	}
}

// end gives the memory back.
func (s *selector) end() {
	if s.workers == nil {
		return
	}
	s.ev.q.Memory.keep(s.workers, s.vals)
	s.vals, s.workers, s.out = nil, nil, nil
}

// tell adds what the workers have counted to the tally: after each batch, so that the tally of a
// query that is ended is right too.
func (s *selector) tell() {
	for _, r := range s.workers {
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

// read loads the samples of one series and locates the windows. For a long series, it also computes
// all steps before r.win.from.
func (s *selector) read(r *reading, out *series) error {
	c := &r.cols
	c.Reset()
	r.win.src, r.win.from, r.drainAt = out, 0, batchSamples
	r.win.hists, r.win.computed = nil, false
	if err := readWindows(out.src, c, &r.windows); err != nil {
		return err
	}
	if !c.ConvertHistograms() || len(r.hists.T) > 0 && r.win.from > 0 {
		return histogramFallback(s.sel.of, mixedSeries)
	}
	s.recorder.Read(s.function, c.Estimates)
	r.sources.add(sources{c.Summarized, c.RolledUp, c.Bytes})
	if len(r.hists.T) > 0 {
		return s.readHistograms(c.Context, r, out)
	}
	s.locate(r, s.when.n)
	return nil
}

func readWindows(s model.Series, dst *model.Columns, w *model.Windows) error {
	if x, ok := s.(model.WindowedSeries); ok {
		return x.ReadWindows(dst, w)
	}
	return s.Read(dst)
}

// locate finds the windows of the steps from r.win.from to before to.
func (s *selector) locate(r *reading, to int) {
	c, w := &r.cols, &r.win
	if w.t, w.v, w.n = c.T, c.V, c.N; !s.stale && !c.NoStaleMarkers {
		w.dropStale()
		c.T, c.V, c.N = w.t, w.v, w.n
	}
	w.addUp()
	w.locate(when{first: s.when.at(w.from), step: s.when.step, n: to - w.from}, s.width)
}

// long reports whether series are processed in batches, so that memory does not grow with the range.
func (s *selector) long() bool {
	span := s.when.last() - s.when.first
	return span > (24*time.Hour).Milliseconds() && span/4 > s.width
}

// sharedSteps returns the number of steps that workers can divide among them. That requires holding
// the whole series.
func (s *selector) sharedSteps() int {
	if s.long() {
		return 0
	}
	return s.when.n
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
	newest := c.T[len(c.T)-1]
	if to := sort.Search(s.when.n-1, func(i int) bool { return s.when.at(i) > newest }); to > w.from {
		s.locate(r, to)
		if err := r.kernel.run(ctx, w, w.src.vals[w.from:to]); err != nil {
			return err
		}
		s.count(r, w.src)
		n, _ := slices.BinarySearch(c.T, s.when.at(to)-s.width+1)
		c.Drained += w.count(0, int32(n))
		c.T, c.V, c.N = slices.Delete(c.T, 0, n), slices.Delete(c.V, 0, n), slices.Delete(c.N, 0, min(n, len(c.N)))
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
	if w.from > 0 {
		n, _ := slices.BinarySearch(w.t, s.when.at(w.from-1)+1)
		seen = int32(n)
	}
	for i, hi := range r.win.hi {
		n, fresh := int64(0), int64(0)
		switch lo := r.win.lo[i]; {
		case !s.stale:
			n, fresh = w.count(lo, hi), w.count(max(seen, lo), hi)
			seen = hi
		case isAbsent(out.vals[w.from+i]):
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
	r.samples[0] += samples
	r.read[0] += read
	r.counted, r.lastSamples, r.lastRead = whole, samples, read
}

// newest is the kernel of an instant selector: the newest sample of each window, unless that is
// a stale marker.
func newest(w *windows, out []float64) {
	for i := range out {
		if w.lo[i] == w.hi[i] {
			out[i] = absent
		} else {
			out[i] = w.v[w.hi[i]-1] // a stale marker is an absent value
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
