package exec_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// A repeated long window decodes less than its first evaluation, unless the query bypasses caches.
func TestLongWindowsAreCached(t *testing.T) {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1, FlushInterval: 1000 * time.Hour})
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	end := time.Unix(1_700_000_000, 0)
	data := &ruleData{db: db, rng: rand.New(rand.NewPCG(1, 1)), seconds: make([]float64, 2)}
	data.scrape(t, end.Add(-48*time.Hour), end)
	require.NoError(t, db.Flush(t.Context()))
	e, err := query.New(db, nil)
	require.NoError(t, err)

	evaluate := func(noCache bool) (result string, decoded int64) {
		res, err := e.Instant(t.Context(), "sum_over_time(queue_length[1d])", end, query.QueryOptions{Trace: true, NoCache: noCache})
		require.NoError(t, err)
		defer res.Close()
		for _, p := range res.Trace.Parts[len(res.Trace.Parts)-1].Parts {
			decoded += p.Bytes
		}
		return res.Value.String(), decoded
	}
	want, uncached := evaluate(false)
	evaluate(false) // builds the summaries
	got, decoded := evaluate(false)
	require.Equal(t, want, got, "result from summaries")
	require.Less(t, decoded, uncached/2, "decoded bytes with summaries")
	_, decoded = evaluate(true)
	require.Equal(t, uncached, decoded, "decoded bytes with NoCache")
}

// A sample limit counts all samples in the lookback of an instant selector, although only the last is needed.
func TestAllowanceCountsLookback(t *testing.T) {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1, FlushInterval: 1000 * time.Hour})
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	end := time.Unix(1_700_000_000, 0)
	data := &ruleData{db: db, rng: rand.New(rand.NewPCG(1, 1)), seconds: make([]float64, 2)}
	data.scrape(t, end.Add(-time.Hour), end)
	e, err := query.New(db, nil)
	require.NoError(t, err)

	evaluate := func(allowed int64) error {
		res, err := e.Instant(query.Allowance{Samples: allowed}.Context(t.Context()), "queue_length", end, query.QueryOptions{})
		if err == nil {
			res.Close()
		}
		return err
	}
	require.ErrorIs(t, evaluate(15), model.ErrLimit, "two series with about ten samples each")
	require.NoError(t, evaluate(20), "a limit that covers the lookback")
}
