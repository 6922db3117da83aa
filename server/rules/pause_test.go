package rules

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// pausableClock imitates a paused process, whose timers expire only when it resumes.
type pausableClock struct {
	clock.Real
	resumeAt atomic.Int64 // in Unix nanoseconds
}

func (c *pausableClock) pause(d time.Duration) { c.resumeAt.Store(time.Now().Add(d).UnixNano()) }

func (c *pausableClock) After(d time.Duration) (<-chan time.Time, func()) {
	expired := make(chan time.Time, 1)
	timer := time.AfterFunc(d, func() {
		time.Sleep(time.Until(time.Unix(0, c.resumeAt.Load())))
		expired <- time.Now()
	})
	return expired, func() { timer.Stop() }
}

func TestPauseChangesNoAlert(t *testing.T) {
	const file = `groups: [{name: g, rules: [
		{alert: Down, expr: 'last_over_time(up{instance="a"}[30s]) == 0', for: 10s},
		{alert: Spike, expr: 'up{instance="b"} == 0', for: 1m},
		{alert: Absent, expr: 'absent_over_time(up[30s])'}]}]`
	check := func(p *process, clocks ...*pausableClock) {
		p.until(110*time.Second, "a=0", "b=1")
		p.until(2*time.Minute, "a=0", "b=0")
		for _, c := range clocks {
			c.pause(time.Minute)
		}
		p.until(190 * time.Second)
		p.until(200*time.Second, "a=0", "b=0")
		p.until(5*time.Minute, "a=0", "b=1")
		require.Equal(p.t, []string{"Down a"}, p.firing())
		require.Len(p.t, p.mu.ends, 1, "no other alert was ever sent")
		p.until(6 * time.Minute)
		require.Equal(p.t, []string{"Absent other", "Down a"}, p.firing(), "a later gap delays no new alert")
	}
	t.Run("standalone", func(t *testing.T) {
		inBubble(t, func(p *process) {
			p.set(file)
			check(p, &p.clock)
		})
	})
	t.Run("all nodes", func(t *testing.T) {
		inCluster(t, file, func(p *process, c *testCluster) {
			c.assign("g", 0)
			check(p, &c.nodes[0].pausableClock, &c.nodes[1].pausableClock, &c.nodes[2].pausableClock)
		})
	})
}

func TestPauseOfOneNodeDelaysNoResolution(t *testing.T) {
	inCluster(t, outageRules, func(p *process, c *testCluster) {
		c.assign("g", 1)
		p.until(time.Minute, "a=0")
		c.nodes[0].pause(9 * time.Minute)
		p.until(11*time.Minute, "a=0")
		c.assign("g", 0)
		require.Equal(p.t, []string{"Down a"}, p.firing())
		p.until(12*time.Minute, "a=1")
		require.Empty(p.t, p.firing())
	})
}

// The process evaluates once between pauses.
func TestRepeatedPausesDoNotCountTowardFor(t *testing.T) {
	inBubble(t, func(p *process) {
		p.readOnly.Store(true) // The gap does not depend on which goroutine resumes first.
		query := p.m.o.Query
		p.m.o.Query = func(ctx context.Context, expr string, at time.Time) (promql.Vector, error) {
			if time.Since(p.start) < 10*time.Minute {
				p.clock.pause(100 * time.Second)
			}
			return query(ctx, expr, at)
		}
		p.set(`groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 3m}]}]`)
		p.until(10*time.Minute, "a=0")
		require.Empty(p.t, p.firing())
		p.until(15*time.Minute, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// The timers of a suspended machine stop, so Watch continues to sleep after the wall clock has advanced.
func TestSuspensionIsAnOutageBeforeTheNextCheck(t *testing.T) {
	inCluster(t, "groups: []", func(p *process, c *testCluster) {
		n := c.nodes[0]
		o := &Outages{Tolerance: time.Hour, Grace: 10 * time.Minute}
		go o.Watch(p.t.Context(), n, topology.Standalone{}, func(context.Context) error { return nil })
		p.until(time.Minute)
		require.Equal(p.t, 55*time.Second, o.log().AvailableFor())
		require.Empty(p.t, o.history())

		n.offset.Store(int64(20 * time.Minute))
		require.Zero(p.t, o.log().AvailableFor())
		require.True(p.t, o.history().Ongoing())
		p.until(2 * time.Minute)
		require.Equal(p.t, 20*time.Minute+5*time.Second, o.history().Downtime(p.start, n.Now()))

		n.offset.Store(0)
		p.until(4 * time.Minute)
		require.Equal(p.t, time.Minute+5*time.Second, o.history().Downtime(p.start, n.Now()), "the clock was wrong for only a minute")
	})
}

// A standby restarts eight minutes after its primary has failed, and is promoted a minute later.
func TestRecordedOutageIncludesAShorterOne(t *testing.T) {
	inBubble(t, func(p *process) {
		p.until(8 * time.Minute)
		p.restart("groups: []")
		p.until(9 * time.Minute)
		p.m.o.Outages.Record(p.start, time.Now())
		p.until(17 * time.Minute)
		require.Len(p.t, p.m.o.Outages.history(), 1)
		require.Equal(p.t, 9*time.Minute, p.m.o.Outages.history().Downtime(p.start, time.Now()))
	})
}
