package mempool

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// fill adds series until their limit is reached.
func (f *fixture) fill() {
	for f.balance(); f.series.Series < f.seriesLimit; f.balance() {
		f.series = seriesOf(f.series.Count + 1000)
	}
}

func (f *fixture) balanceAfter(d time.Duration) {
	time.Sleep(d)
	f.balance()
}

// addTargets adds scrape targets, and waits until they count as usual.
func (f *fixture) addTargets(bytes int64) {
	f.targets += bytes
	f.balanceAfter(detectionTime)
	f.balanceAfter(detectionTime)
}

func TestTakeoverKeepsTheLimitOfSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.degraded = true
		f.balance()
		f.degraded = false
		f.addTargets(60 * mib)
		usual := f.seriesLimit

		f.targets = 90 * mib
		f.balanceAfter(detectionTime)
		require.Equal(t, usual, f.seriesLimit, "the limit before the failure is detected")
		f.degraded = true
		f.balanceAfter(time.Hour)
		require.Equal(t, usual, f.seriesLimit, "the limit with the targets of a failed node")
		f.targets = 0
		f.balance()
		require.Equal(t, usual, f.seriesLimit, "the limit without a lease")
		f.targets = 90 * mib
		f.degraded = false
		f.balanceAfter(time.Minute)
		require.Equal(t, usual, f.seriesLimit, "the limit before the targets have moved back")
		f.balanceAfter(settleTime)
		require.InDelta(t, usual-45*mib/8*7, f.seriesLimit, mib, "the limit if the targets stay")
	})
}

func TestTargetsKeepTheirMemoryAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := newFixture(t)
		before.addTargets(90 * mib)

		f := newFixture(t)
		idle := f.seriesLimit
		require.Equal(t, before.seriesLimit, f.Restore(before.Reserved()), "the limit of series while the WAL is replayed")
		f.fill()
		require.Greater(t, f.targetLimit, before.targets, "the limit of targets after a flood of series")
		f.series = SeriesUsage{}
		f.balanceAfter(settleTime)
		require.Equal(t, idle, f.seriesLimit, "the limit of series if the targets are gone")
	})
}

func TestRulesKeepTheirMemoryInAFloodOfSeries(t *testing.T) {
	for name, req := range map[string]budget.Request{"operator": {Class: budget.Rule}, "team": {Periodic: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				evaluate := func(req budget.Request, sizes ...int64) (err error) {
					_, r := f.reads.Hold(t.Context(), req)
					for _, size := range sizes {
						err = r.Reserve(size)
					}
					r.Close()
					f.balance()
					return err
				}
				idle := f.seriesLimit
				require.NoError(t, evaluate(budget.Request{}, 150*mib))
				require.Error(t, evaluate(req, 150*mib, 150*mib))
				require.Equal(t, idle, f.seriesLimit, "the limit of series after a query, and a rule that never fits")

				require.NoError(t, evaluate(req, 150*mib))
				require.Greater(t, f.seriesLimit, idle/5*4, "the limit of series with a very large rule")
				f.balanceAfter(rulePeakPeriod)
				f.balanceAfter(rulePeakPeriod)
				require.Equal(t, idle, f.seriesLimit, "the limit of series after that rule has been deleted")

				require.NoError(t, evaluate(req, 68*mib))
				f.fill()
				f.series.Samples += f.sizes.Load().chunkBytes() - mib
				f.balance()
				require.NoError(t, evaluate(req, 68*mib), "the rule after a flood of series")
			})
		})
	}
}
