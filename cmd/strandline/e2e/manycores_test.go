package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// TestManyCoresServeWhatTwoServe sends queries with long windows to a server in a 512 MiB container. With 64 cores,
// it must return the same results as with two, and stay within the limit, even if it may use all of them.
//
//tier:cores
func TestManyCoresServeWhatTwoServe(t *testing.T) {
	if race {
		t.Skip("the race detector multiplies memory use")
	}
	dir, end := t.TempDir(), time.Now()
	writeMonths(t, dir, end)

	queries := []string{
		`max(quantile_over_time(0.5, x{i=~"long.*"}[90d]))`,
		`max(quantile_over_time(0.5, x[90d]))`, // The short series come first, so all workers start.
		`sum(increase(x[30d]))`,
		`sum(stddev_over_time(x[90d]) / deriv(x[60d]))`,
		`max(max_over_time(rate(x[1m])[90d:30s]))`,
	}
	results := map[string]string{}
	for _, cores := range []string{"2", "64"} {
		t.Setenv("GOMAXPROCS", cores)
		s := serveInContainer(t, program, "--data", dir, "--query-timeout", "10m", "--auto-gomaxprocs=false")
		for _, expr := range queries {
			r := heavyRead{route: "/api/v1/query", params: form("query", expr, "time", end.Unix(), "nocache", 1)}
			status, text := r.sendWhenIdle(t, s)
			require.Equal(t, http.StatusOK, status, "%s with %s cores: %s", expr, cores, text)
			t.Logf("%s with %s cores: peak %d MiB", expr, cores, checkPeak(t, s)>>20)

			if want, ok := results[expr]; ok {
				assert.Equal(t, want, text, expr)
			}
			results[expr] = text
		}

		crowd := heavyRead{route: "/api/v1/query", params: form("query", queries[1], "nocache", 1)}
		crowd.sendCrowd(t, s, true)
		s.terminate(t)
	}
}

// TestCoresSuitMemoryLimit checks GOMAXPROCS in a 512 MiB container on a large host.
//
//tier:cores
func TestCoresSuitMemoryLimit(t *testing.T) {
	t.Setenv("GOMAXPROCS", "64")
	for want, flags := range map[int][]string{4: nil, 64: {"--auto-gomaxprocs=false"}} {
		s := serveInContainer(t, program, flags...)

		var info struct{ GOMAXPROCS int }
		require.NoError(t, getJSON(t.Context(), s.base+"/api/v1/status/runtimeinfo", &info))
		require.Equal(t, want, info.GOMAXPROCS)
		s.terminate(t)
	}
}

// writeMonths stores 64 counters for 90 days and 64 for the last day, with a sample about every 15 seconds.
func writeMonths(t *testing.T, dir string, end time.Time) {
	t.Helper()
	const days, series, interval = 90, 64, 15 * time.Second
	db, err := engine.Open(dir, &engine.Options{Retention: -1, MinFreeBytes: -1})
	require.NoError(t, err)

	r := rand.New(rand.NewPCG(1, 2))
	for age := days; age > 0; age-- {
		var times []int64
		from := end.Add(-time.Duration(age) * 24 * time.Hour)
		for offset := time.Duration(0); offset < 24*time.Hour; offset += interval {
			times = append(times, from.Add(offset).UnixMilli()+r.Int64N(8))
		}

		b := &model.Batch{}
		add := func(name string) {
			key := model.AppendKey(nil, labels.FromStrings("__name__", "x", "i", name))
			b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + len(times)})
			b.T = append(b.T, times...)
			for _, at := range times {
				b.V = append(b.V, float64(at/1000+r.Int64N(10)))
			}
		}
		for i := range series {
			add(fmt.Sprint("long", i))
			if age == 1 {
				add(fmt.Sprint("brief", i))
			}
		}
		_, err := db.Append(t.Context(), b)
		require.NoError(t, err)
	}
	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Maintain(t.Context()))
	require.NoError(t, db.Close())
}
