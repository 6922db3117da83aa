package engine

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

const importedAge = 10 * 24 * time.Hour

// importHistory appends a batch as an import does.
func (f *fixture) importHistory(b *model.Batch) error {
	res, err := f.Append(model.WithHistory(f.t.Context()), b)
	return errors.Join(err, res.Err())
}

func (f *fixture) historicalSeries() (n int) {
	for _, s := range f.shards() {
		n += s.History().Series
	}
	return n
}

//tier:long
func TestHistoryCountsAgainstNoLimit(t *testing.T) {
	api := SelectorLimit{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "api")}, Series: 30}
	for name, o := range map[string]Options{
		"max-series": {MaxSeries: 30},
		"memory":     {SeriesBytes: 200_000},
		"per metric": {SeriesLimits: SeriesLimits{PerMetric: 30}},
		"selector":   {SeriesLimits: SeriesLimits{Selectors: []SelectorLimit{api}}},
	} {
		t.Run(name, func(t *testing.T) {
			o.Shards = 1
			f := newFixture(t, o)
			require.NoError(t, f.importHistory(pods("m", 1000, 6000, start.Add(-importedAge))))
			f.stores(pods("m", 0, 10, start), 10, "")
			require.Equal(t, 10, f.Stats().Series, "active series")

			f.flush() // The series table now has the historical series.
			f.close()
			f.open()
			require.Equal(t, 5000, f.historicalSeries(), "historical series after a restart")
			f.stores(pods("m", 10, 20, start), 10, "")
			require.Len(t, f.read(labels.MustNewMatcher(labels.MatchEqual, "job", "api")), 5020)
		})
	}
}

func TestLimitedHistoryHasItsOwnLimits(t *testing.T) {
	api := SelectorLimit{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "api")}, Series: 30}
	other := SelectorLimit{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "other")}, Series: 30}
	for name, c := range map[string]struct {
		options Options
		stored  int
	}{
		"per metric":       {Options{SeriesLimits: SeriesLimits{PerMetric: 30}}, 30},
		"selector":         {Options{SeriesLimits: SeriesLimits{Selectors: []SelectorLimit{api}}}, 30},
		"tenant":           {Options{SeriesLimits: SeriesLimits{PerValue: ValueLimit{Label: "job", Series: 30}}}, 30},
		"another selector": {Options{SeriesLimits: SeriesLimits{Selectors: []SelectorLimit{other}}}, 100},
		"max-series":       {Options{MaxSeries: 30}, 100},
	} {
		t.Run(name, func(t *testing.T) {
			c.options.Shards = 1
			f := newFixture(t, c.options)
			ctx := model.WithLimitedHistory(t.Context())
			res, err := f.Append(ctx, pods("m", 0, 100, start.Add(-importedAge)))
			require.NoError(t, err)
			require.Equal(t, c.stored, res.Samples, "stored samples")
			require.Equal(t, c.stored, f.historicalSeries(), "historical series")
			require.Len(t, res.Rejected, 100-c.stored)
			for _, r := range res.Rejected {
				require.ErrorIs(t, r.Err, model.ErrSeriesLimit)
				require.ErrorContains(t, r.Err, "exempt only for an admin")
			}
			f.stores(pods("m", 100, 130, start), 30, "")

			res, err = f.Append(ctx, pods("m", 0, 100, start.Add(time.Minute-importedAge)))
			require.NoError(t, err)
			require.Equal(t, c.stored, res.Samples, "stored samples of the same series, with the active series at the limit")

			f.limiter.ExpireHistory(f.DB.opts.Clock.Now().Add(f.DB.opts.IdleAfter))
			res, err = f.Append(ctx, pods("m", 30, 60, start.Add(-importedAge)))
			require.NoError(t, errors.Join(err, res.Err()), "other series in the next period")
		})
	}
}

func TestCurrentSamplesOfHistoricalSeriesMustPassLimits(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, SeriesLimits: SeriesLimits{PerValue: ValueLimit{Label: "job", Series: 30, Setting: "tenant-limits"}}})
	f.stores(pods("m", 0, 20, start), 20, "")
	require.NoError(t, f.importHistory(pods("m", 100, 130, start.Add(-importedAge))))
	f.stores(pods("m", 100, 130, start), 10, "tenant-limits")

	require.NoError(t, f.sweep(t.Context()))
	require.Zero(t, f.historicalSeries(), "historical series after they have received current samples")
	f.stores(pods("m", 100, 130, start.Add(time.Second)), 10, "tenant-limits")
	require.Equal(t, 30, f.Stats().Series, "active series")

	require.NoError(t, f.importHistory(pods("m", 200, 230, start.Add(-importedAge))))
	f.stores(pods("m", 200, 230, start), 0, "tenant-limits")
	require.NoError(t, f.sweep(t.Context()))
	require.Equal(t, 30, f.historicalSeries(), "historical series whose current samples were rejected")
}

func TestLimitsApplyDuringAnImport(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, MaxSeries: 30})
	f.stores(pods("m", 0, 30, start), 30, "")
	require.NoError(t, f.importHistory(pods("m", 100, 200, start.Add(-importedAge))), "an import into a full server")
	f.stores(pods("m", 30, 40, start), 0, "max-series")
	require.ErrorIs(t, f.importHistory(pods("m", 30, 40, start)), model.ErrSeriesLimit, "current samples in an import")
}

func TestHistoryIsEvictedAfterAnImport(t *testing.T) {
	f := newFixture(t, Options{})
	f.stores(pods("m", 0, 10, start), 10, "")
	require.NoError(t, f.importHistory(pods("m", 0, 100, start.Add(-importedAge))))
	require.NoError(t, f.sweep(t.Context()))
	require.Equal(t, 90, f.historicalSeries(), "historical series during the import")

	f.historyWritten.Store(new(start.Add(-importPause)))
	require.NoError(t, f.sweep(t.Context()))
	require.Zero(t, f.historicalSeries(), "historical series after the import")
	require.Equal(t, 10, f.Stats().Series, "active series")
	f.flush()
	require.Zero(t, f.limiter.HistoryBytes(), "memory of historical series after a flush")
}

// TestImportLargerThanMemory imports 40 times as many bytes of series as SeriesBytes.
//
//tier:long
func TestImportLargerThanMemory(t *testing.T) {
	const batches, perBatch = 8, 500
	f := newFixture(t, Options{SeriesBytes: 1_000_000})
	waits := 0
	for i := range batches {
		b := wideSeries("old", i*perBatch, (i+1)*perBatch, start.Add(-importedAge))
		err := f.importHistory(b)
		f.stores(pods("live", i, i+1, start), 1, "")
		if errors.Is(err, model.ErrHistoryFull) {
			waits++
			require.NoError(t, f.sweep(t.Context()))
			require.NoError(t, f.flushDue(t.Context(), slices.Repeat([]time.Time{start}, f.opts.Shards)))
			err = f.importHistory(b)
		}
		require.NoError(t, err, "batch %d", i)
		require.Less(t, f.limiter.HistoryBytes(), int64(22<<20), "memory of historical series")
	}
	require.Positive(t, waits, "number of times that the import had to wait")
	require.Len(t, f.read(labels.MustNewMatcher(labels.MatchEqual, "__name__", "old")), batches*perBatch)
}
