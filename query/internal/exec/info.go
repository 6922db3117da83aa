package exec

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/grafana/regexp"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model"
)

// invalidInfo leaves a query that may fail to the Prometheus engine. Whether it fails, and with which
// text, depends on the order in which that engine visits steps and series.
const invalidInfo reason = "info series that conflict or have native histograms"

// infoCall is info(). It holds its input, selects the info series of the targets in it, and splits each
// input series at the steps where the info series of its target change.
type infoCall struct {
	ev    *evaluation
	g     grid
	tally *tally
	part  *Trace // nil unless a trace is requested
	time  infoTime
	names []*labels.Matcher // of the info metrics
	data  []*labels.Matcher // of the labels to add; empty: all
}

// target is the labels that connect a series with its info series.
type target struct{ job, instance string }

func targetOf(ls labels.Labels) target {
	return target{ls.Get(commonmodel.JobLabel), ls.Get(commonmodel.InstanceLabel)}
}

// infoPeriod is a range of steps in which a target has the same info series.
type infoPeriod struct {
	from, to int
	info     []*series // at most one per metric, and at least one
}

func (ev *evaluation) buildInfo(e *parser.Call, g grid, use usage) (node, error) {
	input, err := ev.buildFor(e.Args[0], g, usage{hints: use.hints})
	if err != nil {
		return nil, err
	}
	c := &infoCall{ev: ev, g: g, tally: ev.tally, part: ev.q.Tracer.current(), time: infoTimeOf(e.Args[0])}
	if len(e.Args) > 1 {
		for _, m := range e.Args[1].(*parser.VectorSelector).LabelMatchers {
			if m.Name == commonmodel.MetricNameLabel {
				c.names = append(c.names, m)
			} else {
				c.data = append(c.data, m)
			}
		}
	}
	isPositive := func(m *labels.Matcher) bool { return m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp }
	if len(c.names) == 0 {
		c.names = append(c.names, labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, "target_info"))
	} else if !slices.ContainsFunc(c.names, isPositive) {
		c.names = append(c.names, labels.MustNewMatcher(labels.MatchRegexp, commonmodel.MetricNameLabel, ".+_info"))
	}
	joined := ev.list(traits{alike: true}, func(ctx context.Context) ([]series, error) { return c.evaluate(ctx, input) })
	return ev.distinct(joined, true), nil
}

func (c *infoCall) evaluate(ctx context.Context, input node) (out []series, err error) {
	all, err := c.ev.gather(ctx, input)
	if err != nil {
		return nil, err
	}
	periods, err := c.readInfo(ctx, all)
	if err != nil {
		return nil, err
	}
	for i := range all {
		if err := done(ctx); err != nil {
			return nil, err
		}
		s := &all[i]
		if c.isInfo(s) {
			out = append(out, *s)
			continue
		}
		out, err = c.appendPieces(out, s, periods[targetOf(s.labels())])
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// isInfo reports whether a series of the input is itself an info series, which gets no labels.
func (c *infoCall) isInfo(s *series) bool {
	return matchesAll(c.names, s.labels().Get(commonmodel.MetricNameLabel))
}

func matchesAll(ms []*labels.Matcher, value string) bool {
	return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(value) })
}

// readInfo returns the periods of the targets in the input, in the order of their steps.
func (c *infoCall) readInfo(ctx context.Context, input []series) (map[target][]infoPeriod, error) {
	byTarget := map[target][]*series{}
	for _, identity := range c.targetMatchers(input) {
		list, err := c.selectInfo(ctx, slices.Concat(identity, c.data, c.names))
		if err != nil {
			return nil, err
		}
		for i := range list {
			key := targetOf(list[i].labels())
			byTarget[key] = append(byTarget[key], &list[i])
		}
	}
	periods := make(map[target][]infoPeriod, len(byTarget))
	for key, list := range byTarget {
		var err error
		periods[key], err = periodsOf(list)
		if err := cmp.Or(err, done(ctx), c.ev.charge(groupBytes*len(periods[key]))); err != nil {
			return nil, err
		}
	}
	return periods, nil
}

// targetMatchers returns the matchers of up to three disjoint selections that cover the targets in the
// input: those with a job, with an instance, and with both.
func (c *infoCall) targetMatchers(input []series) (all [][]*labels.Matcher) {
	var jobs, instances [4]map[string]bool // bit 0 of the index is set for a job, and bit 1 for an instance
	for i := range input {
		t := targetOf(input[i].labels())
		k := min(1, len(t.job)) + 2*min(1, len(t.instance))
		if k == 0 || c.isInfo(&input[i]) {
			continue
		}
		if jobs[k] == nil {
			jobs[k] = map[string]bool{}
			instances[k] = map[string]bool{}
		}
		jobs[k][t.job] = true
		instances[k][t.instance] = true
	}
	for k := range jobs {
		if jobs[k] != nil {
			all = append(all, []*labels.Matcher{anyOf(commonmodel.InstanceLabel, instances[k]), anyOf(commonmodel.JobLabel, jobs[k])})
		}
	}
	return all
}

// anyOf returns a matcher for a set of label values.
func anyOf(name string, values map[string]bool) *labels.Matcher {
	sorted := slices.Sorted(maps.Keys(values))
	if len(sorted) == 1 {
		return labels.MustNewMatcher(labels.MatchEqual, name, sorted[0])
	}
	for i, v := range sorted {
		sorted[i] = regexp.QuoteMeta(v)
	}
	return labels.MustNewMatcher(labels.MatchRegexp, name, strings.Join(sorted, "|"))
}

// selectInfo returns info series whose values are the timestamps of their samples.
func (c *infoCall) selectInfo(ctx context.Context, matchers []*labels.Matcher) ([]series, error) {
	ev, at := c.ev, c.time.when(c.g)
	lookback := ev.q.Stmt.LookbackDelta.Milliseconds()
	req := &model.SelectRequest{MinT: at.first - lookback + 1, MaxT: at.last(), Matchers: matchers, MaxSeries: ev.q.MaxSeries}
	if !c.time.fixed {
		req.MaxT = c.g.end - c.time.offset
	}
	streams, err := ev.q.Reader.SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	if err != nil {
		return nil, expandingError(ctx, err)
	}
	defer model.CloseStreams(streams)
	sel := &selection{of: &parser.VectorSelector{LabelMatchers: matchers}, req: req, stream: streams[0], tally: c.tally, part: c.part}
	ev.selectors = append(ev.selectors, sel)
	list, err := ev.gather(ctx, &selector{ev: ev, sel: sel, when: at, width: lookback, stale: true, need: model.NeedLast,
		function: downsampled.Instant, kernel: func() kernel { return newestTime }})
	if err == nil && sel.sources.histograms > 0 {
		return nil, invalidInfo
	}
	return list, err
}

// periodsOf divides the steps of the info series of one target into periods.
func periodsOf(list []*series) (periods []infoPeriod, _ error) {
	from, to := list[0].from, list[0].to()
	byMetric := map[string][]*series{}
	for _, s := range list {
		from, to = min(from, s.from), max(to, s.to())
		metric := s.labels().Get(commonmodel.MetricNameLabel)
		byMetric[metric] = append(byMetric[metric], s)
	}
	var newest [][]*series // by metric and step
	for _, metric := range slices.Sorted(maps.Keys(byMetric)) {
		steps, err := newestPerStep(byMetric[metric], from, to)
		if err != nil {
			return nil, err
		}
		newest = append(newest, steps)
	}
	var info []*series
	for step := from; step < to; step++ {
		info = info[:0]
		for _, steps := range newest {
			if s := steps[step-from]; s != nil {
				info = append(info, s)
			}
		}
		if n := len(periods); n > 0 && periods[n-1].to == step && slices.Equal(periods[n-1].info, info) {
			periods[n-1].to++
		} else if len(info) > 0 {
			periods = append(periods, infoPeriod{step, step + 1, slices.Clone(info)})
		}
	}
	return periods, nil
}

// newestPerStep returns the series with the newest sample, or nil, for each step in [from, to).
func newestPerStep(list []*series, from, to int) ([]*series, error) {
	newest := make([]*series, to-from)
	for _, s := range list {
		for i, t := range s.vals {
			step := s.from + i
			switch rival := newest[step-from]; {
			case isAbsent(t):
			case rival == nil || rival.at(step) < t:
				newest[step-from] = s
			case rival.at(step) == t:
				return nil, invalidInfo
			}
		}
	}
	return newest, nil
}

// appendPieces appends the parts of s in and between the periods of its target. They share its values.
func (c *infoCall) appendPieces(out []series, s *series, periods []infoPeriod) (_ []series, err error) {
	next := s.from
	for _, p := range periods {
		if p.to <= s.from || p.from >= s.to() {
			continue
		}
		for _, piece := range [...]infoPeriod{{from: next, to: p.from}, p} {
			out, err = c.appendPiece(out, *s, piece)
			if err != nil {
				return nil, err
			}
		}
		next = p.to
	}
	return c.appendPiece(out, *s, infoPeriod{from: next, to: s.to()})
}

// appendPiece appends the part of s in a period, which may have no info series.
func (c *infoCall) appendPiece(out []series, s series, p infoPeriod) ([]series, error) {
	s.clip(p.from, p.to)
	s.trim()
	if len(s.vals) == 0 || len(p.info) == 0 && !matchesAll(c.data, "") {
		return out, nil
	}
	s.vals = slices.Clip(s.vals)
	if s.hists != nil { // a consumer may change the histograms of one piece as a whole
		s = s.clone()
	}
	own, b, conflict := s.labels(), labels.NewBuilder(s.labels()), false
	for _, info := range p.info {
		info.labels().Range(func(l labels.Label) {
			if !c.adds(l.Name) || own.Has(l.Name) {
				return
			}
			previous := b.Get(l.Name)
			conflict = conflict || previous != "" && previous != l.Value
			b.Set(l.Name, l.Value)
		})
	}
	if conflict {
		return nil, invalidInfo
	}
	s.relabel(b.Labels())
	return append(out, s), c.ev.charge(s.bytes())
}

// adds reports whether a label of an info series is added to the result.
func (c *infoCall) adds(label string) bool {
	named := func(m *labels.Matcher) bool { return m.Name == label }
	return !schema.IsMetadataLabel(label) && (len(c.data) == 0 || slices.ContainsFunc(c.data, named))
}

// infoTime is the time at which info series are read: at, if fixed is set, or else offset before each step.
type infoTime struct {
	fixed      bool
	at, offset int64 // milliseconds
}

func (t infoTime) when(g grid) when {
	if t.fixed {
		return when{first: t.at, n: g.n}
	}
	return when{first: g.start - t.offset, step: g.step, n: g.n}
}

// within applies the modifiers of a selector or subquery inside the expressions that t describes.
func (t infoTime) within(at *int64, offset int64) infoTime {
	switch {
	case at != nil:
		return infoTime{fixed: true, at: *at - offset}
	case t.fixed:
		return infoTime{fixed: true, at: t.at - offset}
	}
	return infoTime{offset: t.offset + offset}
}

// infoTimeOf returns the time that all selectors of the input read. If they differ, or if some series
// come from no selector, it is the time of the step.
func infoTimeOf(input parser.Expr) infoTime {
	times := appendSourceTimes(nil, input, infoTime{})
	if len(slices.Compact(times)) > 1 {
		return infoTime{}
	}
	return times[0]
}

// appendSourceTimes appends a time for each source of series in a vector or matrix.
func appendSourceTimes(times []infoTime, expr parser.Expr, outer infoTime) []infoTime {
	switch e := expr.(type) {
	case *parser.VectorSelector:
		return append(times, outer.within(e.Timestamp, e.OriginalOffset.Milliseconds()))
	case *parser.SubqueryExpr:
		outer = outer.within(e.Timestamp, e.OriginalOffset.Milliseconds())
	case *parser.Call:
		if functions.Is(e, functions.SelectsSeries) {
			return appendSourceTimes(times, e.Args[0], outer)
		}
	}
	had := len(times)
	for child := range parser.ChildrenIter(expr) {
		if x, ok := child.(parser.Expr); ok && (x.Type() == parser.ValueTypeVector || x.Type() == parser.ValueTypeMatrix) {
			times = appendSourceTimes(times, x, outer)
		}
	}
	if len(times) == had {
		return append(times, infoTime{})
	}
	return times
}
