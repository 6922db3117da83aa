package rules

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

const lateSenderRules = `groups:
- name: targets
  rules:
  - {alert: Watchdog, expr: vector(1)}
  - {alert: Down, expr: up == 0}
  - {alert: QueueIsLong, expr: 'last_over_time(aws_queue_length[15m]) > 100'}
  - {record: "all:up", expr: 'count(count_over_time(up[10s]))'}
- name: meta
  rules:
  - {alert: SomethingFires, expr: 'ALERTS{alertname=~"Down|Watchdog"}'}`

// The target of the healthy sender is down between these times since the start.
const (
	targetFails    = 8 * time.Minute
	targetRecovers = 10 * time.Minute
)

// deliver stores a sample of a series for every 5 seconds between two times since the start. Like Prometheus, it repeats the
// series for each sample.
func (p *process) deliver(series labels.Labels, v float64, from, to time.Duration) {
	b := &model.Batch{}
	for at := from; at <= to; at += 5 * time.Second {
		addFloat(b, series, p.start.Add(at).UnixMilli(), v)
	}

	_, err := p.m.o.Arrivals.Observing(p.data).Append(p.t.Context(), b)
	require.NoError(p.t, err)
}

// alertChanges runs a healthy sender, and calls other every 5 seconds. It returns when each alert started and stopped firing,
// and the number of targets that was recorded over time.
func alertChanges(t *testing.T, other func(p *process, now time.Duration)) (changes map[string][]time.Duration, targets []string) {
	changes = map[string][]time.Duration{}
	withRepair(t, time.Hour, func(p *process) {
		p.set(lateSenderRules)
		for now := time.Duration(0); now < 12*time.Minute; now += time.Second {
			time.Sleep(time.Until(p.start.Add(now)))
			synctest.Wait()

			if now%(5*time.Second) == 0 {
				up := 1.0
				if now >= targetFails && now < targetRecovers {
					up = 0
				}
				p.deliver(labels.FromStrings("__name__", "up", "instance", "a"), up, now, now)
				other(p, now)
			}

			for _, name := range []string{"Down", "SomethingFires"} {
				wasFiring := len(changes[name])%2 == 1
				if slices.Contains(p.firing(), name+" a") != wasFiring {
					changes[name] = append(changes[name], now)
				}
			}
		}
		targets = p.runs("all:up")
	})
	return changes, targets
}

//tier:long
func TestLateSenderDoesNotDelayOtherAlerts(t *testing.T) {
	up := labels.FromStrings("__name__", "up", "instance", "b")
	alwaysLate := func(series labels.Labels) func(*process, time.Duration) {
		return func(p *process, now time.Duration) { p.deliver(series, 1, now-5*time.Minute, now-5*time.Minute) }
	}

	// The sender pauses for two minutes, and catches up at twice its normal speed until just before the target fails.
	paused := func(p *process, now time.Duration) {
		const (
			pauseStart = targetFails - 250*time.Second
			pauseEnd   = pauseStart + 2*time.Minute
		)
		switch backlog := pauseStart + 2*(now-pauseEnd); {
		case now < pauseStart || backlog >= now:
			p.deliver(up, 1, now, now)
		case now >= pauseEnd:
			p.deliver(up, 1, backlog, backlog+5*time.Second)
		}
	}

	want, _ := alertChanges(t, func(*process, time.Duration) {})
	for name, c := range map[string]struct {
		other   func(*process, time.Duration)
		targets []string // if not nil, the repaired results
	}{
		"always five minutes late": {other: alwaysLate(up), targets: []string{"2", "1"}},
		"CloudWatch":               {other: alwaysLate(labels.FromStrings("__name__", "aws_queue_length"))},
		"paused":                   {other: paused, targets: []string{"2"}},
		"an HA twin": {other: func(p *process, now time.Duration) {
			p.deliver(labels.FromStrings("__name__", "up", "__replica__", "0", "instance", "b"), 1, now, now)
			alwaysLate(labels.FromStrings("__name__", "up", "__replica__", "1", "instance", "b"))(p, now)
		}},
		"one write of old samples": {other: func(p *process, now time.Duration) {
			if now == targetFails {
				p.deliver(up, 1, now-4*time.Minute, now)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			got, targets := alertChanges(t, c.other)
			t.Log(got, "instead of", want)

			for _, alert := range []string{"Down", "SomethingFires"} {
				require.Len(t, got[alert], 2, alert)
				for i, at := range got[alert] {
					require.LessOrEqual(t, at-want[alert][i], 10*time.Second, alert)
				}
			}
			if c.targets != nil {
				require.Equal(t, c.targets, targets)
			}
		})
	}
}

func TestReaderOfGroupWithOffsetDoesNotWait(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		p.set(`groups:
- {name: a, query_offset: 0s, rules: [{alert: Down, expr: up == 0}]}
- {name: b, rules: [{alert: SomethingFires, expr: 'ALERTS{alertname="Down"}'}]}`)
		for now := time.Duration(0); now < 3*time.Minute; now += 5 * time.Second {
			p.until(now)
			p.deliver(labels.FromStrings("__name__", "up", "instance", "a"), 0, now-45*time.Second, now-45*time.Second)
		}
		require.LessOrEqual(t, p.m.list()[1].inputWait(), time.Second)
	})
}
