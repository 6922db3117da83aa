package rules

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestStateIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		var generation atomic.Int64
		// An expression starts with the number of its series, which change with the generation.
		m, err := New(&Options{StateBytes: limit, Appender: appendFunc(func() {}), Queryable: storage.QueryableFunc(func(int64, int64) (storage.Querier, error) {
			return storage.NoopQuerier(), nil
		}), Query: func(_ context.Context, expr string, _ time.Time) (v promql.Vector, _ error) {
			n, err := strconv.Atoi(strings.Fields(expr)[0])
			for i := range n {
				v = append(v, promql.Sample{Metric: labels.FromStrings("id", fmt.Sprint(generation.Load(), "-", i))})
			}
			return v, err
		}})
		require.NoError(t, err)
		defer m.Close()
		var groups []GroupSpec
		// add runs a group for two intervals, and returns its first rule.
		add := func(file string, untrusted bool, rules ...Spec) *rule {
			groups = append(groups, GroupSpec{Name: fmt.Sprint(len(groups)), File: file, Interval: time.Minute, Rules: rules, untrusted: untrusted})
			m.Set(groups)
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			return m.mu.groups[groups[len(groups)-1].Key()].rules[0]
		}
		removeAll := func() {
			groups = nil
			m.Set(nil)
			time.Sleep(3 * time.Minute)
			synctest.Wait()
			require.EqualValues(t, limit, m.pool.free)
			require.Empty(t, m.pool.owners)
		}
		alert := func(expr string) Spec { return Spec{Name: "A", Alerting: true, Query: expr} }

		require.NoError(t, add("file", false, alert("2000")).outcome().err)
		removeAll()
		require.ErrorIs(t, add("a/x", true, Spec{Name: "r", Query: "5000"}).outcome().err, errStateMemory)
		require.Len(t, add("a/x", true, Spec{Name: "r", Query: "1000"}).wrote, 1000)
		require.Less(t, m.pool.free, int64(limit-100_000))
		require.ErrorIs(t, add("a/x", true, alert("10 #"+strings.Repeat("x", 100<<10))).outcome().err, errStateMemory, "each notification has the expression")
		removeAll()

		large := add("a/x", true, alert("2000"))
		firing := large.alerts.Active()
		require.ErrorIs(t, large.outcome().err, errStateMemory)
		require.InDelta(t, 500, len(firing), 100)
		add("a/x", true, alert("2000"), alert("2000"), alert("2000"))
		require.NoError(t, add("a/x", true, alert("10")).outcome().err, "large rules leave space for small ones")
		add("a/x", true, alert("60"), alert("60"), alert("60"), alert("60"), alert("60"), alert("60"))
		require.ErrorIs(t, add("a/x", true, alert("10")).outcome().err, errStateMemory)
		require.NoError(t, add("b/x", true, alert("10")).outcome().err, "an owner leaves space for the others")
		require.Positive(t, m.pool.free)
		for uri, status := range map[string]int{"alerts": 422, "rules": 422, "rules?exclude_alerts=true": 200} {
			ctx, read := budget.New(budget.Options{Bytes: limit / 2}).Hold(t.Context(), budget.Request{})
			var rc fasthttp.RequestCtx
			rc.Request.SetRequestURI("/api/v1/" + uri)
			admission.Attach(ctx, &rc)
			NewAPI(m, parser.NewParser(parser.Options{}), nil).Handle(&rc)
			require.Equal(t, status, rc.Response.StatusCode(), uri)
			read.Close()
		}
		require.Len(t, large.alerts.Active(), len(firing))
		require.Equal(t, firing[0].ActiveAt, large.alerts.Active()[0].ActiveAt, "existing alerts continue")
		removeAll()

		churn := add("a/x", true, alert("400"))
		generation.Add(1)
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, churn.outcome().err, errStateMemory, "resolved alerts are charged")
		time.Sleep(keepResolved + 2*time.Minute)
		require.NoError(t, churn.outcome().err)
		require.Len(t, churn.alerts.Active(), 400)
	})
}
