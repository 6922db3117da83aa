package pushgateway

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	timeMetric = "push_time_seconds"
	// remembered is how long the series of a group are found after its last push. It covers weekly jobs.
	remembered = 8 * 24 * time.Hour
	// maxPushes is the number of recent pushes of a group whose series are read. A job that fails usually pushes
	// only some of its metrics.
	maxPushes = 8

	// Beyond these limits, some series are not found.
	maxSelected      = 50_000  // series of one selection
	maxGroupsPerScan = 500     // that one Refresh reads
	maxBytes         = 2 << 20 // of all series in an Index
	seriesBytes      = 128     // of one series, without its labels
)

// Index has the series of the groups whose last push is older than the lookback delta.
type Index struct {
	reader   model.Reader
	lookback int64                               // milliseconds, like all times
	stale    atomic.Pointer[map[string][]series] // by metric name

	// Only Refresh uses these.
	scanned int64             // the end of the last range that was read
	groups  map[string]*group // by the labels of timeMetric
	bytes   int
}

type group struct {
	lastPush int64
	series   map[string]labels.Labels
	bytes    int
}

type series struct {
	labels   labels.Labels
	lastPush int64
}

// New returns an empty Index.
func New(r model.Reader, lookback time.Duration) *Index {
	return &Index{reader: r, lookback: lookback.Milliseconds(), groups: map[string]*group{}}
}

// IsEmpty reports whether Find would find nothing.
func (x *Index) IsEmpty() bool {
	stale := x.stale.Load()
	return stale == nil || len(*stale) == 0
}

// Find returns a series of a metric that matches a selector and a scope, and was last pushed at or before t.
func (x *Index) Find(metric string, selector []*labels.Matcher, within *scope.Scope, t int64) (labels.Labels, bool) {
	if x.IsEmpty() {
		return labels.EmptyLabels(), false
	}
	for _, s := range (*x.stale.Load())[metric] {
		mismatches := func(m *labels.Matcher) bool { return !m.Matches(s.labels.Get(m.Name)) }
		if s.lastPush <= t && !slices.ContainsFunc(selector, mismatches) && within.Matches(s.labels) {
			return s.labels, true
		}
	}
	return labels.EmptyLabels(), false
}

// Refresh adds the groups that have become stale since the last call. After an error, it can be repeated.
func (x *Index) Refresh(ctx context.Context, now time.Time) error {
	oldest := now.Add(-remembered).UnixMilli()
	cutoff := now.UnixMilli() - x.lookback
	for key, g := range x.groups {
		if g.lastPush < oldest {
			x.bytes -= g.bytes
			delete(x.groups, key)
		}
	}
	selectAll := func(string) bool { return true }
	current, err := x.readPushes(ctx, cutoff+1, now.UnixMilli(), maxSelected, selectAll)
	if err != nil {
		return err
	}
	isStale := func(key string) bool { return current[key] == nil }
	ended, err := x.readPushes(ctx, max(oldest, x.scanned+1), cutoff, maxGroupsPerScan, isStale)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(ended)) {
		if err := x.addGroup(ctx, key, ended[key]); err != nil {
			return err
		}
	}
	x.scanned = cutoff
	x.publish(isStale)
	return nil
}

// pushes are those of one group.
type pushes struct {
	labels labels.Labels
	times  []int64 // at most maxPushes; empty if the group is from a scraped Pushgateway
}

// readPushes returns the pushes of at most limit wanted groups in a time range.
func (x *Index) readPushes(ctx context.Context, minT, maxT int64, limit int, wanted func(key string) bool) (map[string]*pushes, error) {
	if minT > maxT {
		return nil, nil
	}
	name := labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, timeMetric)
	sel, err := x.selectSeries(ctx, minT, maxT, []*labels.Matcher{name})
	if err != nil {
		return nil, err
	}
	defer sel.Close()
	found := map[string]*pushes{}
	for _, s := range sel.Series {
		key := s.Labels().String()
		if len(found) == limit || !wanted(key) {
			continue
		}
		var c model.Columns
		if err := s.Read(&c); err != nil {
			return nil, err
		}
		if len(c.T) > 0 {
			found[key] = &pushes{labels: s.Labels().Copy(), times: pushTimes(&c)}
		}
	}
	return found, nil
}

// pushTimes returns the timestamps of the last pushes in the samples of timeMetric, newest first.
func pushTimes(c *model.Columns) (times []int64) {
	for i := len(c.T) - 1; i >= 0 && len(times) < maxPushes; i-- {
		if c.V[i] == float64(c.T[i])/1000 {
			times = append(times, c.T[i])
		}
	}
	return times
}

// selectSeries returns an empty selection instead of one that exceeds maxSelected.
func (x *Index) selectSeries(ctx context.Context, minT, maxT int64, selector []*labels.Matcher) (*model.Selection, error) {
	sel, err := model.Select(ctx, x.reader, &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: selector, MaxSeries: maxSelected})
	if _, isLimit := errors.AsType[*model.LimitError](err); isLimit {
		return &model.Selection{}, nil
	}
	return sel, err
}

// addGroup adds the series of a group's pushes to those that it has pushed before.
func (x *Index) addGroup(ctx context.Context, key string, p *pushes) error {
	g := x.groups[key]
	if len(p.times) == 0 || g == nil && x.bytes >= maxBytes {
		return nil
	}
	if g == nil {
		g = &group{series: map[string]labels.Labels{}, bytes: seriesBytes + len(key)}
		x.bytes += g.bytes
		x.groups[key] = g
	}
	g.lastPush = p.times[0]
	var selector []*labels.Matcher
	p.labels.Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value))
		}
	})
	for _, t := range p.times {
		if err := x.addSeries(ctx, g, selector, t); err != nil {
			return err
		}
	}
	return nil
}

// addSeries adds the series that match a selector and have a sample at t.
func (x *Index) addSeries(ctx context.Context, g *group, selector []*labels.Matcher, t int64) error {
	sel, err := x.selectSeries(ctx, t, t, selector)
	if err != nil {
		return err
	}
	defer sel.Close()
	for _, s := range sel.Series {
		ls := s.Labels()
		key := ls.String()
		if _, known := g.series[key]; known || x.bytes >= maxBytes || describesProcess(ls.Get(commonmodel.MetricNameLabel)) {
			continue
		}
		var c model.Columns
		if err := s.Read(&c); err != nil {
			return err
		}
		if len(c.T)+len(c.Hist) > 0 {
			g.series[key] = ls.Copy()
			g.bytes += seriesBytes + 2*len(key)
			x.bytes += seriesBytes + 2*len(key)
		}
	}
	return nil
}

// describesProcess reports whether a metric is in the default registry of a client library. Queries for running
// processes use the same names, and do not miss one that has exited.
func describesProcess(metric string) bool {
	prefix, _, _ := strings.Cut(metric, "_")
	return prefix == "process" || prefix == "go" || prefix == "python" || prefix == "jvm" || prefix == "nodejs"
}

// publish replaces the series that Find uses. They are sorted, so that a warning keeps its example.
func (x *Index) publish(isStale func(key string) bool) {
	stale := map[string][]series{}
	for key, g := range x.groups {
		if !isStale(key) {
			continue
		}
		for _, ls := range g.series {
			metric := ls.Get(commonmodel.MetricNameLabel)
			stale[metric] = append(stale[metric], series{ls, g.lastPush})
		}
	}
	for _, list := range stale {
		slices.SortFunc(list, func(a, b series) int { return labels.Compare(a.labels, b.labels) })
	}
	x.stale.Store(&stale)
}
