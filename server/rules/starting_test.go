package rules

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestAlertsWaitForDiscoveryAfterRestart(t *testing.T) {
	const file = `groups:
- {name: firing, rules: [{alert: Firing, expr: 'last_over_time(up{instance="a"}[30s]) == 0'}]}
- {name: pending, rules: [{alert: Pending, expr: 'last_over_time(up{instance="a"}[30s]) == 0', for: 20m}]}
- {name: absent, rules: [{alert: Absent, expr: 'absent_over_time(up{instance="a"}[30s])'}]}
- {name: inactive, rules: [{alert: New, expr: 'up{instance="sent"} == 0', for: 1m}]}`
	inBubble(t, func(p *process) {
		p.until(10*time.Second, "a=0")
		p.set(file)
		p.until(5*time.Minute, "a=0", "sent=1")
		p.starting.Store(true)
		p.restart(file)

		p.until(7*time.Minute, "sent=0")
		p.restart(file) // The outage continues.
		p.until(8*time.Minute, "sent=0")
		require.Equal(t, []string{"Firing a", "New sent"}, p.firing())
		p.starting.Store(false)
		p.until(24*time.Minute, "a=0", "sent=1") // the time without evaluations does not count
		require.Equal(t, []string{"Firing a", "Pending a"}, p.firing())
	})
}

func TestGroupWaitsForDiscoveryIfTheDowntimeIsUnknown(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(outageRules)
		p.until(2*time.Minute, "a=0")
		p.m.Close()
		require.NoError(t, os.Remove(filepath.Join(p.dir, availableFile)))
		p.starting.Store(true)
		p.restart(outageRules)

		p.until(4 * time.Minute)
		p.starting.Store(false)
		p.until(5*time.Minute, "a=0")
		require.Equal(t, []string{"Down a"}, p.firing())
	})
}

// The targets of the previous process are scraped again before discovery has finished.
func TestPauseDuringDiscoveryResetsAnAlert(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 1m}]}]`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=1")
		p.until(90*time.Second, "a=0")
		p.starting.Store(true)
		p.restart(file)
		p.until(2 * time.Minute)
		p.until(3*time.Minute, "a=1")

		p.starting.Store(false)
		p.until(225*time.Second, "a=0")
		require.Empty(t, p.firing())
	})
}

// The first spike is either pending at the restart, or has not been evaluated yet.
func TestSpikesAroundDiscoveryDoNotFire(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 40s}]}]`
	for _, evaluated := range []bool{true, false} {
		inBubble(t, func(p *process) {
			p.until(time.Minute, "spike=1", "lasting=1")
			if evaluated {
				p.set(file)
			}
			p.until(75*time.Second, "spike=0", "lasting=0")
			p.starting.Store(true)
			p.restart(file)
			p.until(185 * time.Second)

			p.starting.Store(false)
			p.until(195*time.Second, "spike=0", "lasting=0")
			p.until(260*time.Second, "spike=1", "lasting=0")
			require.Equal(t, []string{"Down lasting"}, p.firing())
			require.NotContains(t, p.mu.ends, "Down spike", "evaluated: %v", evaluated)
		})
	}
}

func TestDiscoveryDoesNotDelayAlertsOnLateSamples(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 30s}]}]`
	const lag = 20 * time.Second
	inBubble(t, func(p *process) {
		sendUntil := func(d time.Duration, value float64) {
			for time.Since(p.start) < d {
				b := &model.Batch{}
				addFloat(b, labels.FromStrings("__name__", "up", "instance", "a"), time.Now().Add(-lag).UnixMilli(), value)
				_, err := p.m.o.Arrivals.Observing(p.data).Append(t.Context(), b)
				require.NoError(t, err)
				time.Sleep(5 * time.Second)
			}
		}
		p.repairWindow = new(time.Hour) // enables the wait for input
		p.restart(file)
		sendUntil(2*time.Minute, 1)
		p.m.Close()
		p.until(140 * time.Second)
		p.starting.Store(true)
		p.restart(file)

		sendUntil(190*time.Second, 1)
		sendUntil(245*time.Second, 0)
		require.Equal(t, []string{"Down a"}, p.firing())
	})
}

// One sender exits before the restart without a stale marker, and the other one continues.
func TestDiscoveryDoesNotDelayAlertsOnPushedSamples(t *testing.T) {
	const file = `groups:
- {name: aggregated, rules: [{alert: Sum, expr: 'sum(up{instance=~"ended|new"}) > 0', for: 30s}]}
- {name: pending, rules: [{alert: Pending, expr: 'up{instance="pending"} == 1', for: 3m, labels: {instance: renamed}}]}`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(time.Minute, "ended=0", "new=0", "pending=0")
		p.until(90*time.Second, "new=0", "pending=1")
		p.starting.Store(true)
		p.restart(file)

		p.until(150*time.Second, "new=0", "pending=1")
		p.until(200*time.Second, "new=1", "pending=1")
		require.Equal(t, []string{"Sum other"}, p.firing())
		p.until(210*time.Second, "new=1", "pending=1")
		p.starting.Store(false)
		p.until(270*time.Second, "new=1", "pending=1")
		require.Equal(t, []string{"Pending renamed", "Sum other"}, p.firing())
	})
}
