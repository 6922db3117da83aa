package rules

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// restartWithDiscovery restarts the process, which waits for discovery until the result is set to false.
func (p *process) restartWithDiscovery(file string) (starting *atomic.Bool) {
	starting = &atomic.Bool{}
	starting.Store(true)
	p.m.Close()
	p.open()
	synctest.Wait()
	p.m.o.Starting = starting.Load
	p.set(file)
	return starting
}

func TestAlertsWaitForDiscoveryAfterRestart(t *testing.T) {
	const file = `groups:
- {name: firing, rules: [{alert: Firing, expr: 'last_over_time(up[30s]) == 0'}]}
- {name: pending, rules: [{alert: Pending, expr: 'last_over_time(up[30s]) == 0', for: 20m}]}
- {name: inactive, rules: [{alert: New, expr: 'absent_over_time(up[30s])'}]}`
	inBubble(t, func(p *process) {
		p.until(10*time.Second, "a=0")
		p.set(file)
		p.until(5*time.Minute, "a=0")
		starting := p.restartWithDiscovery(file)

		p.until(7 * time.Minute)
		require.Equal(t, []string{"Firing a", "New other"}, p.firing())
		starting.Store(false)
		p.until(23*time.Minute, "a=0") // the time without evaluations does not count
		require.Equal(t, []string{"Firing a", "Pending a"}, p.firing())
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
			p.skipped.Store(&[]labels.Labels{labels.FromStrings("instance", "spike"), labels.FromStrings("instance", "lasting")})
			starting := p.restartWithDiscovery(file)
			p.until(185 * time.Second)

			starting.Store(false)
			p.skipped.Store(&[]labels.Labels{})
			p.until(195*time.Second, "spike=0", "lasting=0")
			p.until(260*time.Second, "spike=1", "lasting=0")
			require.Equal(t, []string{"Down lasting"}, p.firing())
			require.NotContains(t, p.mu.ends, "Down spike", "evaluated: %v", evaluated)
		})
	}
}

// No label of such an alert shows that it depends on a skipped target.
func TestWaitForDiscoveryDelaysAlertsWithOtherLabels(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 40s, labels: {instance: 'host-{{ $labels.instance }}'}}]}]`
	inBubble(t, func(p *process) {
		p.until(time.Minute, "spike=1", "lasting=1")
		p.set(file)
		p.until(75*time.Second, "spike=0", "lasting=0")
		starting := p.restartWithDiscovery(file)
		p.until(185 * time.Second)

		starting.Store(false)
		p.until(195*time.Second, "spike=0", "lasting=0")
		p.until(260*time.Second, "spike=1", "lasting=0")
		require.Equal(t, []string{"Down host-lasting"}, p.firing())
		require.NotContains(t, p.mu.ends, "Down host-spike")
	})
}
