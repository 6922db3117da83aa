package quota

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// activeMinutes is for how long a series counts after it was last written.
const activeMinutes = 60

// activeSeries are those that one caller writes. It holds no labels, and no more series than the
// caller's limit: 20 to 40 bytes each.
type activeSeries struct {
	seed maphash.Seed // so that nobody can make series that pass for one
	mu   struct {
		sync.Mutex
		written map[uint64]int64 // by the hash of a series' key, the minute of its last write
		minute  int64            // of now, since 1970
	}
}

// count returns how many series are active.
func (s *activeSeries) count(now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expireLocked(now)
	return len(s.mu.written)
}

func (s *activeSeries) expireLocked(now time.Time) {
	if minute := now.Unix() / 60; minute != s.mu.minute {
		s.mu.minute = minute
		maps.DeleteFunc(s.mu.written, func(_ uint64, last int64) bool { return minute-last > activeMinutes })
	}
	if len(s.mu.written) == 0 { // a map keeps its memory
		s.mu.written = map[uint64]int64{}
	}
}

// admit notes that series are written, and returns the places of the new ones that there is no room
// for, ascending.
func (s *activeSeries) admit(series []model.BatchSeries, limit int, now time.Time) (refused []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expireLocked(now)
	for i := range series {
		if !s.admitLocked(series[i].Key, limit) {
			refused = append(refused, i)
		}
	}
	return refused
}

func (s *activeSeries) admitLocked(key []byte, limit int) bool {
	hash := maphash.Bytes(s.seed, key)
	last, known := s.mu.written[hash]
	switch {
	case known && last == s.mu.minute:
		return true
	case known:
	case model.CheckKey(key) != nil:
		canonical, err := model.CanonicalKey(nil, key)
		return err != nil || s.admitLocked(canonical, limit) // the storage says what is wrong with it
	case len(s.mu.written) >= limit:
		return false
	}
	s.mu.written[hash] = s.mu.minute
	return true
}

// admitImport is admit for the series of an import. It applies the limit to the old series and to the others separately.
func (a *account) admitImport(series []model.BatchSeries, isHistory func(position int) bool, limit int, now time.Time) (refused []int) {
	for i := range series {
		set := a.series
		if isHistory(i) {
			set = a.history
		}
		if len(set.admit(series[i:i+1], limit, now)) > 0 {
			refused = append(refused, i)
		}
	}
	return refused
}

// Appender stores batches, and keeps nothing of them. It is called concurrently.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// SeriesQuota is the limit on the series of a caller. The zero value has no limit.
//
// Server only.
type SeriesQuota struct{ user *user }

// SeriesQuotaOf returns the quota of the caller of a request, or of a context from Context or ContextOf.
//
// Server only.
func SeriesQuotaOf(ctx context.Context) SeriesQuota {
	u, _ := ctx.Value(userKey{}).(*user)
	return SeriesQuota{u}
}

// Append stores a batch for the caller of a Context. New series beyond its limit are rejected with
// model.ErrSeriesLimit. The batch is not changed.
func Append(ctx context.Context, to Appender, b *model.Batch) (model.AppendResult, error) {
	return SeriesQuotaOf(ctx).Append(ctx, to, b, model.IsHistory(ctx))
}

// Append is like the function Append. The old series of an import are limited separately from the active ones.
func (q SeriesQuota) Append(ctx context.Context, to Appender, b *model.Batch, isImport bool) (model.AppendResult, error) {
	u := q.user
	if u == nil || u.limits.Series == 0 {
		return to.Append(ctx, b)
	}
	now := u.account.q.clock.Now()
	isHistory := func(i int) bool {
		return isImport && b.EndsBefore(i, now.Add(-activeMinutes*time.Minute).UnixMilli())
	}
	var refused []int
	if isImport {
		refused = u.account.admitImport(b.Series, isHistory, u.limits.Series, now)
	} else {
		refused = u.account.series.admit(b.Series, u.limits.Series, now)
	}
	if len(refused) == 0 {
		return to.Append(ctx, b)
	}
	u.account.q.refused.WithLabelValues(u.name, Series).Inc()
	rest, places := without(b, refused)
	res, err := to.Append(ctx, rest)
	if err != nil {
		return res, err
	}
	all := make([]model.Rejection, 0, len(res.Rejected)+len(refused))
	for _, x := range res.Rejected {
		all = append(all, model.Rejection{Series: places[x.Series], Err: x.Err})
	}
	why := fmt.Errorf("%w: %q has reached its quota of %d series; send fewer series or raise its %s", model.ErrSeriesLimit, u.name, u.limits.Series, Series)
	whyHistory := fmt.Errorf("%w: the %s of %q allows importing %d old series per hour; import with credentials that have a higher limit",
		model.ErrSeriesLimit, Series, u.name, u.limits.Series)
	for _, i := range refused {
		r := model.Rejection{Series: i, Err: why}
		if isHistory(i) {
			r.Err = whyHistory
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(x, y model.Rejection) int { return x.Series - y.Series })
	res.Rejected = all
	return res, nil
}

// without returns a batch that lacks the series at some places, and where in b those are that it has.
func without(b *model.Batch, refused []int) (_ *model.Batch, places []int) {
	rest := *b
	rest.Series = make([]model.BatchSeries, 0, len(b.Series)-len(refused))
	for i, s := range b.Series {
		if len(refused) > 0 && refused[0] == i {
			refused = refused[1:]
			continue
		}
		rest.Series, places = append(rest.Series, s), append(places, i)
	}
	return &rest, places
}
