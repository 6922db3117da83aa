package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

// expiringContext is canceled during a given lookup of a value. Lookups reach it through all derived contexts, and
// every layer of a query makes some.
type expiringContext struct {
	context.Context
	cancel  context.CancelFunc
	lookups atomic.Int64 // until the cancellation
}

func (c *expiringContext) Value(key any) any {
	if c.lookups.Add(-1) == 0 {
		c.cancel()
	}
	return c.Context.Value(key)
}

// The handover of a rule group cancels its query. A partial result would end alerts.
func TestCanceledQueryFailsOrIsComplete(t *testing.T) {
	threeShards := func(o *engine.Options) { o.Shards = 3 }
	withFleet(t, "----", Options{}, func(t *testing.T, f *fleet) {
		c := newRepeatFleet(f, rand.New(rand.NewPCG(1, 1)))
		writeTargets := func() {
			b := &model.Batch{}
			for i := range 12 {
				key := model.AppendKey(nil, labels.FromStrings("__name__", "up", "instance", fmt.Sprint(i)))
				b.Series = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1})
				b.T = append(b.T, time.Now().UnixMilli())
				b.V = append(b.V, float64(i))
			}
			c.Append(b)
			time.Sleep(time.Second)
		}
		writeTargets()
		c.Flush()
		writeTargets()
		for _, expr := range []string{`up`, `last_over_time(up{instance="1"}[10s])`, `count_over_time(up{instance=~"1.*"}[10s])`,
			`count(up)`, `sum(up)`, `up == on (instance) up`, `absent(up)`, `topk(1, up)`} {
			q := querytest.Query{Expr: expr, End: time.Now()}
			complete, err := c.evaluate(t.Context(), q)
			require.NoError(t, err)
			want := complete.String()
			complete.Close()
			for lookups, canceled := int64(1), true; canceled; lookups++ {
				ctx := &expiringContext{}
				ctx.Context, ctx.cancel = context.WithCancel(t.Context())
				ctx.lookups.Store(lookups)
				if res, err := c.evaluate(ctx, q); err == nil {
					require.Equal(t, want, res.String(), "%s, canceled in lookup %d", expr, lookups)
					res.Close()
				}
				canceled = ctx.Err() != nil
				ctx.cancel()
			}
		}
	}, threeShards)
}
