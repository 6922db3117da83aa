package rules

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlertsWaitForDiscoveryAfterRestart(t *testing.T) {
	const file = `groups:
- {name: firing, rules: [{alert: Firing, expr: 'last_over_time(up[30s]) == 0'}]}
- {name: pending, rules: [{alert: Pending, expr: 'last_over_time(up[30s]) == 0', for: 20m}]}
- {name: inactive, rules: [{alert: New, expr: 'absent_over_time(up[30s])'}]}`
	inBubble(t, func(p *process) {
		p.until(10*time.Second, "a=0")
		p.set(file)
		p.until(5*time.Minute, "a=0")
		var starting atomic.Bool
		starting.Store(true)
		p.m.Close()
		p.open()
		synctest.Wait()
		p.m.o.Starting = starting.Load
		p.set(file)

		p.until(7 * time.Minute)
		require.Equal(t, []string{"Firing a", "New other"}, p.firing())
		starting.Store(false)
		p.until(23*time.Minute, "a=0") // the time without evaluations does not count
		require.Equal(t, []string{"Firing a", "Pending a"}, p.firing())
	})
}
