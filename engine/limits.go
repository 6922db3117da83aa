package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// SeriesLimits limit active series in addition to Options.MaxSeries. A new series that exceeds a
// limit is rejected with model.ErrSeriesLimit. Active series are never rejected.
type SeriesLimits struct {
	PerMetric int // per metric name; 0: no limit
	Selectors []SelectorLimit
}

// SelectorLimit limits the number of active series that match a selector.
type SelectorLimit struct {
	Matchers []*labels.Matcher
	Series   int
}

// Selector returns the matchers in PromQL syntax.
func (l *SelectorLimit) Selector() string { return shard.Matchers(l.Matchers).String() }

// limiter decides which new series a write may bring. It does so before the log, where the series of
// all shards can be counted; apply sees one shard alone.
type limiter struct {
	on atomic.Bool // there are limits
	mu struct {
		sync.Mutex
		SeriesLimits
		pending map[limited]int // series that were let in, of writes under way
		done    chan struct{}   // closed when the next of these writes is
	}
}

// limited is what has a limit: a metric or, if that is "", the selector at a place.
type limited struct {
	metric   string
	selector int
}

// SetSeriesLimits replaces the limits. Active series remain active.
//
// With Options.Replicate, the limits apply to the writes that this node receives and are based on
// its local shards. Concurrent writes to several nodes can therefore exceed a limit by the number
// of new series that they contain.
func (db *DB) SetSeriesLimits(limits SeriesLimits) {
	l := &db.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.SeriesLimits = limits; l.mu.pending == nil {
		l.mu.pending, l.mu.done = map[limited]int{}, make(chan struct{})
	}
	for _, s := range db.shards() {
		s.CountSelectors(limits.matchers())
	}
	l.on.Store(limits.any())
}

// addShard publishes a list with one more shard, after it has made that shard count series for the limits.
func (db *DB) addShard(list []*shard.Shard) {
	db.limiter.mu.Lock()
	defer db.limiter.mu.Unlock()
	list[len(list)-1].CountSelectors(db.limiter.mu.matchers())
	db.setShards(list)
}

func (l *SeriesLimits) matchers() []shard.Matchers {
	selectors := make([]shard.Matchers, len(l.Selectors))
	for i, s := range l.Selectors {
		selectors[i] = s.Matchers
	}
	return selectors
}

func (l *SeriesLimits) any() bool { return l.PerMetric > 0 || len(l.Selectors) > 0 }

// of appends what has a limit that a series counts against.
func (l *SeriesLimits) of(dst []limited, key []byte) []limited {
	if name := model.KeyValue(key, metricName); l.PerMetric > 0 && name != nil {
		dst = append(dst, limited{metric: string(name)})
	}
	for i := range l.Selectors {
		if shard.Matchers(l.Selectors[i].Matchers).Fit(key) {
			dst = append(dst, limited{selector: i})
		}
	}
	return dst
}

// count returns how many pending series count against each limit.
func (l *SeriesLimits) count(a *appender) map[limited]int {
	if !l.any() {
		return nil
	}
	series := map[limited]int{}
	var limits []limited
	for _, items := range a.items {
		for _, it := range items {
			limits = l.of(limits[:0], it.Key)
			for _, x := range limits {
				series[x]++
			}
		}
	}
	return series
}

const metricName = "__name__"

// LimitUse reports how many active series count against a limit.
type LimitUse struct {
	Setting string `json:"setting"`
	Of      string `json:"of"` // metric or selector; "": all series, extrapolated from the fullest shard
	Series  int    `json:"series"`
	Limit   int    `json:"limit"`
}

// Near reports whether at least 80% of the limit is used.
func (u *LimitUse) Near() bool { return 5*int64(u.Series) >= 4*int64(u.Limit) }

// useLocked counts the series of what has a limit. Shards that lie elsewhere are taken to have as many as
// the held ones here.
func (db *DB) useLocked(x limited, held int) LimitUse {
	u := LimitUse{Setting: "max-series-per-metric", Of: x.metric, Limit: db.limiter.mu.PerMetric}
	count := func(s *shard.Shard) int { return s.SeriesWith(metricName, x.metric) }
	if x.metric == "" {
		l := &db.limiter.mu.Selectors[x.selector]
		u = LimitUse{Setting: "series-limits", Of: l.Selector(), Limit: l.Series}
		count = func(s *shard.Shard) int { return s.SeriesOfSelector(x.selector) }
	}
	for _, s := range db.shards() {
		u.Series += count(s)
	}
	u.Series = u.Series * len(db.shards()) / max(1, held)
	return u
}

// Holder is an optional interface of a Committer whose node may lack replicas of some shards.
type Holder interface {
	// Holds returns nil if this node has a replica of the shard that can serve reads. It is safe
	// for concurrent use.
	Holds(shard int) error
}

func (db *DB) holds(shard int) bool {
	return db.caps.holder == nil || db.caps.holder.Holds(shard) == nil
}

func (db *DB) heldShards() (n int) {
	for i := range db.shards() {
		if db.holds(i) {
			n++
		}
	}
	return n
}

// admission is the limiter's verdict on the new series of one write.
type admission struct {
	refused map[int]error   // by place in the batch
	taken   map[limited]int // by the others
	// contested says that something was refused for series of other writes. These may be the same
	// ones, or counted twice, or fail.
	contested bool
}

// admit returns why new series of encoded operations are refused, by place in the batch. The others
// have their room until done is called.
func (db *DB) admit(ctx context.Context, ops []shard.Op) (refused map[int]error, done func(), _ error) {
	l := &db.limiter
	for l.on.Load() {
		l.mu.Lock()
		a, other := db.judgeLocked(ops), l.mu.done
		if !a.contested {
			l.reserveLocked(a.taken, 1)
			l.mu.Unlock()
			return a.refused, func() { l.release(a.taken) }, nil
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

func (l *limiter) reserveLocked(series map[limited]int, sign int) {
	for x, n := range series {
		if l.mu.pending[x] += sign * n; l.mu.pending[x] == 0 {
			delete(l.mu.pending, x)
		}
	}
}

func (l *limiter) release(series map[limited]int) {
	if len(series) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reserveLocked(series, -1)
	close(l.mu.done)
	l.mu.done = make(chan struct{})
}

func (db *DB) judgeLocked(ops []shard.Op) admission {
	a := admission{refused: map[int]error{}, taken: map[limited]int{}}
	uses, admitted, held := map[limited]LimitUse{}, map[uint64]bool{}, db.heldShards()
	full := func(x limited) bool {
		u, counted := uses[x]
		if !counted {
			u = db.useLocked(x, held)
			uses[x] = u
		}
		others := db.limiter.mu.pending[x]
		full := u.Series+(a.taken[x]+others)*len(db.shards())/max(1, held) >= u.Limit
		a.contested = a.contested || full && others > 0
		return full
	}
	var limits []limited
	for k := range ops {
		here := db.holds(k) // if not, all its series look new
		for it := range ops[k].New {
			limits = db.limiter.mu.of(limits[:0], it.Key)
			if len(limits) == 0 || admitted[it.Hash] || db.shards()[k].Knows(it) { // by another write, meanwhile
				continue
			}
			if i := slices.IndexFunc(limits, full); i >= 0 {
				u := uses[limits[i]]
				a.refused[it.Series] = fmt.Errorf("%w: %d of %.200s (drop labels at the sender, or raise %s)", model.ErrSeriesLimit, u.Limit, u.Of, u.Setting)
			} else if admitted[it.Hash] = true; here {
				for _, x := range limits {
					a.taken[x]++
				}
			}
		}
	}
	return a
}

// storeKnown sees to series that the limiter has refused. In a cluster this node may not have heard of
// one yet, or lack its shard. So they go to the log with a limit that no new series passes.
func (db *DB) storeKnown(ctx context.Context, b *model.Batch, refused map[int]error, lim shard.Limits, res *model.AppendResult) error {
	series := slices.Sorted(maps.Keys(refused))
	if db.opts.Replicate == nil {
		for _, i := range series {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: refused[i]})
		}
		return nil
	}
	a, had := db.newAppender(), len(res.Rejected)
	for _, i := range series {
		db.route(a, b, i)
	}
	lim.MaxSeries = knownSeriesOnly
	db.encode(a, b, &lim, res)
	err := db.commitAll(ctx, a, b, &lim, res)
	for i, r := range res.Rejected[had:] {
		if errors.Is(r.Err, model.ErrSeriesLimit) {
			res.Rejected[had+i].Err = refused[r.Series]
		}
	}
	return err
}

// mostLimitedMetrics is of how many metrics LimitUses tells.
const mostLimitedMetrics = 10

// LimitUses returns the usage of the total series limit, of the per-metric limit for the largest
// metrics, and of each selector limit. Options.SeriesBytes is reported as the number of series that
// fit in it.
func (db *DB) LimitUses() (out []LimitUse) {
	held := db.heldShards()
	if db.opts.MaxSeries > 0 {
		series := 0 // each shard has its part of the limit
		for i, s := range db.shards() {
			series = max(series, s.Stats().Series*db.layout().Share(i))
		}
		out = append(out, LimitUse{Setting: "max-series", Series: series, Limit: db.opts.MaxSeries})
	}
	if db.opts.SeriesBytes > 0 {
		out = append(out, db.memoryUse())
	}
	if !db.limiter.on.Load() {
		return out
	}
	largest := db.seriesByValue(metricName, mostLimitedMetrics)
	db.limiter.mu.Lock()
	defer db.limiter.mu.Unlock()
	if db.limiter.mu.PerMetric > 0 {
		for _, c := range largest {
			out = append(out, db.useLocked(limited{metric: c.Name}, held))
		}
	}
	for i := range db.limiter.mu.Selectors {
		u := db.useLocked(limited{selector: i}, held)
		if k := slices.IndexFunc(out, func(x LimitUse) bool { return x.Of == u.Of }); k >= 0 {
			out[k].Limit = min(out[k].Limit, u.Limit)
		} else {
			out = append(out, u)
		}
	}
	return out
}

// limitWarner returns what logs the limits that are near, each once an hour.
func (db *DB) limitWarner() func(context.Context) error {
	warned := map[string]time.Time{}
	return func(context.Context) error {
		now := db.opts.Clock.Now()
		maps.DeleteFunc(warned, func(_ string, at time.Time) bool { return now.Sub(at) >= time.Hour })
		for _, u := range db.LimitUses() {
			if _, logged := warned[u.Setting+u.Of]; u.Near() && u.Series > 0 && !logged {
				warned[u.Setting+u.Of] = now
				problem := "approaching a series limit, above which new series are rejected"
				if u.Series > u.Limit { // for example, because the limit was lowered
					problem = "above a series limit, so new series are rejected, but samples of active series are accepted"
				}
				db.opts.Logger.Warn(problem+"; drop labels at the sender, or raise the limit", "setting", u.Setting, "of", cmp.Or(u.Of, "all"), "series", u.Series, "limit", u.Limit)
			}
		}
		return nil
	}
}
