package exec_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// BenchmarkQueries asks a storage with a day of 200 series and half an hour of 20,000.
func BenchmarkQueries(b *testing.B) {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1, FlushInterval: 1000 * time.Hour, HeadBytes: 4 << 30})
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	end := time.Unix(1_700_000_000, 0)
	fillCounters(b, db, "long", 200, end, 24*time.Hour, 15*time.Second)
	if err := db.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
	fillCounters(b, db, "wide", 20_000, end, 30*time.Minute, 10*time.Second)
	e, err := query.New(db, nil)
	if err != nil {
		b.Fatal(err)
	}
	for _, q := range []struct {
		expr       string
		span, step time.Duration
	}{
		{`sum(rate(wide[5m]))`, 15 * time.Minute, 15 * time.Second},
		{`sum by (host) (rate(wide[5m]))`, 15 * time.Minute, 15 * time.Second},
		{`count(wide > 10)`, 0, 0},
		{`wide / wide`, 15 * time.Minute, 15 * time.Second},
		{`rate(long[1h])`, 18 * time.Hour, 10 * time.Minute},
		{`avg_over_time(long[6h])`, 18 * time.Hour, 10 * time.Minute},
		{`max_over_time(long[6h])`, 18 * time.Hour, 10 * time.Minute},
		{`stddev_over_time(long[6h])`, 18 * time.Hour, 10 * time.Minute},
		{`predict_linear(long[6h], 60)`, 18 * time.Hour, 10 * time.Minute},
		{`quantile_over_time(0.9, long[1h])`, 100 * time.Minute, 10 * time.Second},
	} {
		b.Run(q.expr, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				var res *query.Result
				var err error
				if q.step == 0 {
					res, err = e.Instant(context.Background(), q.expr, end, query.QueryOptions{})
				} else {
					res, err = e.Range(context.Background(), q.expr, end.Add(-q.span), end, q.step, query.QueryOptions{})
				}
				if err != nil {
					b.Fatal(err)
				}
				res.Close()
			}
		})
	}
}

// fillCounters stores counters that go up by broken numbers.
func fillCounters(b *testing.B, db *engine.DB, name string, series int, end time.Time, span, interval time.Duration) {
	b.Helper()
	keys := make([][]byte, series)
	for i := range keys {
		keys[i] = model.AppendKey(nil, labels.FromStrings("__name__", name, "host", fmt.Sprint("host-", i%50), "i", fmt.Sprint(i)))
	}
	batch := &model.Batch{}
	for at, n := end.Add(-span), 0; !at.After(end); at, n = at.Add(interval), n+1 {
		batch.Reset()
		for i, key := range keys {
			batch.Series = append(batch.Series, model.BatchSeries{Key: key, From: i, To: i + 1})
			batch.T, batch.V = append(batch.T, at.UnixMilli()), append(batch.V, float64(n)*1.1+float64(i))
		}
		if _, err := db.Append(context.Background(), batch); err != nil {
			b.Fatal(err)
		}
	}
}
