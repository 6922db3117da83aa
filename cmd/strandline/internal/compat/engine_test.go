package compat_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestEngineLocksDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	openEngine(t, dir, nil)

	_, err := engine.Open(dir, nil)
	require.Error(t, err)
}

func TestEngineWrite(t *testing.T) {
	t.Parallel()
	db := openEngine(t, t.TempDir(), &engine.Options{Retention: 30 * day})
	now := time.Now()
	require.NoError(t, db.Write(t.Context(), temperature("attic"), now, 21.5))
	require.ErrorIs(t, db.Write(t.Context(), temperature("cellar"), now.AddDate(-1, 0, 0), 19), model.ErrTooOld)

	// A series needs no metric name, and by default no time is too far ahead.
	require.NoError(t, db.Write(t.Context(), labels.FromStrings("room", "garage"), now.AddDate(100, 0, 0), 25))
	require.Equal(t, []string{"attic", "garage"}, rooms(t, db))
}

func TestEngineMaxFuture(t *testing.T) {
	t.Parallel()
	db := openEngine(t, "data", &engine.Options{FS: vfs.NewMem(), MaxFuture: time.Hour})
	require.NoError(t, db.Write(t.Context(), temperature("attic"), time.Now().Add(time.Minute), 21.5))
	require.ErrorIs(t, db.Write(t.Context(), temperature("attic"), time.Now().Add(day), 21.5), model.ErrTooNew)
}

func TestEngineSeriesLimits(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]*engine.Options{
		"MaxSeries":   {FS: vfs.NewMem(), MaxSeries: 40},
		"SeriesBytes": {FS: vfs.NewMem(), SeriesBytes: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			db := openEngine(t, "data", options)
			writeSeries := func(i int) error {
				room := fmt.Sprintf("%04000d", i) // 1,000 of these exceed SeriesBytes.
				return db.Write(t.Context(), temperature(room), time.Now(), 20)
			}

			err := writeSeries(0)
			require.NoError(t, err)
			for i := 1; i < 1000 && err == nil; i++ {
				err = writeSeries(i)
			}
			require.ErrorIs(t, err, model.ErrSeriesLimit)
		})
	}
}

// TestEngineAppend stores a batch of which one series is invalid.
func TestEngineAppend(t *testing.T) {
	t.Parallel()
	db := openEngine(t, "data", &engine.Options{FS: vfs.NewMem()})
	var b model.Batch
	b.Add(labels.FromStrings("a", "1", "a", "2"), time.Now(), 1)
	b.Add(temperature("attic"), time.Now(), 19)

	res, err := db.Append(t.Context(), &b)
	require.NoError(t, err)
	require.ErrorIs(t, res.Err(), model.ErrBadLabels)
	require.EqualValues(t, 1, res.Samples)
	require.Len(t, res.Rejected, 1)
	require.Zero(t, res.Rejected[0].Series)
	require.ErrorIs(t, res.Rejected[0].Err, model.ErrBadLabels)
	require.Equal(t, []string{"attic"}, rooms(t, db))
}

// TestEngineStart writes while the data directory is opening.
func TestEngineStart(t *testing.T) {
	t.Parallel()
	starting := engine.Start(t.TempDir(), nil)
	var b model.Batch
	b.Add(temperature("attic"), time.Now(), 21.5)
	res, appendErr := starting.Append(t.Context(), &b)

	db, err := starting.Wait()
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, appendErr)
	require.NoError(t, res.Err())
	require.Equal(t, []string{"attic"}, rooms(t, db))
}

func TestEngineSelect(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	sel, err := db.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, Matchers: inRoom("attic")})
	require.NoError(t, err)
	defer sel.Close()

	require.Len(t, sel.Series, 1)
	require.Equal(t, `{__name__="temperature", room="attic"}`, sel.Series[0].Labels().String())

	var c model.Columns
	require.NoError(t, sel.Series[0].Read(&c))
	require.Equal(t, []int64{measuredAt * 1000}, c.T)
	require.Equal(t, []float64{21.5}, c.V)
}

func TestEngineSubscribe(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	feed, err := db.Subscribe(t.Context(), &model.FeedRequest{Matchers: inRoom("attic")})
	require.NoError(t, err)
	defer feed.Close()
	require.NoError(t, db.Write(t.Context(), temperature("attic"), time.Unix(measuredAt+15, 0), 21.7))

	var batch model.FeedBatch
	require.NoError(t, feed.Next(t.Context(), &batch))
	names := map[uint32]labels.Labels{}
	for _, s := range batch.Series {
		names[s.ID] = s.Labels
	}

	require.Len(t, batch.Samples, 1)
	s := batch.Samples[0]
	require.Equal(t, `{__name__="temperature", room="attic"}`, names[s.Series].String())
	require.Equal(t, int64(measuredAt+15)*1000, s.T)
	require.Equal(t, 21.7, s.V)
}

func TestEngineDelete(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	require.NoError(t, db.Delete(t.Context(), [][]*labels.Matcher{inRoom("attic")}, math.MinInt64, math.MaxInt64))
	require.NoError(t, db.Purge(t.Context(), nil))
	require.Equal(t, []string{"cellar"}, rooms(t, db))
}

func TestEngineSplit(t *testing.T) {
	t.Parallel()
	db := openEngine(t, "data", &engine.Options{FS: vfs.NewMem()})
	require.NoError(t, db.Write(t.Context(), temperature("attic"), time.Now(), 21.5))

	target := db.SplitStatus().Doubled
	require.NoError(t, db.Split(t.Context(), target))
	await(t, "the end of the split", func() bool { return db.SplitStatus().Doubled == 2*target })

	require.NoError(t, db.Split(t.Context(), db.SplitStatus().Doubled))
	require.NoError(t, db.CancelSplit(t.Context()))
	require.Equal(t, []string{"attic"}, rooms(t, db))
}

// TestEngineShortRuns opens the same directory once per sample, as a daily job does.
func TestEngineShortRuns(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	for room, longRunning := range map[string]bool{"attic": false, "cellar": true} {
		db := openEngine(t, "data", &engine.Options{FS: files, FlushInterval: time.Hour, LongRunning: longRunning})
		require.NoError(t, db.Write(t.Context(), temperature(room), time.Now(), 20))
		require.NoError(t, db.Close())
	}

	require.Equal(t, []string{"attic", "cellar"}, rooms(t, openEngine(t, "data", &engine.Options{FS: files})))
}

func TestEngineCancelAndClose(t *testing.T) {
	t.Parallel()
	db := openRooms(t)
	q, err := query.New(db.Reader(), nil)
	require.NoError(t, err)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, db.Write(canceled, temperature("attic"), time.Now(), 20), context.Canceled)

	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Close())
	require.ErrorIs(t, db.Write(t.Context(), temperature("attic"), time.Now(), 20), engine.ErrClosed)
	_, err = q.Instant(t.Context(), "temperature", time.Now(), query.QueryOptions{})
	require.ErrorIs(t, err, engine.ErrClosed)
}
