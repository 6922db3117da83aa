package scraper

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

type appendFunc func(context.Context, *model.Batch) (model.AppendResult, error)

func (f appendFunc) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	return f(ctx, b)
}

// fleet is a scraper with targets that are scraped every second, in virtual time.
type fleet struct {
	targets      int
	fsync        time.Duration
	responseTime time.Duration

	recorder
	scraper *Scraper
	log     syncBuffer
}

// run starts the scraper, and returns after a duration.
func (f *fleet) run(t *testing.T, d time.Duration) {
	var addresses []string
	for i := range f.targets {
		addresses = append(addresses, fmt.Sprintf("t%d.invalid", i))
	}
	c, err := load(t, promconfig.Sources{}, fmt.Sprintf(
		"scrape_configs: [{job_name: j, scrape_interval: 1s, static_configs: [{targets: [%s]}]}]", strings.Join(addresses, ",")))
	require.NoError(t, err)
	c.Clients["j"] = &http.Client{Transport: f}
	f.samples = map[string][]chunks.Sample{}
	f.scraper = New(Options{Appender: f, MemoryBytes: 100 << 20, Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
	t.Cleanup(f.scraper.Close)
	require.NoError(t, f.scraper.Apply(c))
	time.Sleep(d)
	synctest.Wait()
}

func (f *fleet) RoundTrip(r *http.Request) (*http.Response, error) {
	if !clock.Sleep(r.Context(), clock.Real{}, f.responseTime) {
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/plain"}}, Body: io.NopCloser(strings.NewReader("a 1\n"))}, nil
}

// Append waits for the fsync in progress and for the next one, like the group commit of a busy WAL.
func (f *fleet) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), f.fsync)+f.fsync)
	return f.recorder.Append(ctx, b)
}

func TestAllScrapesAreStoredWithSlowFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{targets: 300, fsync: 250 * time.Millisecond}
		f.run(t, 20*time.Second)
		require.Len(t, f.samples, 6*f.targets)
		for _, samples := range f.samples {
			require.GreaterOrEqual(t, len(samples), 18) // without the first interval and the scrape in flight
			for i, s := range samples {
				require.Equal(t, samples[0].T()+1000*int64(i), s.T())
			}
		}
		require.LessOrEqual(t, f.batches, 20*10+10, "one write per round, except for the first targets")
	})
}

func TestRoundPeriod(t *testing.T) {
	require.Equal(t, maxRoundPeriod, roundPeriod(time.Minute, 2000))
	require.Equal(t, 100*time.Millisecond, roundPeriod(time.Second, 2000))
	require.Zero(t, roundPeriod(15*time.Second, 10))
	require.Zero(t, roundPeriod(time.Millisecond, 2000))
}

// numberedBatch returns a batch in which every value is n. Its last series has no reference, like a stale marker.
func numberedBatch(n int64) *model.Batch {
	key := model.AppendKey(nil, labels.FromStrings("n", fmt.Sprint(n)))
	return &model.Batch{
		Series:    []model.BatchSeries{{Key: key, HTo: 1, ETo: 1}, {Key: key, To: 1}},
		Refs:      []*model.SeriesRef{new(model.NewSeriesRef(string(key)))},
		T:         []int64{n},
		V:         []float64{float64(n)},
		Hist:      []model.HistogramSample{{T: n, H: &histogram.Histogram{}}},
		Exemplars: []model.Exemplar{{T: n}},
		Metadata:  []model.Metadata{{Metric: fmt.Sprint(n)}},
	}
}

// appendMerged writes three numbered batches in the same round.
func appendMerged(t *testing.T, to appendFunc) (results [3]model.AppendResult, errs [3]error) {
	synctest.Test(t, func(t *testing.T) {
		var m merger
		var wg sync.WaitGroup
		for n := range int64(3) {
			wg.Go(func() { results[n], errs[n] = m.append(t.Context(), to, numberedBatch(n)) })
			synctest.Wait()
		}
		wg.Wait()
	})
	return results, errs
}

func TestMergedScrapesKeepTheirSamplesAndRejections(t *testing.T) {
	results, errs := appendMerged(t, func(_ context.Context, b *model.Batch) (model.AppendResult, error) {
		for n := range 3 {
			want, first, second := numberedBatch(int64(n)), b.Series[2*n], b.Series[2*n+1]
			assert.Equal(t, want.Hist, b.Hist[first.HFrom:first.HTo])
			assert.Equal(t, want.Exemplars, b.Exemplars[first.EFrom:first.ETo])
			assert.Equal(t, want.T, b.T[second.From:second.To])
			assert.Equal(t, want.V, b.V[second.From:second.To])
			assert.Equal(t, want.Refs[0], b.Ref(2*n, first.Key))
			assert.Equal(t, want.Metadata[0], b.Metadata[n])
		}
		return model.AppendResult{
			Rejected:    []model.Rejection{{Series: 2, Err: model.ErrTooOld}, {Series: 5, Err: model.ErrSeriesLimit}},
			Undescribed: []model.MetadataRejection{{Metadata: 1, Err: model.ErrBadMetadata}},
		}, nil
	})
	require.Zero(t, errs)
	require.Equal(t, [3]model.AppendResult{
		{},
		{Rejected: []model.Rejection{{Err: model.ErrTooOld}}, Undescribed: []model.MetadataRejection{{Err: model.ErrBadMetadata}}},
		{Rejected: []model.Rejection{{Series: 1, Err: model.ErrSeriesLimit}}},
	}, results)
}

func TestInvalidScrapeDoesNotFailItsRound(t *testing.T) {
	_, errs := appendMerged(t, func(_ context.Context, b *model.Batch) (model.AppendResult, error) {
		if b.T[0] == 0 {
			return model.AppendResult{}, ingest.ErrTooLarge
		}
		return model.AppendResult{}, nil
	})
	require.Equal(t, [3]error{ingest.ErrTooLarge}, errs)
}

func TestSmallWritesAreLimitedByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{targets: 1500, fsync: time.Hour}
		f.run(t, 5*time.Second)
		require.LessOrEqual(t, f.scraper.memory.writing.Load(), int64(minSmallWrites))
		require.Greater(t, f.scraper.memory.writing.Load(), int64(minSmallWrites-smallTarget))
		f.scraper.Close()
		require.Zero(t, f.scraper.WriteBytes())
	})
}

func TestMergedBatchKeepsStarts(t *testing.T) {
	var merged model.Batch
	for _, starts := range [][]int64{nil, {1, 2}, nil, {0, 3}, nil} {
		appendBatch(&merged, &model.Batch{T: []int64{5, 6}, V: []float64{7, 8}, ST: starts})
	}
	require.Equal(t, []int64{0, 0, 1, 2, 0, 0, 0, 3, 0, 0}, merged.ST)
}
