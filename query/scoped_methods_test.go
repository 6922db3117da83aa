package query_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	storageengine "github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/vfs"
)

// openPairStore returns a store that divides even small selections. Each series has a sample, an exemplar and metadata.
func openPairStore(t *testing.T, series []labels.Labels) *storageengine.DB {
	db, err := storageengine.Open("data", &storageengine.Options{
		FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1, Shards: 3, PieceSeries: 4, PairLabel: "replica"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	var b model.Batch
	for i, ls := range series {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, ls), From: i, To: i + 1, EFrom: i, ETo: i + 1})
		b.T = append(b.T, 1000)
		b.V = append(b.V, float64(i))
		b.Exemplars = append(b.Exemplars, model.Exemplar{T: 1000, Labels: model.AppendKeyLabel(nil, "trace", "1")})
		b.Metadata = append(b.Metadata, model.Metadata{Metric: ls.Get("__name__"), Type: "gauge"})
	}
	res, err := db.Append(t.Context(), &b)
	require.NoError(t, err)
	require.NoError(t, res.Err())
	return db
}

func allSeries() *model.SelectRequest { return &model.SelectRequest{MaxT: 2000} }

func streamedLabels(ctx context.Context, t *testing.T, r model.Reader, req *model.SelectRequest, opts model.StreamOptions) (all []string) {
	streams, err := r.SelectStreams(ctx, []*model.SelectRequest{req}, opts)
	require.NoError(t, err)
	defer model.CloseStreams(streams)

	require.NoError(t, streams[0].Each(ctx, req, func(list []model.Series) {
		for _, s := range list {
			all = append(all, s.Labels().String())
		}
	}))
	return all
}

func scannedLabels(ctx context.Context, t *testing.T, r model.Reader) (all []string) {
	require.NoError(t, r.Scan(ctx, allSeries(), func(s model.Series) error {
		all = append(all, s.Labels().String())
		return nil
	}))
	return all
}

// leakyScatterer stands for the other nodes of a cluster, which return all of their series.
type leakyScatterer struct{ model.Reader }

func (s leakyScatterer) Placement() model.Placement { return model.Placement{Scatterer: s} }

func (leakyScatterer) Elsewhere() bool { return true }

func (leakyScatterer) Scatter(context.Context, []byte) ([][]byte, error) {
	return [][]byte{[]byte("own secret")}, nil
}

// readerCall calls a method of a reader for all series, and returns everything that it reveals.
type readerCall func(ctx context.Context, t *testing.T, r model.Reader) any

// readerCalls has an entry for each method of model.Reader.
func readerCalls() map[string]readerCall {
	return map[string]readerCall{
		"SelectStreams": func(ctx context.Context, t *testing.T, r model.Reader) any {
			var all []string
			for _, opts := range []model.StreamOptions{{}, {Whole: true}, {Together: "replica"}} {
				all = append(all, streamedLabels(ctx, t, r, allSeries(), opts)...)
			}
			return all
		},
		"Scan": func(ctx context.Context, t *testing.T, r model.Reader) any { return scannedLabels(ctx, t, r) },
		"LabelNames": func(ctx context.Context, t *testing.T, r model.Reader) any {
			names, err := r.LabelNames(ctx, allSeries())
			require.NoError(t, err)
			return names
		},
		"LabelValues": func(ctx context.Context, t *testing.T, r model.Reader) any {
			values, err := r.LabelValues(ctx, "team", allSeries())
			require.NoError(t, err)
			return values
		},
		"CountLabels": func(ctx context.Context, t *testing.T, r model.Reader) any {
			counts, err := r.CountLabels(ctx, []*model.SelectRequest{allSeries()}, "")
			require.NoError(t, err)
			return *counts
		},
		"Exemplars": func(ctx context.Context, t *testing.T, r model.Reader) any {
			exemplars, err := r.Exemplars(ctx, allSeries())
			require.NoError(t, err)
			return exemplars
		},
		"Metadata": func(ctx context.Context, t *testing.T, r model.Reader) any {
			metadata, err := r.Metadata(ctx, "")
			require.NoError(t, err)
			return metadata
		},
		"Changes": func(ctx context.Context, _ *testing.T, r model.Reader) any {
			return r.Changes(ctx, &model.ChangesRequest{Within: model.TimeRange{MaxT: 2000}})
		},
		"Placement": func(ctx context.Context, t *testing.T, r model.Reader) any {
			scatterer := r.Placement().Scatterer
			if scatterer == nil {
				return nil
			}
			responses, err := scatterer.Scatter(ctx, nil)
			require.NoError(t, err)
			return string(responses[0])
		},
	}
}

func TestScopedReadersHideOtherTeams(t *testing.T) {
	calls := readerCalls()
	var methods []string
	for method := range reflect.TypeFor[model.Reader]().Methods() {
		methods = append(methods, method.Name)
	}
	require.Equal(t, methods, slices.Sorted(maps.Keys(calls)), "add each method of model.Reader to readerCalls")

	var series []labels.Labels
	for i := range 80 {
		for _, team := range []string{"own", "secret"} {
			series = append(series, labels.FromStrings("__name__", team+"_metric", "team", team, team+"_label", "1",
				"i", fmt.Sprint(i/2), "replica", fmt.Sprint(i%2)))
		}
	}
	stored := leakyScatterer{openPairStore(t, series)}
	pairs := query.NewPairReader(stored, "replica")
	readers := map[string]model.Reader{
		"plain":               query.Scoped(stored),
		"metered":             query.Metered(query.Scoped(stored)),
		"around a wrapper":    query.Scoped(preserving(stored)),
		"deduplicated":        query.Scoped(pairs),
		"around merged pairs": query.Scoped(preserving(pairs)),
	}
	contexts := map[string]context.Context{
		"one selector":      withScope(t, `{team="own"}`),
		"several selectors": withScope(t, `{team="own",i=~"1.*"}`, `{own_label="1",i=~".*1"}`),
	}

	for method, call := range calls {
		if method != "Changes" { // It returns only times and counters.
			require.Contains(t, fmt.Sprint(call(t.Context(), t, stored)), "secret", "%s cannot detect a leak", method)
		}
		for readerName, r := range readers {
			for scopeName, ctx := range contexts {
				t.Run(method+"/"+readerName+"/"+scopeName, func(t *testing.T) {
					revealed := fmt.Sprint(call(ctx, t, r))
					require.NotContains(t, revealed, "secret")
					if method != "Changes" && method != "Placement" {
						require.Contains(t, revealed, "own")
					}
				})
			}
		}
	}

	filtered := scope.Filtered(nil, "own", func(ls labels.Labels) bool { return ls.Get("team") == "own" })
	for _, method := range []string{"SelectStreams", "Scan", "CountLabels"} { // A filter supports only these.
		for name, r := range readers {
			revealed := fmt.Sprint(calls[method](scope.With(t.Context(), filtered), t, r))
			require.NotContains(t, revealed, "secret", "%s of %s", method, name)
			require.Contains(t, revealed, "own", "%s of %s", method, name)
		}
	}
}

// replicaSeries returns the series of three replicas. Each replica lacks a different third of the series.
func replicaSeries() (series []labels.Labels) {
	for i := range 120 {
		for replica, name := range []string{"a", "b", "c"} {
			if i%3 != replica {
				// The label z sorts after the replica label, so merging changes the order.
				series = append(series, labels.FromStrings("__name__", "m", "replica", name, "z", fmt.Sprintf("%03d", i)))
			}
		}
	}
	return series
}

// TestReplicaScopeWithLimit checks that a Limit counts merged series, and only those that are in the scope.
func TestReplicaScopeWithLimit(t *testing.T) {
	series := replicaSeries()
	pairs := query.NewPairReader(openPairStore(t, series), "replica")
	for _, selectors := range [][]string{{`{replica="b"}`}, {`{replica=~"a|c"}`}, {`{replica="a"}`, `{replica=~"b",z=~".*[0-4]"}`}} {
		within, err := scope.Parse(selectors)
		require.NoError(t, err)
		var want []string
		for _, ls := range series {
			if within.Matches(ls) {
				want = append(want, labels.NewBuilder(ls).Del("replica").Labels().String())
			}
		}
		want = slices.Compact(want)

		ctx := scope.With(t.Context(), within)
		for name, r := range map[string]model.Reader{"stored": query.Scoped(pairs), "merged": query.Scoped(preserving(pairs))} {
			for _, limit := range []int{1, 7, 50, 1000} {
				req := allSeries()
				req.Limit = limit
				got := streamedLabels(ctx, t, r, req, model.StreamOptions{})
				require.Equal(t, want[:min(limit, len(want))], got[:min(limit, len(got))], "%s series, %s, limit %d", name, selectors, limit)
				require.Subset(t, want, got)
			}
			require.ElementsMatch(t, want, scannedLabels(ctx, t, r), "%s series, %s", name, selectors)
		}
	}
}

// TestCountLabelsMatchesSelection checks the counts of HA pairs in scopes, whose series are stored separately.
func TestCountLabelsMatchesSelection(t *testing.T) {
	series := append(replicaSeries(), labels.FromStrings("__name__", "m", "z", "000"), labels.FromStrings("__name__", "single"))
	r := query.Scoped(query.NewPairReader(openPairStore(t, series), "replica"))
	request := func(minT int64, name, pattern string) *model.SelectRequest {
		return &model.SelectRequest{MinT: minT, MaxT: 2000, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, name, pattern)}}
	}
	merged, stored := request(0, "z", ".*[0-6]"), request(0, "replica", "a|b")
	afterSamples := request(1500, "__name__", ".+")

	for _, ctx := range []context.Context{scope.Unrestricted(t.Context()), withScope(t, `{replica="b"}`), withScope(t, `{replica="a"}`, `{z=~".*[0-4]"}`)} {
		for i, reqs := range [][]*model.SelectRequest{{allSeries()}, {merged}, {stored}, {afterSamples}, {merged, stored}, {merged, request(0, "z", "0.*")}} {
			want := map[string]bool{}
			for _, req := range reqs {
				for _, ls := range streamedLabels(ctx, t, r, req, model.StreamOptions{}) {
					want[ls] = true
				}
			}

			counts, err := r.CountLabels(ctx, reqs, "")
			require.NoError(t, err)
			require.Equal(t, len(want), counts.Series, "requests %d in %s", i, scope.Of(ctx))
			for name, values := range counts.Labels {
				for _, v := range values {
					label := fmt.Sprintf("%s=%q", name, v.Value)
					others := slices.DeleteFunc(slices.Collect(maps.Keys(want)), func(ls string) bool { return strings.Contains(ls, label) })
					require.Equal(t, len(want)-len(others), v.Series, "%s of requests %d in %s", label, i, scope.Of(ctx))
				}
			}
		}
	}
}

// onlyScans fails a test if series are selected other than by Scan.
type onlyScans struct {
	model.Reader
	t *testing.T
}

func (r onlyScans) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	r.t.Error("the scan has used streams")
	return r.Reader.SelectStreams(ctx, reqs, opts)
}

func TestScopedScanReachesStorage(t *testing.T) {
	db := openScopedStore(t, 30, func(i int) labels.Labels { return labels.FromStrings("__name__", "m", "i", fmt.Sprint(i)) })
	stored := onlyScans{db, t}
	for _, r := range []model.Reader{query.Scoped(stored), query.Scoped(query.NewPairReader(stored, "replica"))} {
		require.Len(t, scannedLabels(withScope(t, `{i=~"1."}`), t, r), 10)
		require.Len(t, scannedLabels(withScope(t, `{i=~"1."}`, `{i=~".1"}`), t, r), 11, "the selectors overlap")
	}
}

// pieceCounter records the largest number of pieces of a stream.
type pieceCounter struct {
	*storageengine.DB
	pieces int
}

func (c *pieceCounter) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	streams, err := c.DB.SelectStreams(ctx, reqs, opts)
	for _, s := range streams {
		c.pieces = max(c.pieces, s.Pieces)
	}
	return streams, err
}

func TestEngineStreamsFromDB(t *testing.T) {
	db := &pieceCounter{DB: openPairStore(t, replicaSeries())}
	require.Equal(t, 120.0, scalarOf(withScope(t, `{__name__="m"}`), t, newEngine(t, db, nil), "count(m)"))
	require.Greater(t, db.pieces, 1)
}
