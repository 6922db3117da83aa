package rules

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// loseShard starts or ends the outage of a shard. The test omits the samples of that shard.
func (p *process) loseShard(lost bool) {
	p.unsynced.Store(lost)
	p.failing.Store(lost)
	p.unrestorable.Store(lost)
	p.partial.Store(lost)
}

func TestPartialEvaluationFiresButDoesNotResolve(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [
			{alert: Down, expr: 'last_over_time(up[30s]) == 0', for: 30s},
			{alert: Few, expr: 'count(last_over_time(up[30s])) < 3'},
			{alert: ByValue, expr: 'count(up == 0) > 1', labels: {n: '{{ $value }}'}},
			{record: instances, expr: count(up)}]}]`)
		p.until(2*time.Minute, "a=0", "b=1", "c=1")
		recorded, _ := p.series("instances")
		p.loseShard(true)
		p.until(5*time.Minute, "b=0", "c=1")
		require.Equal(t, []string{"Down a", "Down b"}, p.firing())
		rule := p.m.list()[0].rules[0]
		require.Equal(t, partialNote, rule.alerts.Active()[1].Annotations.Get(partialAnnotation))
		require.Equal(t, []string{partialNote}, rule.outcome().warnings)

		p.until(90*time.Minute, "b=1", "c=1")
		require.Equal(t, []string{"Down a", "Down b"}, p.firing())
		times, _ := p.series("instances")
		require.Equal(t, recorded, times)

		p.loseShard(false)
		p.until(105*time.Minute, "a=0", "b=1", "c=1")
		require.Equal(t, []string{"Down a"}, p.firing())
		require.False(t, rule.alerts.Active()[0].Annotations.Has(partialAnnotation))
	})
}

func TestPartialEvaluationRestartsInterruptedAlerts(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set("groups: [{name: g, rules: [{alert: Down, expr: 'last_over_time(up[30s]) == 0', for: 5m}]}]")
		p.until(time.Minute, "a=0", "b=0")
		p.loseShard(true)
		p.until(4*time.Minute, "b=1")
		p.until(6*time.Minute, "b=0")
		require.Empty(t, p.firing())
		p.loseShard(false)
		p.until(7*time.Minute, "a=0", "b=0")
		require.Empty(t, p.firing(), "the time in which the shard was lost does not count")
		p.until(8*time.Minute+40*time.Second, "a=0", "b=0")
		require.Empty(t, p.firing())
		p.until(10*time.Minute, "a=0", "b=0")
		require.Equal(t, []string{"Down a", "Down b"}, p.firing(), "an alert of the lost shard keeps its progress")
	})
}

// The state before the restart can be restored only after the outage. It must not make a firing alert pending again.
func TestPartialEvaluationAfterRestart(t *testing.T) {
	const file = "groups: [{name: g, rules: [{alert: Down, expr: 'last_over_time(up[30s]) == 0', for: 15m}]}]"
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(2*time.Minute, "a=0")
		p.loseShard(true)
		p.restart(file)
		p.until(20*time.Minute, "a=0")
		require.Equal(t, []string{"Down a"}, p.firing())
		p.loseShard(false)
		p.until(40*time.Minute, "a=0")
		require.Equal(t, []string{"Down a"}, p.firing())
	})
}
