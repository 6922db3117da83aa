package waste

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// candidateBytes is the memory of a candidate with its entries in two maps.
	candidateBytes = 160
	// markerBatch is the maximum number of stale markers per write.
	markerBatch = 4096
	// noEnd is the end of a candidate that has no successor yet.
	noEnd = math.MaxInt64
)

// transition finds the series that recent changes of drops have ended. See the package documentation.
type transition struct {
	drops      ingest.Drops // in effect
	changes    []dropChange // newest first
	minT, maxT int64
}

// newTransition ignores the changes that disagree with drops, such as the start of a drop that is now suspended.
func newTransition(drops ingest.Drops, changes []dropChange, now time.Time, lookback time.Duration) *transition {
	t := &transition{drops: drops, minT: now.Add(-lookback).UnixMilli(), maxT: now.Add(lookback).UnixMilli()}
	for _, c := range changes {
		if drops[c.DropTarget] != c.Undone {
			t.changes = append(t.changes, c)
			t.minT = min(t.minT, c.Time.Add(-lookback).UnixMilli())
		}
	}
	return t
}

// metrics returns the sorted names of the metrics that may have ended series.
func (t *transition) metrics(ctx context.Context, r model.Reader) ([]string, error) {
	set := map[string]bool{}
	for _, c := range t.changes {
		if c.Metric != "" {
			set[c.Metric] = true
			continue
		}
		hasLabel := labels.MustNewMatcher(labels.MatchNotEqual, c.Label, "")
		names, err := r.LabelValues(ctx, commonmodel.MetricNameLabel, t.request(hasLabel))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if !c.Exempts(name) {
				set[strings.Clone(name)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(set)), nil
}

// resumedDrops returns the drops of labels that recent series still have. Only such drops can be suspended.
func (t *transition) resumedDrops(ctx context.Context, r model.Reader) (resumed []DropTarget, _ error) {
	for d := range t.drops {
		if d.Label == "" {
			continue
		}
		matchers := []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, d.Label, "")}
		if d.Metric != "" {
			matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, d.Metric))
		}
		names, err := r.LabelValues(ctx, commonmodel.MetricNameLabel, t.request(matchers...))
		if err != nil {
			return resumed, err
		}
		if slices.ContainsFunc(names, func(name string) bool { return d.Metric != "" || !d.Exempts(name) }) {
			resumed = append(resumed, d)
		}
	}
	return resumed, nil
}

func (t *transition) request(matchers ...*labels.Matcher) *model.SelectRequest {
	return &model.SelectRequest{MinT: t.minT, MaxT: t.maxT, Matchers: matchers}
}

// candidate is a series that a change may have ended, and whose last sample is not a stale marker.
type candidate struct {
	first, last int64 // timestamps of the samples in the range, without stale markers
	// dropped means that a drop applies to the series, so it has certainly ended.
	dropped bool
	end     int64 // timestamp of the stale marker, or noEnd
}

// follow considers the samples of a successor for the end of c.
func (c *candidate) follow(successor []point) {
	overlaps := false // the successor has received a sample while c was being written, and has not ended since
	for _, p := range successor {
		switch {
		case p.t <= c.last:
			overlaps = p.t >= c.first && !p.stale
		case overlaps && !c.dropped:
			return // Both are being written, so c may be a series that never had the label.
		case c.dropped || !p.stale:
			// A dropped series ends at a marker too, because the marker of its sender is stored in the successor.
			c.end = min(c.end, max(p.t-1, c.last+1))
			return
		}
	}
}

// search is the state of one search of some metrics.
type search struct {
	*transition
	reader  model.Reader
	metrics []string

	bySeries map[uint64]*candidate   // by hash of the labels
	byOutput map[uint64][]*candidate // by hash of the labels after the drops

	columns model.Columns
	points  []point
}

// markEnded passes the stale markers for the ended series of some metrics to store. It reads the series three times,
// so that it need not hold their labels in memory.
func (t *transition) markEnded(ctx context.Context, r model.Reader, metrics []string, store func(*model.Batch) error) error {
	s := &search{transition: t, reader: r, metrics: metrics, bySeries: map[uint64]*candidate{}, byOutput: map[uint64][]*candidate{}}
	if err := s.findCandidates(ctx); err != nil {
		return err
	}
	if len(s.byOutput) > 0 {
		if err := s.findSuccessors(ctx); err != nil {
			return err
		}
	}
	maps.DeleteFunc(s.bySeries, func(_ uint64, c *candidate) bool { return c.end > t.maxT })
	if len(s.bySeries) == 0 {
		return nil
	}
	return s.writeMarkers(ctx, store)
}

func (s *search) findCandidates(ctx context.Context) error {
	memory := budget.Meter{Read: budget.Of(ctx)}
	return s.each(ctx, func(series model.Series, ls labels.Labels) error {
		output := s.drops.Apply(ls)
		dropped := !labels.Equal(output, ls)
		if !dropped && !s.lacksRestoredLabel(ls) {
			return nil
		}
		points, err := s.read(series)
		n := len(points)
		if err != nil || n == 0 || points[n-1].stale {
			return err
		}
		first := slices.IndexFunc(points, func(p point) bool { return !p.stale })
		c := &candidate{first: points[first].t, last: points[n-1].t, dropped: dropped, end: noEnd}
		s.bySeries[ls.Hash()] = c
		if output.IsEmpty() {
			c.end = max(c.last+1, s.droppedAt(ls.Get(commonmodel.MetricNameLabel)))
		} else {
			hash := output.Hash()
			s.byOutput[hash] = append(s.byOutput[hash], c)
		}
		return memory.Add(candidateBytes)
	})
}

// lacksRestoredLabel reports whether a drop that has been undone may have removed a label from a series.
func (t *transition) lacksRestoredLabel(ls labels.Labels) bool {
	metric := ls.Get(commonmodel.MetricNameLabel)
	return slices.ContainsFunc(t.changes, func(c dropChange) bool {
		return c.Undone && (c.Metric == "" || c.Metric == metric) && !ls.Has(c.Label)
	})
}

// droppedAt returns the time at which a metric was dropped, or the start of the range if that was not recently.
func (t *transition) droppedAt(metric string) int64 {
	for _, c := range t.changes {
		if c.DropTarget == (DropTarget{Metric: metric}) {
			return c.Time.UnixMilli()
		}
	}
	return t.minT
}

func (s *search) findSuccessors(ctx context.Context) error {
	return s.each(ctx, func(series model.Series, ls labels.Labels) error {
		predecessors := s.predecessors(ls)
		if len(predecessors) == 0 {
			return nil
		}
		points, err := s.read(series)
		if err != nil {
			return err
		}
		for _, c := range predecessors {
			c.follow(points)
		}
		return nil
	})
}

// predecessors returns the candidates under whose labels the samples of a series would have been stored earlier.
func (s *search) predecessors(ls labels.Labels) (list []*candidate) {
	for _, c := range s.byOutput[ls.Hash()] {
		if c.dropped { // The other one is the series itself.
			list = append(list, c)
		}
	}
	for _, change := range s.changes { // Each undo leads one step further into the past.
		if !change.Undone {
			continue
		}
		earlier := ingest.Drops{change.DropTarget: true}.Apply(ls)
		if !labels.Equal(earlier, ls) {
			list = append(list, s.byOutput[earlier.Hash()]...)
			ls = earlier
		}
	}
	return list
}

// writeMarkers skips the candidates that have received a sample during the search.
func (s *search) writeMarkers(ctx context.Context, store func(*model.Batch) error) error {
	b := &model.Batch{}
	err := s.each(ctx, func(series model.Series, ls labels.Labels) error {
		c := s.bySeries[ls.Hash()]
		if c == nil {
			return nil
		}
		points, err := s.read(series)
		if err != nil || len(points) == 0 || points[len(points)-1].t != c.last {
			return err
		}
		b.Add(ls, time.UnixMilli(c.end), math.Float64frombits(value.StaleNaN))
		if len(b.Series) < markerBatch {
			return nil
		}
		defer b.Reset()
		return store(b)
	})
	if err != nil || len(b.Series) == 0 {
		return err
	}
	return store(b)
}

// each calls fn for each series of the metrics, with one piece of a large selection in memory at a time.
func (s *search) each(ctx context.Context, fn func(model.Series, labels.Labels) error) error {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	s.columns.Context = ctx
	var reqs []*model.SelectRequest
	for _, name := range s.metrics {
		reqs = append(reqs, s.request(labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, name)))
	}
	return eachSeries(ctx, s.reader, reqs, fn)
}

// eachSeries calls fn for each series that the requests select, without holding all of them in memory.
func eachSeries(ctx context.Context, r model.Reader, reqs []*model.SelectRequest, fn func(model.Series, labels.Labels) error) error {
	streams, err := r.SelectStreams(ctx, reqs, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	for i, stream := range streams {
		err := stream.EachPiece(ctx, reqs[i], func(list []model.Series) error {
			for _, series := range list {
				if err := fn(series, series.Labels()); err != nil {
					return err
				}
			}
			return context.Cause(ctx)
		})
		if err != nil {
			return err
		}
		stream.Close()
	}
	return nil
}

// point is a sample without its value.
type point struct {
	t     int64
	stale bool
}

// read returns the floats and histograms of a series in order of time. They are valid until the next call.
func (s *search) read(series model.Series) ([]point, error) {
	s.columns.Reset()
	if err := series.Read(&s.columns); err != nil {
		return nil, err
	}
	s.points = s.points[:0]
	for i, t := range s.columns.T {
		s.points = append(s.points, point{t, value.IsStaleNaN(s.columns.V[i])})
	}
	for _, h := range s.columns.Hist {
		stale := h.H != nil && value.IsStaleNaN(h.H.Sum) || h.FH != nil && value.IsStaleNaN(h.FH.Sum)
		s.points = append(s.points, point{h.T, stale})
	}
	slices.SortFunc(s.points, func(a, b point) int { return cmp.Compare(a.t, b.t) })
	return s.points, nil
}
