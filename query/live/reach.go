package live

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/increments"
)

// reach describes which steps a sample of the matching series can change.
type reach struct {
	matchers []*labels.Matcher
	// A sample at T can change the steps from T+relative.from to T+relative.to.
	relative span
	// A sample within fixed can change every step, because an @ modifier selects it.
	fixed span
}

// steps returns the times of the steps that a sample at t can change.
func (r *reach) steps(t int64) span {
	switch {
	case r.fixed.from <= t && t <= r.fixed.to:
		return always
	case r.relative.empty():
		return none
	}
	return span{t + r.relative.from, t + r.relative.to}
}

// reachOf returns one reach per distinct selector of an expression whose durations have been
// resolved by promql.PreprocessExpr.
func reachOf(expr parser.Expr, lookback time.Duration) []reach {
	w := readWalker{lookback: lookback.Milliseconds()}
	w.walk(expr, readTimes{})
	byText := map[string]int{}
	var out []reach
	for _, r := range w.reads {
		key := selectorKey(r.matchers)
		i, known := byText[key]
		if !known {
			i, byText[key] = len(out), len(out)
			out = append(out, reach{matchers: r.matchers, relative: none, fixed: none})
		}
		switch {
		case r.unbounded:
			out[i].fixed = always
		case r.at != nil:
			out[i].fixed.add(*r.at-r.maxAge, *r.at-r.minAge)
		default:
			out[i].relative.add(r.minAge, r.maxAge)
		}
	}
	return out
}

// selectorKey is equal for matchers that differ only in order.
func selectorKey(ms []*labels.Matcher) string {
	texts := make([]string, len(ms))
	for i, m := range ms {
		texts[i] = m.String()
	}
	slices.Sort(texts)
	return fmt.Sprint(texts)
}

// readTimes are the times at which a part of an expression is evaluated or reads samples: from
// minAge to maxAge milliseconds before the step, or before at if that is set.
type readTimes struct {
	at             *int64
	minAge, maxAge int64
	inParam        bool // within the parameter of an aggregation
	unbounded      bool // any time
}

// modified applies the @ and offset modifiers of a selector or subquery.
func (t readTimes) modified(at *int64, startOrEnd parser.ItemType, offset time.Duration) readTimes {
	if at != nil || startOrEnd != 0 {
		// Prometheus does not pin @ in an aggregation's parameter: it moves with enclosing subqueries.
		t = readTimes{at: at, inParam: t.inParam, unbounded: t.inParam}
	}
	if startOrEnd != 0 {
		t.at = nil // the start and end of an instant query are the step itself
	}
	t.minAge += offset.Milliseconds()
	t.maxAge += offset.Milliseconds()
	return t
}

// read is one access to the storage.
type read struct {
	matchers []*labels.Matcher
	readTimes
}

// readWalker collects the reads of an expression.
type readWalker struct {
	lookback int64 // milliseconds
	reads    []read
}

func (w *readWalker) walk(node parser.Node, t readTimes) {
	switch n := node.(type) {
	case *parser.VectorSelector:
		w.selector(n, t, w.lookback)
		return
	case *parser.MatrixSelector:
		w.selector(n.VectorSelector.(*parser.VectorSelector), t, n.Range.Milliseconds())
		return
	case *parser.SubqueryExpr:
		t = t.modified(n.Timestamp, n.StartOrEnd, n.OriginalOffset)
		t.maxAge += n.Range.Milliseconds()
	case *parser.AggregateExpr:
		w.walk(n.Expr, t)
		t.inParam = true
		if n.Param != nil {
			w.walk(n.Param, t)
		}
		return
	case *parser.Call:
		if functions.Is(n, functions.SelectsSeries) {
			w.info(n, t)
			return
		}
		if functions.Is(n, functions.Increments) {
			ms := unwrap(n.Args[0]).(*parser.MatrixSelector)
			width := ms.Range.Milliseconds()
			w.selector(ms.VectorSelector.(*parser.VectorSelector), t, width+increments.Reach(width))
			return
		}
	}
	for child := range parser.ChildrenIter(node) {
		w.walk(child, t)
	}
}

// selector adds the read of a selector that looks back by window milliseconds.
func (w *readWalker) selector(vs *parser.VectorSelector, t readTimes, window int64) {
	t = t.modified(vs.Timestamp, vs.StartOrEnd, vs.OriginalOffset)
	t.maxAge += max(window-1, 0)
	if vs.Anchored || vs.Smoothed {
		t.minAge -= w.lookback
		t.maxAge += w.lookback
	}
	w.reads = append(w.reads, read{vs.LabelMatchers, t})
}

// info adds the reads of info(). Prometheus selects the info series at the evaluation time, or at
// the reference time of the first argument's selectors if they all have the same one.
func (w *readWalker) info(call *parser.Call, t readTimes) {
	first := len(w.reads)
	w.walk(call.Args[0], t)
	times := []readTimes{t}
	for _, r := range w.reads[first:] {
		times = append(times, r.readTimes)
	}
	// One read per reference keeps the number of reads small in nested calls.
	var merged []readTimes
	for _, x := range times {
		i := slices.IndexFunc(merged, func(m readTimes) bool { return (m.at == nil) == (x.at == nil) })
		if i < 0 {
			merged = append(merged, x)
			continue
		}
		m, shift := &merged[i], int64(0)
		if x.at != nil {
			shift = *m.at - *x.at
		}
		m.minAge, m.maxAge = min(m.minAge, x.minAge+shift), max(m.maxAge, x.maxAge+shift)
		m.unbounded = m.unbounded || x.unbounded
	}
	for _, m := range merged {
		m.maxAge += w.lookback
		w.reads = append(w.reads, read{infoMatchers(call), m})
	}
}

// infoMatchers returns matchers for all info series that a call of info() can select.
func infoMatchers(call *parser.Call) []*labels.Matcher {
	var names []*labels.Matcher
	if len(call.Args) > 1 {
		names = slices.DeleteFunc(slices.Clone(call.Args[1].(*parser.VectorSelector).LabelMatchers),
			func(m *labels.Matcher) bool { return m.Name != model.MetricNameLabel })
	}
	positive := func(m *labels.Matcher) bool { return m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp }
	switch {
	case len(names) == 0:
		return []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, "target_info")}
	case !slices.ContainsFunc(names, positive):
		return append(names, labels.MustNewMatcher(labels.MatchRegexp, model.MetricNameLabel, ".+_info"))
	}
	return names
}
