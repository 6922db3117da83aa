package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlertsWaitForDiscoveryAfterRestart(t *testing.T) {
	const file = `groups:
- {name: firing, rules: [{alert: Firing, expr: 'last_over_time(up[30s]) == 0'}]}
- {name: pending, rules: [{alert: Pending, expr: 'last_over_time(up[30s]) == 0', for: 20m}]}
- {name: inactive, rules: [{alert: New, expr: 'absent_over_time(up[30s])'}, {alert: Other, expr: 'absent(other)'}]}`
	inBubble(t, func(p *process) {
		p.until(10*time.Second, "a=0")
		p.set(file)
		p.until(5*time.Minute, "a=0")
		p.starting.Store(true)
		p.restart(file)

		p.until(7 * time.Minute)
		require.Equal(t, []string{"Firing a", "Other other"}, p.firing())
		p.starting.Store(false)
		p.until(23*time.Minute, "a=0") // the time without evaluations does not count
		require.Equal(t, []string{"Firing a", "Other other", "Pending a"}, p.firing())
		require.NotContains(t, p.mu.ends, "New other")
	})
}

// The first spike is either pending at the restart, or has not been evaluated yet. The targets are scraped again before the
// first evaluation after the wait.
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

// No label of the alerts shows that they depend on an undiscovered target, and a reload replaces the group that has waited.
func TestWaitForDiscoveryDelaysAlertsWithOtherLabels(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 40s, labels: {instance: 'host-{{ $labels.instance }}'}}]}]`
	inBubble(t, func(p *process) {
		p.until(time.Minute, "spike=1", "lasting=1")
		p.set(file)
		p.until(75*time.Second, "spike=0", "lasting=0")
		p.starting.Store(true)
		p.restart(file)
		p.until(185 * time.Second)

		p.set(strings.Replace(file, "for:", "annotations: {summary: changed}, for:", 1))
		p.starting.Store(false)
		p.until(195*time.Second, "spike=0", "lasting=0")
		p.until(260*time.Second, "spike=1", "lasting=0")
		require.Equal(t, []string{"Down host-lasting"}, p.firing())
		require.NotContains(t, p.mu.ends, "Down host-spike")
	})
}

// Other nodes scrape the targets, or no scrape becomes overdue.
func TestWaitForDiscoveryDelaysNoTimerOfCurrentTargets(t *testing.T) {
	const file = `groups: [{name: g, interval: 1m, rules: [{alert: Down, expr: up == 0, for: 5m}]}]`
	inBubble(t, func(p *process) {
		p.until(10*time.Second, "a=0")
		p.set(file)
		p.until(130*time.Second, "a=0")
		p.starting.Store(true)
		p.restart(file)
		p.until(190*time.Second, "a=0")
		p.starting.Store(false)
		p.until(370*time.Second, "a=0")
		require.Equal(t, []string{"Down a"}, p.firing())
	})
}
