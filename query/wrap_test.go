package query_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

func preserving(r model.Reader) model.Reader {
	return model.Wrap(r, model.Middleware{PreservesData: true})
}

// mapSeries returns a middleware that passes every piece of every selection through fn.
func mapSeries(preservesData bool, fn func([]model.Series) ([]model.Series, error)) model.Middleware {
	return model.Middleware{PreservesData: preservesData,
		Select: func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
			streams, err := next(ctx, reqs)
			for _, s := range streams {
				s.Map(fn)
			}
			return streams, err
		}}
}

func hideFirstSeries(r model.Reader) model.Reader {
	return model.Wrap(r, mapSeries(false, func(list []model.Series) ([]model.Series, error) {
		return slices.DeleteFunc(slices.Clone(list), func(s model.Series) bool { return s.Labels().Get("i") == "0" }), nil
	}))
}

func TestPushDownThroughWrappers(t *testing.T) {
	store := querytest.New()
	load(t, store, 5, 100)
	pairs := func(r model.Reader) model.Reader { return query.NewPairReader(r, "i") } // merges all series
	type chain []func(model.Reader) model.Reader                                      // innermost first
	for name, c := range map[string]struct {
		wrappers   chain
		count      float64
		pushedDown bool
	}{
		"preserving":            {chain{preserving, preserving}, 5, true},
		"metered":               {chain{query.Metered}, 5, true},
		"around deduplication":  {chain{preserving, pairs, preserving}, 1, true},
		"filtering":             {chain{preserving, hideFirstSeries, preserving}, 4, false},
		"filtering under pairs": {chain{hideFirstSeries, pairs}, 1, false},
		"scoped":                {chain{query.Scoped, preserving}, 5, false},
		"deduplicated twice":    {chain{pairs, pairs}, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			_, cluster := spreadEngine(t, store, 3, nil)
			cluster.label = "i"
			work := cluster.work
			cluster.work = func(ctx context.Context, r model.Reader, request []byte) ([]byte, error) {
				return work(ctx, preserving(r), request)
			}
			r := model.Reader(cluster)
			for _, wrap := range c.wrappers {
				r = wrap(r)
			}
			res, err := newEngine(t, r, nil).Instant(t.Context(), "count(m)", time.Unix(99, 0), query.QueryOptions{Trace: true})
			if err != nil {
				t.Fatal(err)
			}
			defer res.Close()
			if got := res.Value.(promql.Vector)[0].F; got != c.count {
				t.Errorf("count is %v, want %v", got, c.count)
			}
			pushedDown := slices.ContainsFunc(res.Trace.Parts, func(stage *query.Trace) bool {
				return stage.Name == "push down aggregations" && stage.Parts[0].Note == ""
			})
			if pushedDown != c.pushedDown {
				t.Errorf("pushed down: %t, want %t", pushedDown, c.pushedDown)
			}
		})
	}
}

// unchanging is a storage that reports that its data never changes.
type unchanging struct{ model.Reader }

func (unchanging) Changes(context.Context, *model.ChangesRequest) *model.Changes {
	return &model.Changes{Revision: model.Revision{1}}
}

func TestCacheThroughWrappers(t *testing.T) {
	store := querytest.New()
	load(t, store, 5, 100)
	for _, preservesData := range []bool{true, false} {
		reads := 0
		r := model.Wrap(unchanging{store}, mapSeries(preservesData, func(list []model.Series) ([]model.Series, error) {
			reads++
			return list, nil
		}))
		e := newEngine(t, r, &query.Options{CacheBytes: 1 << 20})
		for range 2 {
			reads = 0
			res, err := e.Range(t.Context(), "sum(m)", time.Unix(10, 0), time.Unix(90, 0), 10*time.Second, query.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			res.Close()
		}
		if cached := reads == 0; cached != preservesData {
			t.Errorf("PreservesData %t: the repeated query read the storage %d times", preservesData, reads)
		}
	}
}

// perSeriesPieces is a storage that streams each series as a separate piece.
type perSeriesPieces struct{ *querytest.Store }

func (s perSeriesPieces) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	sels, err := model.SelectAll(ctx, s.Store, reqs)
	var streams []*model.Stream
	for _, sel := range sels {
		streams = append(streams, &model.Stream{Pieces: len(sel.Series), Release: sel.Close,
			Piece: func(_ context.Context, i int) ([]model.Series, error) { return sel.Series[i : i+1], nil }})
	}
	return streams, err
}

// selectForms selects all series in each of the three forms, and describes the shape of the result.
func selectForms(ctx context.Context, r model.Reader) (shapes []string) {
	reqs := []*model.SelectRequest{{MaxT: 1 << 40}, {MaxT: 1 << 41}}
	report := func(err error, shape func() string) {
		if err != nil {
			shapes = append(shapes, err.Error())
		} else {
			shapes = append(shapes, shape())
		}
	}
	sels, err := model.SelectAll(ctx, r, reqs)
	report(err, func() string { return fmt.Sprint(len(sels[1].Series), " series") })
	model.CloseAll(sels)

	streams, err := r.SelectStreams(ctx, reqs, model.StreamOptions{})
	series := 0
	if err == nil {
		err = streams[1].Each(ctx, reqs[1], func(list []model.Series) { series += len(list) })
	}
	report(err, func() string { return fmt.Sprintf("%d in %d pieces", series, streams[1].Pieces) })
	model.CloseStreams(streams)

	scanned := 0
	err = r.Scan(ctx, reqs[1], func(model.Series) error {
		scanned++
		return nil
	})
	report(err, func() string { return fmt.Sprint(scanned, " scanned") })
	return shapes
}

func TestMiddlewareHandlesEverySelection(t *testing.T) {
	store := querytest.New()
	load(t, store, 5, 100)
	inner := perSeriesPieces{store}
	deny := mapSeries(true, func([]model.Series) ([]model.Series, error) { return nil, errors.New("denied") })
	for name, c := range map[string]struct {
		r    model.Reader
		want []string
	}{
		"preserving": {preserving(inner), []string{"5 series", "5 in 5 pieces", "5 scanned"}},
		"plain":      {preserving(store), []string{"5 series", "5 in 1 pieces", "5 scanned"}},
		"filtering":  {hideFirstSeries(inner), []string{"4 series", "4 in 5 pieces", "4 scanned"}},
		"failing":    {model.Wrap(inner, deny), []string{"denied", "denied", "denied"}},
	} {
		if got := selectForms(t.Context(), c.r); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if n := store.Open(); n != 0 {
			t.Errorf("%s: %d selections are still open", name, n)
		}
	}
}
