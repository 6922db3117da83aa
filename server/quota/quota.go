package quota

import (
	"cmp"
	"errors"
	"hash/maphash"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/wal/clock"
)

// Limits are what one may use. Zero: as much as there is.
type Limits struct {
	Requests     float64 // a second
	Samples      float64 // stored a second
	Reads        int     // requests for data at a time
	Series       int     // written within the last hour
	QuerySamples int     // read by one query
}

// WithDefaults returns l with the limits of defaults where it has none.
func (l Limits) WithDefaults(defaults Limits) Limits {
	return Limits{
		Requests:     cmp.Or(l.Requests, defaults.Requests),
		Samples:      cmp.Or(l.Samples, defaults.Samples),
		Reads:        cmp.Or(l.Reads, defaults.Reads),
		Series:       cmp.Or(l.Series, defaults.Series),
		QuerySamples: cmp.Or(l.QuerySamples, defaults.QuerySamples),
	}
}

// Names of the limits, as in the settings.
const (
	Requests     = "max-requests"
	Samples      = "max-samples"
	Reads        = "max-reads"
	Series       = "max-series"
	QuerySamples = "max-query-samples"
)

// ahead is for how long one may go beyond the limits of a second, after as long a rest.
const ahead = 10 * time.Second

// Caller is who sends a request.
type Caller struct {
	ID     [32]byte
	Name   string // in metrics
	Limits Limits
	tenant string // if it is one
}

// Quotas know what callers have used.
type Quotas struct {
	clock   clock.Clock
	refused *prometheus.CounterVec
	used    *prometheus.Desc
	mu      struct {
		sync.Mutex
		by           map[[32]byte]*account
		tenantLimits map[string]float64 // samples per second
		evicted      time.Time          // see evictLocked
	}
}

// account is one caller's. The lock of its Quotas guards all but the series and the channels.
type account struct {
	Caller
	requests, samples bucket
	lastUsed          time.Time
	stored            int64 // samples, in total
	reads             int   // that run
	queried           peak  // samples of a query
	series            *activeSeries
	history           *activeSeries // the old series of imports, which must not displace the others
	writes, paused    chan struct{} // an element for each in work, and for each refusal that is held back
	q                 *Quotas
}

// New returns Quotas that nothing has been used of. A nil clock is the machine's.
func New(reg prometheus.Registerer, c clock.Clock) (*Quotas, error) {
	q := &Quotas{clock: c,
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strandline_quota_refused_total", Help: "Total number of requests rejected because a user or token exceeded its quota."}, []string{"name", "limit"}),
		used:    prometheus.NewDesc("strandline_quota_used_ratio", "Fraction of its quota that a user or token is using; requests are rejected at 1.", []string{"name", "limit"}, nil),
	}
	if q.clock == nil {
		q.clock = clock.Real{}
	}
	q.mu.by = map[[32]byte]*account{}
	if reg == nil {
		return q, nil
	}
	return q, errors.Join(reg.Register(q.refused), reg.Register(q))
}

// Over returns the limit that a caller has used up; "": none. reads says that data is asked for.
func (q *Quotas) Over(c *Caller, reads bool) string {
	if c.Limits == (Limits{}) {
		return ""
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.accountLocked(c).over(reads)
}

// Begin is Over for a request that is served if nothing is used up: then done must be called, with the
// samples that it has stored.
func (q *Quotas) Begin(c *Caller, reads bool) (done func(samples int), over string) {
	if c.Limits == (Limits{}) {
		return func(int) {}, ""
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.accountLocked(c)
	if over = a.over(reads); over != "" {
		q.refused.WithLabelValues(c.Name, over).Inc()
		return nil, over
	}
	a.requests.take(1)
	if reads {
		a.reads++
	}
	return func(samples int) {
		q.mu.Lock()
		defer q.mu.Unlock()
		a.samples.take(float64(samples))
		a.stored += int64(samples)
		if reads {
			a.reads--
		}
	}, ""
}

// accountLocked returns a caller's account at this moment.
func (q *Quotas) accountLocked(c *Caller) *account {
	a, now := q.mu.by[c.ID], q.clock.Now()
	if a == nil {
		q.evictLocked(now)
		a = &account{q: q, series: &activeSeries{seed: maphash.MakeSeed()}, history: &activeSeries{seed: maphash.MakeSeed()},
			writes: make(chan struct{}, maxWrites), paused: make(chan struct{}, maxPaused)}
		q.mu.by[c.ID] = a
	}
	a.Caller, a.lastUsed = *c, now
	a.refill(now)
	return a
}

// evictLocked removes the idle accounts whose limits are all unused, at most once per minute. Each subject of
// a JWT or certificate has an account, so the configuration does not bound their number.
func (q *Quotas) evictLocked(now time.Time) {
	if now.Sub(q.mu.evicted) < time.Minute {
		return
	}
	q.mu.evicted = now
	maps.DeleteFunc(q.mu.by, func(_ [32]byte, a *account) bool {
		a.refill(now)
		return now.Sub(a.lastUsed) > (activeMinutes+1)*time.Minute && a.reads == 0 && (a.Limits.Samples == 0 || a.samples.left >= most(a.Limits.Samples))
	})
}

func (a *account) refill(now time.Time) {
	a.requests.refill(now, a.Limits.Requests)
	a.samples.refill(now, a.Limits.Samples)
}

func (a *account) over(reads bool) string {
	switch {
	case a.Limits.Requests > 0 && a.requests.left < 1:
		return Requests
	case a.Limits.Samples > 0 && a.samples.left <= 0 && !reads:
		return Samples
	case a.Limits.Reads > 0 && a.reads >= a.Limits.Reads && reads:
		return Reads
	}
	return ""
}

// Queried implements query.Meter.
func (a *account) Queried(samples int64) {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	a.lastUsed = a.q.clock.Now() // A live query outlasts its request.
	a.queried.note(a.lastUsed, samples)
	if samples > int64(a.Limits.QuerySamples) {
		a.q.refused.WithLabelValues(a.Name, QuerySamples).Inc()
	}
}

// peak holds the greatest value of each of the last five minutes.
type peak [5]struct{ minute, value int64 }

func (p *peak) note(now time.Time, value int64) {
	minute := now.Unix() / 60
	if x := &p[minute%int64(len(p))]; x.minute != minute || value > x.value {
		x.minute, x.value = minute, value
	}
}

func (p *peak) most(now time.Time) (value int64) {
	for _, x := range p {
		if now.Unix()/60-x.minute < int64(len(p)) {
			value = max(value, x.value)
		}
	}
	return value
}

// bucket holds what may be used now; less than nothing if more was.
type bucket struct {
	left float64
	rate float64   // what was taken a second, averaged over about a minute
	at   time.Time // zero: never used, and full
}

func (b *bucket) refill(now time.Time, rate float64) {
	full := most(rate)
	if b.at.IsZero() {
		b.left = full
	}
	b.left = min(full, b.left+rate*max(0, now.Sub(b.at)).Seconds())
	b.rate *= math.Exp(-max(0, now.Sub(b.at)).Minutes())
	b.at = now
}

func (b *bucket) take(n float64) {
	b.left -= n
	b.rate += n / time.Minute.Seconds()
}

// used returns how much of a limit a second is used. The bucket alone shows bursts, and stays full for
// one who is steadily just below the limit.
func (b *bucket) used(limit float64) float64 {
	return max((most(limit)-b.left)/most(limit), min(1, math.Floor(100*b.rate/limit)/100)) // whole percent: it comes to 0
}

// most is how much may be used at once of what has a limit a second.
func most(rate float64) float64 { return max(1, rate*ahead.Seconds()) }

// Describe implements prometheus.Collector.
func (q *Quotas) Describe(ch chan<- *prometheus.Desc) { ch <- q.used }

// Collect implements prometheus.Collector. Callers of one name are told as the one that uses most.
func (q *Quotas) Collect(ch chan<- prometheus.Metric) {
	all, now := map[[2]string]float64{}, q.clock.Now()
	for _, a := range q.accounts() {
		tell := func(limit string, set bool, used, of float64) {
			if key := [2]string{a.Name, limit}; set {
				all[key] = max(all[key], used/of)
			}
		}
		l := a.Limits
		tell(Requests, l.Requests > 0, a.requests.used(l.Requests), 1)
		tell(Samples, l.Samples > 0, a.samples.used(l.Samples), 1)
		tell(Reads, l.Reads > 0, float64(a.reads), float64(l.Reads))
		tell(Series, l.Series > 0, float64(a.series.count(now)), float64(l.Series))
		tell(QuerySamples, l.QuerySamples > 0, float64(min(a.queried.most(now), int64(l.QuerySamples))), float64(l.QuerySamples))
	}
	for key, used := range all {
		ch <- prometheus.MustNewConstMetric(q.used, prometheus.GaugeValue, used, key[0], key[1])
	}
}

// accounts returns copies of all, so that nobody waits while another's series are counted.
func (q *Quotas) accounts() (all []account) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, a := range q.mu.by {
		a.refill(q.clock.Now())
		all = append(all, *a)
	}
	return all
}
