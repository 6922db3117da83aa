package live

import (
	"context"
	"errors"
	"math"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/shard/model"
)

// incremental is the source that keeps the samples a step can need, and is told of
// those that come.
type incremental struct {
	e     *evaluation
	chain *chain
	feed  sampleFeed
	batch model.FeedBatch

	byID     []*window          // by number in the feed, which are given in turn
	byKey    map[string]*window // by label set
	order    []*window          // sorted by labels, as the engine reads them
	sorted   bool
	levels   []map[string]*output // by label set
	pass     uint64
	total    int // samples held, roughly
	living   int // windows that hold any, or whose sender is behind
	cols     model.Columns
	buf      scratch
	hists    model.HistogramColumns // of one window
	newest   histogram.FloatHistogram
	metadata deltas.Lookup // of the current step
	// estimatedTo is the end of the downsampled data that was read, or math.MinInt64.
	estimatedTo int64
	// engineSteps counts the steps in a row that the query engine had to be asked for.
	engineSteps int
	needsEngine bool // the query engine must be asked for a step
	incomplete  bool // the feed has not brought everything: the storage must be read
	hasStarts   bool // a window has held a start timestamp per sample
	paired      bool // a series is one of a pair: the engine reads it otherwise
}

// errTooMuch: an evaluation would hold more than it may, or what only the engine
// understands; it must be stepped.
var errTooMuch = errors.New("live: incremental evaluation exceeds its memory limit")

const (
	seriesCost     = 8 // samples that a series counts for in Options.MaxSamples
	maxEngineSteps = 16
)

func newIncremental(e *evaluation, c *chain) *incremental {
	s := &incremental{e: e, chain: c}
	s.clear()
	return s
}

func (s *incremental) clear() {
	s.byID, s.byKey, s.order = nil, map[string]*window{}, nil
	s.levels = make([]map[string]*output, len(s.chain.aggs)+1)
	for i := range s.levels {
		s.levels[i] = map[string]*output{}
	}
	s.total, s.incomplete = 0, false
}

func (s *incremental) readsStorage() bool { return s.feed == nil || s.incomplete || s.needsEngine }

func (s *incremental) bytes() int64 {
	sampleBytes := windowSampleBytes
	if s.hasStarts {
		sampleBytes += windowSampleBytes / 2
	}
	return int64(s.total*sampleBytes+len(s.byKey)*windowBytes) + feedBytes(&s.batch, len(s.byKey))
}

func (s *incremental) close() {
	if s.feed != nil {
		s.feed.Close()
		s.feed = nil
	}
	s.clear()
}

// refresh implements source. errTooMuch says that another source must take over, errFeedBehind that
// what is known is taken in, and may lack something.
func (s *incremental) refresh(ctx context.Context, since int64) (span, error) {
	changed, err := s.take(ctx, since)
	var limit *model.LimitError
	switch {
	case errors.As(err, &limit):
		err = errTooMuch
	case err == nil && (s.engineSteps > maxEngineSteps || s.paired):
		err = errTooMuch
	case err == nil && s.batch.Lacks:
		err = errFeedBehind
	}
	return changed, err
}

func (s *incremental) take(ctx context.Context, since int64) (span, error) {
	oldest := since - s.chain.window // the first that no step needs
	s.needsEngine = false
	if mostlyEnded(len(s.byKey), s.living) || mostlyEnded(len(s.byID), len(s.byKey)) { // A series that returns gets a new ID.
		s.close()
	}
	changed := none
	if s.feed == nil {
		if err := s.begin(ctx, oldest); err != nil {
			return none, err
		}
		changed = always
	}
	if err := s.feed.Poll(&s.batch); err != nil {
		s.close()
		return none, err
	}
	s.learnSeries()
	expired := s.batch.Expired != 0 && s.batch.Expired > oldest
	s.incomplete = s.incomplete || s.batch.Lost > 0 || s.batch.Reset || expired
	if s.incomplete {
		return always, s.seed(ctx, oldest)
	}
	last := s.e.next - s.e.key.step // the newest step that is out
	for i := range s.batch.Samples {
		x := &s.batch.Samples[i]
		if x.T < s.batch.Cut {
			continue
		}
		if x.T <= last {
			changed.add(x.T, x.T+s.chain.window-1)
		}
		w := s.byID[x.Series]
		if x.T <= oldest {
			w.activeUntil = oldest + feedWarmup.Milliseconds()
			continue
		}
		if x.Hist != nil {
			s.total += w.putHistogram(x.T, x.Hist)
		} else {
			start := int64(0)
			if s.chain.usesStarts {
				start = x.ST
			}
			s.total += w.put(x.T, start, x.V)
			s.hasStarts = s.hasStarts || len(w.starts) > 0
		}
	}
	if s.batch.Cut > oldest {
		oldest = s.batch.Cut - 1
		changed = always
		s.cut(s.batch.Cut)
	}
	s.trim(oldest + 1)
	if s.size() > s.e.hub.opts.MaxSamples {
		return changed, errTooMuch
	}
	return changed, nil
}

func (s *incremental) size() int { return s.total + seriesCost*len(s.byKey) }

func (s *incremental) maxSeries() int { return max(s.e.hub.opts.MaxSamples/seriesCost, 1) }

// begin opens the feed and reads what was applied before.
func (s *incremental) begin(ctx context.Context, oldest int64) error {
	if s.e.light() {
		return errHeavy
	}
	const buffer = 1 << 16
	feed, err := s.e.openFeed(ctx, &model.FeedRequest{
		Matchers: s.chain.matchers, MaxSeries: s.maxSeries(), Buffer: buffer, WakeAt: buffer / 2,
		Wake: func() { s.e.hub.sched.kick(s.e) },
	})
	if err != nil {
		return err
	}
	s.feed = feed
	return s.seed(ctx, oldest)
}

// seed reads from the storage what is newer than oldest. What the feed has given by
// now is in it.
func (s *incremental) seed(ctx context.Context, oldest int64) error {
	if s.e.light() {
		return errHeavy
	}
	ctx, read, err := s.e.hub.opts.Budget.Admit(ctx, s.e.request())
	if err != nil {
		s.close()
		return err
	}
	defer read.Close()
	sel, err := model.Select(ctx, s.e.hub.reader, &model.SelectRequest{MinT: oldest + 1, MaxT: maxTime, Matchers: s.chain.matchers, MaxSeries: s.maxSeries()})
	if err != nil {
		s.close() // begin anew with the next step
		return err
	}
	defer sel.Close()
	for _, w := range s.byKey {
		w.load(&model.Columns{})
	}
	s.total = 0
	s.estimatedTo = math.MinInt64
	s.cols.Context = ctx
	// Loading windows that settle would discard is wasted work.
	maxBytes := max(s.e.spare()+s.e.account.source.Load(), smallSourceBytes)
	for _, x := range sel.Series {
		s.cols.Reset()
		if err := x.Read(&s.cols); err != nil {
			s.close()
			return err
		}
		if estimates := downsampled.Estimates(&s.cols); len(estimates) > 0 {
			s.estimatedTo = max(s.estimatedTo, estimates[len(estimates)-1].Before)
		}
		if !s.chain.usesStarts {
			s.cols.ST = s.cols.ST[:0]
		}
		w := s.window(x.Labels())
		w.load(&s.cols)
		s.hasStarts = s.hasStarts || len(w.starts) > 0
		s.total += len(w.ts) + w.histSize
		if s.size() > s.e.hub.opts.MaxSamples || s.bytes() > maxBytes {
			return errTooMuch
		}
	}
	s.living, s.incomplete = len(s.byKey), false
	return nil
}

// learnSeries notes which series the feed means by its numbers.
func (s *incremental) learnSeries() {
	for _, d := range s.batch.Series {
		if more := int(d.ID) + 1 - len(s.byID); more > 0 {
			s.byID = append(s.byID, make([]*window, more)...)
		}
		s.byID[d.ID] = s.window(d.Labels)
	}
}

// window returns the window of a series, a new one if there is none.
func (s *incremental) window(ls labels.Labels) *window {
	key := string(ls.Bytes(nil))
	w := s.byKey[key]
	if w == nil {
		s.paired = s.paired || s.isPaired(ls)
		w = &window{labels: ls, out: s.output(0, ls)}
		s.byKey[key] = w
		s.order = append(s.order, w)
		s.sorted = false
	}
	return w
}

// isPaired reports whether a series is one of a pair that queries read as one.
func (s *incremental) isPaired(ls labels.Labels) bool {
	label := s.e.hub.opts.ReplicaLabel
	named := func(m *labels.Matcher) bool { return m.Name == label }
	return label != "" && ls.Has(label) && !slices.ContainsFunc(s.chain.matchers, named)
}

func (s *incremental) trim(t int64) {
	s.total, s.living = 0, 0
	for _, w := range s.order {
		if n := w.trim(t); n > 0 || t < w.activeUntil {
			s.total += n
			s.living++
		}
	}
}

// cut drops the samples before t at once.
func (s *incremental) cut(t int64) {
	for _, w := range s.order {
		i, _ := slices.BinarySearch(w.ts, t)
		w.deleteFloats(0, i)
		i, _ = w.findHistogram(t)
		w.deleteHistograms(0, i)
	}
}

// steps implements source.
func (s *incremental) steps(ctx context.Context, from, to int64) ([]*Step, error) {
	if !s.sorted {
		slices.SortFunc(s.order, func(a, b *window) int { return labels.Compare(a.labels, b.labels) })
		s.sorted = true
	}
	var steps []*Step
	for t := from; t <= to; t += s.e.key.step {
		rows, ok := s.step(t)
		if ok {
			s.engineSteps = 0
			s.e.hub.engine.Used(s.e.plan.expr, query.SourceLive)
			if len(rows) > s.e.hub.opts.MaxSeries {
				return steps, tooManySeries(s.e.hub.opts.MaxSeries)
			}
			steps = append(steps, s.e.number([]int64{t}, [][]row{rows})...)
			continue
		}
		if s.e.light() {
			s.needsEngine = true
			return steps, errHeavy
		}
		s.engineSteps++
		asked, err := s.e.instants(ctx, t, t)
		if err != nil {
			return steps, err
		}
		steps = append(steps, asked...)
	}
	return steps, nil
}

// step computes the result at t. It returns false if the query engine must do that: for example, if the
// window has downsampled data, floats and native histograms are mixed, or series differ only in the
// metric name.
func (s *incremental) step(t int64) (_ []row, ok bool) {
	if t-s.chain.window < s.estimatedTo {
		return nil, false
	}
	// FloatHistogram panics on some valid spans. The query engine reports that as an error.
	defer func() { ok = recover() == nil && ok }()
	s.pass++
	s.metadata = deltas.Lookup{}
	var list []*output
	for _, w := range s.order {
		v, h, err := s.sample(w, t)
		if err != nil {
			return nil, false
		}
		if h == nil && exec.Absent(v) {
			continue
		}
		o := w.out
		if o.pass == s.pass {
			return nil, false // two of one label set
		}
		o.pass, o.value = s.pass, v
		o.setHistogram(h)
		list = append(list, o)
	}
	for i := range s.chain.aggs {
		if list, ok = s.fold(list, &s.chain.aggs[i]); !ok {
			return nil, false
		}
	}
	rows := make([]row, len(list))
	for i, o := range list {
		rows[i] = row{labels: o.labels, value: Value{V: o.value}, slot: &o.named}
		if o.hist != nil {
			rows[i].value = Value{H: o.hist.Copy()}
		}
	}
	return rows, true
}

// sample computes the value of a series at t: a histogram, which is valid until the next call, or else
// a float, which may be exec.Absent. An error means that the query engine must compute it.
func (s *incremental) sample(w *window, t int64) (float64, *histogram.FloatHistogram, error) {
	from, fn := t-s.chain.window, s.chain.fn
	hists := w.histogramsBetween(from, t)
	if fn == nil {
		i, j := w.between(from, t)
		if n := len(hists); n > 0 && (i == j || w.ts[j-1] < hists[n-1].t) {
			s.fillHistograms(hists[n-1:]).At(0, &s.newest)
			return 0, &s.newest, nil
		} else if i < j {
			return w.vs[j-1], nil, nil // a stale marker is absent
		}
		return staleMarker(), nil, nil
	}
	ts, starts, vs := w.floats(from, t, &s.buf)
	if s.chain.usesStarts {
		declared := deltas.Undeclared
		if len(starts) > 0 {
			declared = s.metadata.Declared(s.e.hub.reader, w.labels.Get(commonmodel.MetricNameLabel))
		}
		fn.SetStarts(starts, declared)
	}
	switch {
	case len(hists) > 0 && len(ts) > 0:
		return 0, nil, exec.ErrUnsupported
	case len(hists) > 0:
		return fn.OfHistograms(s.fillHistograms(hists), t)
	case len(ts) > 0:
		v, _ := fn.Of(ts, vs, t)
		if fn.Ambiguous() { // The query engine adds the warning.
			return 0, nil, exec.ErrUnsupported
		}
		return v, nil, nil
	}
	return staleMarker(), nil, nil
}

func staleMarker() float64 { return math.Float64frombits(value.StaleNaN) }
