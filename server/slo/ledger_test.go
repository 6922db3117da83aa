package slo_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// TestBudgetEqualsLedger simulates a week with four deploys per day, in which each series appears at its first request.
func TestBudgetEqualsLedger(t *testing.T) {
	const lifetime, interval = 6 * time.Hour, time.Minute
	f, r := newFixture(t), rand.New(rand.NewPCG(1, 1))
	ledger := map[string]float64{}
	for deploy := noon.Add(-7 * 24 * time.Hour); deploy.Before(noon); deploy = deploy.Add(lifetime) {
		for _, code := range []string{"200", "500"} {
			b := &model.Batch{}
			count, start := 0.0, int64(0)
			for age := interval; age <= lifetime; age += interval {
				at := deploy.Add(age).UnixMilli()
				if code == "200" {
					count += float64(1 + r.IntN(20))
				} else if r.IntN(200) == 0 {
					count++
				}
				if count == 0 {
					continue
				}
				if start == 0 {
					start = temporality.Record(temporality.Cumulative, at, at-1-r.Int64N(interval.Milliseconds()))
				}

				b.T = append(b.T, at)
				b.V = append(b.V, count)
				b.ST = append(b.ST, start)
			}

			ls := labels.FromStrings("__name__", "requests_total", "code", code, "instance", fmt.Sprint(deploy.Unix()))
			b.Series = []model.BatchSeries{{Key: model.AppendKey(nil, ls), To: len(b.T)}}
			_, err := f.store.Append(t.Context(), b)
			require.NoError(t, err)
			ledger[code] += count
		}
	}

	f.evaluate(t, valid(t, objective()))
	res, err := f.q.Instant(t.Context(), "slo:error_budget_left:ratio", noon, query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()

	left, err := res.Vector()
	require.NoError(t, err)
	require.Len(t, left, 1)
	require.InDelta(t, 1-ledger["500"]/(ledger["200"]+ledger["500"])/0.001, left[0].F, 0.01)
}
