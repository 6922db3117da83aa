package limiter

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// SeriesLimits limit active series in addition to engine.Options.MaxSeries. A new series that exceeds a
// limit is rejected with model.ErrSeriesLimit. Active series are never rejected.
type SeriesLimits struct {
	PerMetric int // per metric name; 0: no limit
	Selectors []SelectorLimit
	PerValue  ValueLimit
}

// ValueLimit limits the number of active series with each value of a label, such as a tenant.
type ValueLimit struct {
	Label   string
	Series  int      // 0: no limit
	Except  []string // values to which it does not apply
	Setting string   // named in errors and in LimitUse
}

func (l *ValueLimit) appliesTo(value string) bool {
	return l.Series > 0 && value != "" && !slices.Contains(l.Except, value)
}

// SelectorLimit limits the number of active series that match a selector.
type SelectorLimit struct {
	Matchers []*labels.Matcher
	Series   int
	Setting  string // named in errors and in LimitUse; default: series-limits
}

// Selector returns the matchers in PromQL syntax.
func (l *SelectorLimit) Selector() string { return shard.Matchers(l.Matchers).String() }

// Shards are the local replicas.
type Shards interface {
	All() []*shard.Shard // the list only grows
	Layout() model.Layout
}

// Limiter decides which new series a write may create. The exported fields must be set before its first use.
type Limiter struct {
	MaxSeries   atomic.Int64 // see engine.DB.MaxSeries; only reported, because Apply enforces it
	SeriesBytes atomic.Int64 // see engine.Options, and LimitBytes
	Shards      Shards
	Holds       func(shard int) bool // whether the replica is complete
	Symbols     *shard.Symbols

	lowered   atomic.Int64 // the memory for series of LimitBytes; 0 until it is called
	samples   atomic.Int64 // its memory for samples
	charged   atomic.Int64 // see Charge
	on        atomic.Bool  // there are SeriesLimits
	recording atomic.Bool  // see RecordUsage
	mu        struct {
		sync.Mutex
		SeriesLimits
		pending map[Scope]int // admitted series of the writes in flight
		done    chan struct{} // closed when the next of these writes ends

		allowance *allowance // nil unless AdmitHistory was called recently
	}
}

// Scope is the set of series that one limit applies to: a metric, a value of SeriesLimits.PerValue or, if both are
// empty, the selector with an index.
type Scope struct {
	Metric   string
	Value    string
	Selector int
}

// Set replaces the limits.
func (l *Limiter) Set(limits SeriesLimits) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.SeriesLimits = limits; l.mu.pending == nil {
		l.mu.pending, l.mu.done = map[Scope]int{}, make(chan struct{})
	}
	for _, s := range l.Shards.All() {
		s.CountSelectors(limits.matchers())
	}
	l.on.Store(limits.any())
}

// AddShard makes a new shard count the series of the selectors, and then calls publish, which must add it to
// Shards.All.
func (l *Limiter) AddShard(s *shard.Shard, publish func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.CountSelectors(l.mu.matchers())
	publish()
}

func (l *SeriesLimits) matchers() []shard.Matchers {
	selectors := make([]shard.Matchers, len(l.Selectors))
	for i, s := range l.Selectors {
		selectors[i] = s.Matchers
	}
	return selectors
}

func (l *SeriesLimits) any() bool {
	return l.PerMetric > 0 || len(l.Selectors) > 0 || l.PerValue.Series > 0
}

// of appends the scopes that contain a series.
func (l *SeriesLimits) of(dst []Scope, key []byte) []Scope {
	if name := model.KeyValue(key, commonmodel.MetricNameLabel); l.PerMetric > 0 && name != nil {
		dst = append(dst, Scope{Metric: string(name)})
	}
	if l.PerValue.Series > 0 {
		if value := string(model.KeyValue(key, l.PerValue.Label)); l.PerValue.appliesTo(value) {
			dst = append(dst, Scope{Value: value})
		}
	}
	for i := range l.Selectors {
		if shard.Matchers(l.Selectors[i].Matchers).Fit(key) {
			dst = append(dst, Scope{Selector: i})
		}
	}
	return dst
}

// Count returns the number of items in each scope.
func Count(l *SeriesLimits, byShard [][]shard.Item) map[Scope]int {
	if !l.any() {
		return nil
	}
	series := map[Scope]int{}
	var limits []Scope
	for _, items := range byShard {
		for _, it := range items {
			limits = l.of(limits[:0], it.Key)
			for _, x := range limits {
				series[x]++
			}
		}
	}
	return series
}

// LimitUse reports how many active series count against a limit.
type LimitUse struct {
	Setting string `json:"setting"`
	Of      string `json:"of"` // metric or selector; "": all series, extrapolated from the fullest shard
	Series  int    `json:"series"`
	Limit   int    `json:"limit"`
}

// Near reports whether at least 80% of the limit is used.
func (u *LimitUse) Near() bool { return 5*int64(u.Series) >= 4*int64(u.Limit) }

// useLocked counts the series of a scope. Remote shards are assumed to have as many as the held ones.
func (l *Limiter) useLocked(x Scope, held int) LimitUse {
	u := LimitUse{Setting: "max-series-per-metric", Of: x.Metric, Limit: l.mu.PerMetric}
	count := func(s *shard.Shard) int { return s.SeriesWith(commonmodel.MetricNameLabel, x.Metric) }
	if x.Value != "" {
		limit := &l.mu.PerValue
		u = LimitUse{Setting: limit.Setting, Of: shard.Matchers{{Type: labels.MatchEqual, Name: limit.Label, Value: x.Value}}.String(), Limit: limit.Series}
		count = func(s *shard.Shard) int { return s.SeriesWith(limit.Label, x.Value) }
	} else if x.Metric == "" {
		limit := &l.mu.Selectors[x.Selector]
		u = LimitUse{Setting: cmp.Or(limit.Setting, "series-limits"), Of: limit.Selector(), Limit: limit.Series}
		count = func(s *shard.Shard) int { return s.SeriesOfSelector(x.Selector) }
	}
	for _, s := range l.Shards.All() {
		u.Series += count(s)
	}
	u.Series = u.Series * len(l.Shards.All()) / max(1, held)
	return u
}

func (l *Limiter) heldShards() (n int) {
	for i := range l.Shards.All() {
		if l.Holds(i) {
			n++
		}
	}
	return n
}

// admission is the decision on the new series of one write.
type admission struct {
	rejected map[int]error // by position in the batch
	reserved map[Scope]int // for the admitted series
	// contested reports that a series was rejected because of the reservations of other writes, which may be
	// for the same series, be counted twice, or fail.
	contested bool
}

// Admit returns the reasons why new series of the operations, one per shard, are rejected, by position in the
// batch. The other series are reserved until done is called.
func (l *Limiter) Admit(ctx context.Context, ops []shard.Op) (rejected map[int]error, done func(), _ error) {
	for l.on.Load() {
		l.mu.Lock()
		a, other := l.decideLocked(ops), l.mu.done
		if !a.contested {
			l.reserveLocked(a.reserved, 1)
			l.mu.Unlock()
			return a.rejected, func() { l.release(a.reserved) }, nil
		}
		l.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, nil, fmt.Errorf("%w: the write timed out waiting for other writes that create series", model.ErrOverloaded)
		}
	}
	return nil, func() {}, nil
}

func (l *Limiter) reserveLocked(series map[Scope]int, sign int) {
	for x, n := range series {
		if l.mu.pending[x] += sign * n; l.mu.pending[x] == 0 {
			delete(l.mu.pending, x)
		}
	}
}

func (l *Limiter) release(series map[Scope]int) {
	if len(series) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reserveLocked(series, -1)
	close(l.mu.done)
	l.mu.done = make(chan struct{})
}

func (l *Limiter) decideLocked(ops []shard.Op) admission {
	a := admission{rejected: map[int]error{}, reserved: map[Scope]int{}}
	uses, admitted, held := map[Scope]LimitUse{}, map[uint64]bool{}, l.heldShards()
	full := func(x Scope) bool {
		u, counted := uses[x]
		if !counted {
			u = l.useLocked(x, held)
			uses[x] = u
		}
		others := l.mu.pending[x]
		full := u.Series+(a.reserved[x]+others)*len(l.Shards.All())/max(1, held) >= u.Limit
		a.contested = a.contested || full && others > 0
		return full
	}
	var limits []Scope
	for k := range ops {
		here := l.Holds(k) // if not, all its series look new
		for it := range ops[k].New {
			limits = l.mu.of(limits[:0], it.Key)
			if len(limits) == 0 || admitted[it.Hash] || l.Shards.All()[k].Knows(it) { // another write may have created it
				continue
			}
			if i := slices.IndexFunc(limits, full); i >= 0 {
				u := uses[limits[i]]
				a.rejected[it.Series] = fmt.Errorf("%w: %d of %.200s (drop labels at the sender, or raise %s)", model.ErrSeriesLimit, u.Limit, u.Of, u.Setting)
			} else if admitted[it.Hash] = true; here {
				for _, x := range limits {
					a.reserved[x]++
				}
			}
		}
	}
	return a
}

// reportedMetrics is the number of metrics that Uses reports.
const reportedMetrics = 10

// Uses implements engine.DB.LimitUses.
func (l *Limiter) Uses() (out []LimitUse) {
	held := l.heldShards()
	if limit := int(l.MaxSeries.Load()); limit > 0 {
		series := 0 // each shard has its part of the limit
		for i, s := range l.Shards.All() {
			series = max(series, s.Stats().Series*l.Shards.Layout().Share(i))
		}
		out = append(out, LimitUse{Setting: "max-series", Series: series, Limit: limit})
	}
	if l.SeriesBytes.Load() > 0 {
		out = append(out, l.memoryUse())
	}
	if !l.on.Load() {
		return out
	}
	largest := LargestByValue(l.Shards.All(), commonmodel.MetricNameLabel, reportedMetrics)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.PerMetric > 0 {
		for _, c := range largest {
			out = append(out, l.useLocked(Scope{Metric: c.Name}, held))
		}
	}
	if limit := &l.mu.PerValue; limit.Series > 0 {
		for _, c := range LargestByValue(l.Shards.All(), limit.Label, reportedMetrics+len(limit.Except)) {
			if limit.appliesTo(c.Name) {
				out = append(out, l.useLocked(Scope{Value: c.Name}, held))
			}
		}
	}
	for i := range l.mu.Selectors {
		u := l.useLocked(Scope{Selector: i}, held)
		if k := slices.IndexFunc(out, func(x LimitUse) bool { return x.Of == u.Of }); k >= 0 {
			out[k].Limit = min(out[k].Limit, u.Limit)
		} else {
			out = append(out, u)
		}
	}
	return out
}

// Warner returns a task that logs each limit that is nearly reached, once per hour.
func (l *Limiter) Warner(c clock.Clock, logger *slog.Logger) func(context.Context) error {
	warned := map[string]time.Time{}
	return func(context.Context) error {
		now := c.Now()
		maps.DeleteFunc(warned, func(_ string, at time.Time) bool { return now.Sub(at) >= time.Hour })
		for _, u := range l.Uses() {
			if _, logged := warned[u.Setting+u.Of]; u.Near() && u.Series > 0 && !logged {
				warned[u.Setting+u.Of] = now
				problem := "approaching a series limit, above which new series are rejected"
				if u.Series > u.Limit { // for example, because the limit was lowered
					problem = "above a series limit, so new series are rejected, but samples of active series are accepted"
				}
				logger.Warn(problem+"; drop labels at the sender, or raise the limit", "setting", u.Setting, "of", cmp.Or(u.Of, "all"), "series", u.Series, "limit", u.Limit)
			}
		}
		return nil
	}
}
