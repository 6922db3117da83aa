package compat_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestQueryInMemory is the unit test of the manual.
func TestQueryInMemory(t *testing.T) {
	t.Parallel()
	db := openEngine(t, "data", &engine.Options{FS: vfs.NewMem()})
	now := time.Now()
	requests := labels.FromStrings("__name__", "http_requests_total", "code", "200")
	require.NoError(t, db.Write(t.Context(), requests, now.Add(-time.Minute), 60))
	require.NoError(t, db.Write(t.Context(), requests, now, 180))

	q, err := query.New(db, nil)
	require.NoError(t, err)
	require.Equal(t, map[string]float64{`{code="200"}`: 2}, evaluate(t, q, "rate(http_requests_total[90s])", now))
	require.NoDirExists(t, "data")
}

// TestQueryThroughMiddleware counts the reads of a query engine.
func TestQueryThroughMiddleware(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	var reads atomic.Int64
	count := func(ctx context.Context, requests []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		reads.Add(1)
		return next(ctx, requests)
	}

	q, err := query.New(model.Wrap(db.Reader(), model.Middleware{Select: count, PreservesData: true}), nil)
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"{}": 16.75}, evaluate(t, q, "avg(temperature)", time.Unix(measuredAt+60, 0)))
	require.Positive(t, reads.Load())
}

// TestQueryOfHAPair reads the data directory of a server that has received a series from both replicas of an HA pair.
func TestQueryOfHAPair(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server, url := serveOnListener(t, dir)
	post(t, url+"/api/v1/import/prometheus", "text/plain", "load{__replica__=\"a\"} 1\nload{__replica__=\"b\"} 1\n")
	require.NoError(t, server.Close())
	db := openEngine(t, dir, nil)

	merged, err := query.New(db, nil)
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"{}": 1}, evaluate(t, merged, "count(load)", time.Now()))

	separate, err := query.New(db, &query.Options{KeepReplicas: true})
	require.NoError(t, err)
	require.Equal(t, map[string]float64{"{}": 2}, evaluate(t, separate, "count(load)", time.Now()))
}

func TestLiveQuery(t *testing.T) {
	t.Parallel()
	db := openEngine(t, t.TempDir(), nil)
	require.NoError(t, db.Write(t.Context(), temperature("kitchen"), time.Now().Add(-time.Minute), 21.5))
	q, err := query.New(db, nil)
	require.NoError(t, err)
	hub, err := live.New(db, db, q, nil)
	require.NoError(t, err)
	defer hub.Close()

	results, err := hub.Follow(t.Context(), live.Request{Query: "temperature", Step: time.Second})
	require.NoError(t, err)
	defer results.Close()
	for range 2 {
		result, err := results.Next(t.Context())
		require.NoError(t, err)
		require.Len(t, result.Vector, 1)
		require.Equal(t, `{__name__="temperature", room="kitchen"}`, result.Vector[0].Metric.String())
		require.Equal(t, 21.5, result.Vector[0].F)
	}
}
