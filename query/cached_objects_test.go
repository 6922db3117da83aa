package query_test

import (
	"context"
	"testing"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// TestCachedQueryDoesNotWaitForObjects runs two time ranges of one expression, which share a cache entry.
// Only the older one needs the object store.
func TestCachedQueryDoesNotWaitForObjects(t *testing.T) {
	w := newCacheWorld(t, 1, query.Options{})
	now := w.clock.Now().Truncate(time.Minute)
	var e *query.Engine
	run := func(end time.Time) error {
		res, err := e.Range(t.Context(), `sum(gauge)`, end.Add(-10*time.Minute), end, time.Minute, query.QueryOptions{Timeout: 30 * time.Second})
		if err == nil {
			res.Close()
		}
		return err
	}
	slow := func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		if reqs[0].MaxT < now.UnixMilli() {
			if err := model.ObjectReadsOf(ctx).Wait(ctx); err != nil {
				return nil, err
			}
			if err := run(now); err != nil {
				t.Errorf("the query over local data failed: %v", err)
			}
		}
		return next(ctx, reqs)
	}
	e = newEngine(t, model.Wrap(w.db, model.Middleware{Select: slow, PreservesData: true}), &query.Options{CacheBytes: 1 << 20, MaxConcurrent: 1})
	if err := run(now.Add(-30 * time.Minute)); err != nil || e.CacheStats().Misses != 22 {
		t.Errorf("the query returned %v, with %+v", err, e.CacheStats())
	}
}
