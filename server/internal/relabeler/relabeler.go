package relabeler

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/relabel"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

// Relabeler applies the rules in effect to batches.
type Relabeler struct {
	// ConfirmDrops, if set before the first Relabel, is called for each batch that a drop changes. It may call
	// SetDrops, and fails if the drops may be outdated.
	ConfirmDrops func(context.Context) error

	log   *slog.Logger
	clock clock.Clock
	rules atomic.Pointer[ruleSet] // nil if there are no rules and no drops
	jobs  budget.Pool[job]
	mu    struct {
		sync.Mutex
		configs    []*relabel.Config
		text       string // identifies configs
		drops      Drops
		cacheBytes int64
	}

	dropped, changed   *prometheus.CounterVec
	misses, collisions prometheus.Counter
	collisionLogged    rate.Sometimes
}

// ruleSet is a list of rules with its cache and counters.
type ruleSet struct {
	rules, nameRules Rules
	drops            Drops           // apply after the rules
	losesLabel       map[string]bool // the metrics from which a Drop removes a label; "" stands for all
	cache            *cache
	origins          origins
	counters         []prometheus.Counter // by rule, followed by those of dropped metrics and dropped labels
	labelMaps        int64                // number of labelmap rules
}

// New returns a Relabeler without rules. reg may be nil.
func New(log *slog.Logger, reg prometheus.Registerer) (*Relabeler, error) {
	byRule := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"rule", "action"})
	}
	r := &Relabeler{
		log: log, clock: clock.Real{}, collisionLogged: rate.Sometimes{Interval: time.Minute},
		dropped: byRule("strandline_relabel_dropped_samples_total", "Total number of samples that each rule of write-relabel-configs dropped. Rules are numbered from 1, and drops have the rule label drops."),
		changed: byRule("strandline_relabel_changed_samples_total", "Total number of samples whose labels each rule of write-relabel-configs changed."),
		misses: prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_relabel_cache_misses_total",
			Help: "Total number of times that write-relabel-configs was evaluated because the series was not in the cache."}),
		collisions: prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_relabel_collisions_total",
			Help: "Total number of new series that had the same labels as another recent series after relabeling."}),
	}
	r.jobs.New = func() *job { return &job{} }
	if reg == nil {
		return r, nil
	}
	return r, errors.Join(reg.Register(r.dropped), reg.Register(r.changed), reg.Register(r.misses), reg.Register(r.collisions))
}

// Set replaces the rules, which must be validated and must not be changed afterwards. If the rules or
// the cache size differ from the current ones, the cache and the counters of each rule start empty.
func (r *Relabeler) Set(rules []*relabel.Config, cacheBytes int64) {
	text, _ := json.Marshal(rules) // strings and numbers cannot fail
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.text == string(text) && r.mu.cacheBytes == cacheBytes {
		return
	}
	r.dropped.Reset()
	r.changed.Reset()
	r.mu.configs, r.mu.text, r.mu.cacheBytes = rules, string(text), cacheBytes
	r.compileLocked()
}

// SetDrops replaces the drops, which must not be changed afterwards. If they differ from the current ones,
// the cache starts empty, so that they also apply to known series.
func (r *Relabeler) SetDrops(drops Drops) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !maps.Equal(r.mu.drops, drops) {
		r.mu.drops = drops
		r.compileLocked()
	}
}

func (r *Relabeler) compileLocked() {
	rules := r.mu.configs
	if len(rules)+len(r.mu.drops) == 0 {
		r.rules.Store(nil)
		return
	}
	compiled := Compile(rules)
	s := &ruleSet{rules: compiled, nameRules: nameRules(compiled), drops: r.mu.drops, cache: newCache(r.mu.cacheBytes, r.clock.Now())}
	s.losesLabel = map[string]bool{}
	for d := range s.drops {
		s.losesLabel[d.Metric] = s.losesLabel[d.Metric] || d.Label != ""
	}
	for i, rule := range rules {
		counters := r.changed
		if IsFilter(rule) {
			counters = r.dropped
		} else if rule.Action == relabel.LabelMap {
			s.labelMaps++
		}
		s.counters = append(s.counters, counters.WithLabelValues(strconv.Itoa(i+1), string(rule.Action)))
	}
	if len(s.drops) > 0 {
		s.counters = append(s.counters, r.dropped.WithLabelValues("drops", string(relabel.Drop)), r.changed.WithLabelValues("drops", string(relabel.LabelDrop)))
	}
	r.rules.Store(s)
}

// HasRules reports whether any rules are in effect. Drops do not count.
func (r *Relabeler) HasRules() bool {
	s := r.rules.Load()
	return s != nil && len(s.rules) > 0
}

// Key returns the key of a series after relabeling, or nil if the series is dropped or rejected.
func (r *Relabeler) Key(key []byte) []byte {
	s := r.rules.Load()
	if s == nil {
		return key
	}
	items := []item{{id: s.cache.fingerprint(key)}}
	s.cache.lookup(items, r.clock.Now())
	o := items[0].outcome
	if o == nil { // It is not cached here, so that Relabel still counts it as new.
		o = new(s.seriesOutcome(key))
	}
	if o.dropped || o.err != nil {
		return nil
	} else if o.edit == "" {
		return key
	}
	return o.appendKey(make([]byte, 0, o.size), key)
}

// Cost returns the work that labelmap rules need for the series, in bytes that take as long to store.
// It is quadratic in the number of labels, so that it is negligible for ordinary series and covers the work for
// the largest. It does not depend on the cache, so a request has the same cost when it is retried.
func (r *Relabeler) Cost(series ...model.BatchSeries) (cost int64) {
	s := r.rules.Load()
	if s == nil || s.labelMaps == 0 {
		return 0
	}
	for i := range series {
		if key, n := series[i].Key, int64(0); len(key) > maxFreeKey {
			for _, _, rest, ok := model.NextKeyLabel(key); ok && n < maxMappedLabels; _, _, rest, ok = model.NextKeyLabel(rest) {
				n++
			}
			cost += s.labelMaps * n * n / 2
		}
	}
	return cost
}

// Dropped counts the data that is lost, or may be lost, because of the rules.
type Dropped struct {
	Samples, Histograms, Exemplars int
	// Merged is the number of samples and histograms that are written to the series of another input.
	Merged int
}

// Relabel applies the rules and the drops to b. Before it allocates memory, it calls reserve with the total number of
// bytes that it needs, and returns its error. Unless it fails, the caller must release the Change.
func (r *Relabeler) Relabel(ctx context.Context, b *model.Batch, reserve func(total int64) error) (Change, error) {
	s := r.rules.Load()
	if s == nil {
		return Change{Batch: b}, nil
	}
	j := r.jobs.Get()
	if err := j.resolve(ctx, s, b, reserve, r.clock.Now()); err != nil {
		r.release(j)
		return Change{}, err
	}
	r.misses.Add(float64(len(j.misses)))
	j.build(b, len(s.counters))
	if j.byDrop && r.ConfirmDrops != nil {
		if err := r.ConfirmDrops(ctx); err != nil {
			r.release(j)
			return Change{}, err
		}
		if r.rules.Load() != s {
			return r.Relabel(ctx, b, reserve) // j is not reused, because the next attempt takes over its memory reservation.
		}
	}
	if n, i := j.collisions(); n > 0 {
		r.collisions.Add(float64(n))
		r.collisionLogged.Do(func() { r.logCollision(ctx, b.Series[i].Key, j.items[i].outcome) })
	}
	return Change{Batch: &j.out, Dropped: j.dropped, relabeler: r, job: j, inputSeries: len(b.Series), counters: s.counters}, nil
}

func (r *Relabeler) release(j *job) {
	if j.reset() {
		r.jobs.Put(j)
	}
}

func (r *Relabeler) logCollision(ctx context.Context, key []byte, o *outcome) {
	output := key
	if o.edit != "" {
		output = o.appendKey(nil, key)
	}
	text := func(key []byte) string {
		s := model.KeyLabels(key).String()
		return s[:min(len(s), 512)]
	}
	r.log.WarnContext(ctx, "a dropped label or write-relabel-configs gives different series the same labels, so their samples are mixed; "+
		"drop the series instead, or keep a label that distinguishes them (logged at most once per minute)", "series", text(key), "stored_as", text(output))
}
