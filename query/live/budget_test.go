package live_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// newBudgetRig returns a rig with a budget, and with one sample per second of the metric m until now.
func newBudgetRig(t *testing.T, bytes int64, series, seconds int) (*rig, *budget.Budget) {
	b := budget.New(budget.Options{Bytes: bytes})
	r := newRig(t, live.Options{Delay: -1, Budget: b})
	batch := &model.Batch{}
	for i := range series {
		key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "s", fmt.Sprint(i)))
		batch.Series = append(batch.Series, model.BatchSeries{Key: key, From: i * seconds, To: (i + 1) * seconds})
		for age := seconds - 1; age >= 0; age-- {
			batch.T, batch.V = append(batch.T, start.UnixMilli()-int64(age)*1000), append(batch.V, float64(i+age))
		}
	}
	r.append(batch)
	return r, b
}

// step advances the clock by a second, and waits until each client has the new step or has ended.
func (r *rig) step(clients ...*client) (now int64) {
	r.clock.Advance(time.Second)
	now = r.clock.Now().UnixMilli()
	for _, c := range clients {
		eventually(r.t, func() bool {
			for _, ev := range c.Poll(nil) {
				c.take(ev)
			}
			return c.lastT >= now || c.Err() != nil
		})
	}
	return now
}

func eventually(t testing.TB, ok func() bool) {
	t.Helper()
	require.Eventually(t, ok, 30*time.Second, 100*time.Microsecond)
}

func TestWindowsBeyondBudgetUseEngine(t *testing.T) {
	const bytes = 32 << 20
	r, b := newBudgetRig(t, bytes, 100, 1000) // windows of about 2.4 MB
	var clients []*client
	for i := range 20 {
		c := r.subscribe(live.Request{Query: fmt.Sprintf("sum(avg_over_time(m[%ds]))", 2000+i), Client: "ann"})
		clients = append(clients, c)
		r.step(clients...)
	}
	now := r.step(clients...)
	for _, c := range clients {
		require.NoError(t, c.Err())
		c.check(now)
	}
	require.Equal(t, 2, r.hub.Stats().Incremental, "3/16 of the budget hold two evaluations")
	other := r.subscribe(live.Request{Query: "sum(avg_over_time(m[1h]))", Client: "bob"})
	r.step(other)
	require.Equal(t, live.ModeIncremental, other.Info().Mode, "another client has its own share")
	require.NoError(t, r.hub.Close())
	require.Empty(t, b.Status().Reads)
}

//tier:long
func TestResultsBeyondBudgetEndQueries(t *testing.T) {
	const bytes = 16 << 20
	r, b := newBudgetRig(t, bytes, 500, 1) // 60 steps within the horizon are about 1.5 MB
	small := r.subscribe(live.Request{Query: `m{s="1"}`, Client: "bob"})
	var clients []*client
	for i := range 10 {
		clients = append(clients, r.subscribe(live.Request{Query: fmt.Sprintf("last_over_time(m[%dm])", 10+i), Client: "ann"}))
	}
	for range 70 {
		r.step(append(clients, small)...)
	}
	require.NoError(t, small.Err())
	running := 0
	for _, c := range clients {
		if c.Err() == nil {
			running++
		} else {
			require.ErrorIs(t, c.Err(), model.ErrOverloaded)
		}
	}
	require.True(t, running >= 1 && running <= 4, "%d queries are running in 3/8 of the budget", running)
	for _, c := range append(clients, small) {
		c.Close()
	}
	eventually(t, func() bool { r.clock.Advance(time.Second); return len(b.Status().Reads) == 0 })
}

func TestCanceledReadEndsQuery(t *testing.T) {
	r, b := newBudgetRig(t, 16<<20, 1, 1)
	c := r.subscribe(live.Request{Query: "m", Client: "ann"})
	r.step(c)
	reads := b.Status().Reads
	require.Len(t, reads, 1)
	require.Equal(t, budget.Request{Client: "ann", What: "m"}, reads[0].Request)
	cause := errors.New("canceled by the test")
	b.Cancel(reads[0].ID, cause)
	eventually(t, func() bool { return len(b.Status().Reads) == 0 })
	require.ErrorIs(t, c.Err(), cause)
	again := r.subscribe(live.Request{Query: "m", Client: "ann"})
	again.check(r.step(again))
}

func TestSampleBackfillBeyondBudget(t *testing.T) {
	r, _ := newBudgetRig(t, 16<<20, 100, 1000)
	c := r.subscribe(live.Request{Query: "m", Samples: true, Backfill: time.Hour})
	eventually(t, func() bool {
		return slices.ContainsFunc(c.Poll(nil), func(ev live.Event) bool { return errors.Is(ev.Err, model.ErrLimit) })
	})
	require.NoError(t, c.Err())
}

func TestLimitedClientLeavesQueries(t *testing.T) {
	r := newRig(t, live.Options{MaxQueries: 8})
	started := func(client string, limited bool) (n int) {
		for ; ; n++ {
			if _, err := r.hub.Subscribe(t.Context(), live.Request{Query: fmt.Sprint(client, n), Client: client, Limited: limited}); err != nil {
				require.ErrorIs(t, err, model.ErrOverloaded)
				return n
			}
		}
	}
	require.Equal(t, []int{4, 2, 2}, []int{started("ann", true), started("bob", true), started("admin", false)})
}

func TestCompiledMatchersAreCharged(t *testing.T) {
	r, b := newBudgetRig(t, 16<<20, 1, 1)
	subscribe := func(i int, pattern string) error {
		_, err := r.hub.Subscribe(t.Context(), live.Request{Query: fmt.Sprintf("m%d{a=~`%s`}", i, pattern), Client: "ann"})
		return err
	}
	large := strings.Repeat("[a-z]{1000}", 14) // two copies use more than 1 MB
	for i := range 3 {
		require.NoError(t, subscribe(i, large))
	}
	require.ErrorIs(t, subscribe(3, large), model.ErrOverloaded)
	require.ErrorContains(t, subscribe(4, strings.Repeat(`host\.example|`, 10_000)), "shorten the regular expressions")
	require.NoError(t, r.hub.Close())
	require.Empty(t, b.Status().Reads)
}
