package limiter

import (
	"fmt"
	"hash/maphash"
	"time"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
)

// spareAllowanceSeries is the number of series that an allowance holds in addition to the largest limit. They use about 20 MiB.
const spareAllowanceSeries = 400_000

var errAllowanceFull = fmt.Errorf("%w, and until the next period of series-idle-after, because this node cannot count more old series against their limits",
	model.ErrHistoryFull)

// allowance counts the historical series that clients with limits have sent to this node in one period.
type allowance struct {
	end    time.Time
	seed   maphash.Seed
	series map[uint64]struct{} // hashes of the keys
	counts map[uint64]int      // by the hash of a Scope, whose strings can be long
}

// AdmitHistory applies the SeriesLimits to historical series, which it counts separately from the active ones. It admits
// as many per period as each limit specifies. The result has the reasons for rejections, by position in keys.
// It fails with model.ErrHistoryFull if the series cannot be counted before the next period.
func (l *Limiter) AdmitHistory(keys [][]byte, now time.Time, period time.Duration) (map[int]error, error) {
	if !l.on.Load() {
		return nil, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.mu.allowance; a == nil || !now.Before(a.end) {
		l.mu.allowance = &allowance{end: now.Add(period), seed: maphash.MakeSeed(), series: map[uint64]struct{}{}, counts: map[uint64]int{}}
	}
	rejected := map[int]error{}
	reasons := map[Scope]error{}
	for i, key := range keys {
		full, ok, err := l.mu.allowance.admit(key, &l.mu.SeriesLimits)
		if err != nil {
			return nil, err
		}
		if ok {
			continue
		}
		if reasons[full] == nil {
			u := l.useLocked(full, l.heldShards())
			reasons[full] = fmt.Errorf("%w: %s allows importing %d old series of %.200s per %s; imported history is exempt only for an admin without a scope",
				model.ErrSeriesLimit, u.Setting, u.Limit, u.Of, commonmodel.Duration(period))
		}
		rejected[i] = reasons[full]
	}
	return rejected, nil
}

// ExpireHistory frees the memory of AdmitHistory if its period has ended.
func (l *Limiter) ExpireHistory(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.mu.allowance; a != nil && !now.Before(a.end) {
		l.mu.allowance = nil
	}
}

// admit counts a series, or returns the scope whose limit it would exceed.
func (a *allowance) admit(key []byte, limits *SeriesLimits) (full Scope, ok bool, err error) {
	if model.CheckKey(key) != nil { // Matchers can miss the labels of a key that is not canonical.
		if key, err = model.CanonicalKey(nil, key); err != nil {
			return full, true, nil // The storage rejects it and reports why.
		}
	}
	hash := maphash.Bytes(a.seed, key)
	if _, counted := a.series[hash]; counted {
		return full, true, nil
	}
	scopes := limits.of(nil, key)
	for _, x := range scopes {
		if a.counts[maphash.Comparable(a.seed, x)] >= limits.limitOf(x) {
			return x, false, nil
		}
	}
	if len(scopes) > 0 && len(a.series) >= spareAllowanceSeries && len(a.series)-spareAllowanceSeries >= limits.largest() {
		return full, false, errAllowanceFull
	}
	for _, x := range scopes {
		a.counts[maphash.Comparable(a.seed, x)]++
		a.series[hash] = struct{}{}
	}
	return full, true, nil
}

func (l *SeriesLimits) largest() int {
	limit := max(l.PerMetric, l.PerValue.Series)
	for i := range l.Selectors {
		limit = max(limit, l.Selectors[i].Series)
	}
	return limit
}

func (l *SeriesLimits) limitOf(x Scope) int {
	switch {
	case x.Metric != "":
		return l.PerMetric
	case x.Value != "":
		return l.PerValue.Series
	}
	return l.Selectors[x.Selector].Series
}
