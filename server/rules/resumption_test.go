package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// stopStart is when the outage begins in these tests.
const stopStart = 7 * time.Minute

// fleet has the targets a and b, which are scraped early and late in each interval. Each has the series up and probe.
type fleet struct {
	p        *process
	interval time.Duration
	isSent   bool // a sender scrapes the targets, and delivers its backlog after an outage
	// gone has the targets that are no longer scraped, and failing those whose scrapes have only up. Neither gets stale markers.
	gone, failing []string
	backlog       model.Batch
	lag           time.Duration // of the delivered samples; it shrinks by two seconds per second
	receiver      func() *Manager
}

func newFleet(p *process, interval time.Duration) *fleet {
	return &fleet{p: p, interval: interval, receiver: func() *Manager { return p.m }}
}

// run advances to a time. The samples are stored only if delivered is set.
func (f *fleet) run(end time.Duration, delivered bool) {
	for at := time.Since(f.p.start); at < end; at += time.Second {
		for instance, phase := range map[string]time.Duration{"a": f.interval / 3, "b": f.interval - time.Second} {
			if at%f.interval == phase && (delivered || f.isSent) && !slices.Contains(f.gone, instance) {
				f.scrape(instance)
			}
		}

		if delivered {
			f.deliver()
		}
		f.p.until(at + time.Second)
	}
}

func (f *fleet) deliver() {
	f.lag = max(0, f.lag-2*time.Second)
	newest := time.Now().Add(-f.lag).UnixMilli()

	due := f.backlog
	due.Series = slices.DeleteFunc(slices.Clone(due.Series), func(s model.BatchSeries) bool { return due.T[s.From] > newest })
	if len(due.Series) == 0 {
		return
	}

	_, err := f.receiver().o.Arrivals.Observing(f.p.data).Append(f.p.t.Context(), &due)
	require.NoError(f.p.t, err)
	f.backlog.Series = f.backlog.Series[len(due.Series):]
}

func (f *fleet) scrape(instance string) {
	now := time.Now().UnixMilli()
	if slices.Contains(f.failing, instance) {
		addFloat(&f.backlog, labels.FromStrings("__name__", "up", "instance", instance), now, 0)
		return
	}
	for _, name := range []string{"up", "probe"} {
		addFloat(&f.backlog, labels.FromStrings("__name__", name, "instance", instance), now, 1)
	}
}

// stop loads the rules, and runs until the end of an outage. change is called during it.
func (f *fleet) stop(file, cause string, duration time.Duration, change func()) (end time.Duration) {
	f.run(5*time.Minute, true)
	f.p.set(file)
	f.run(stopStart, true)

	downtimes[cause](f.p, file, true)
	change()
	f.run(stopStart+duration, false)
	downtimes[cause](f.p, file, false)
	return stopStart + duration
}

// firstAfter returns how long after a time a metric first has a value.
func (p *process) firstAfter(metric, value string, after time.Duration) time.Duration {
	times, values := p.series(metric)
	for i, at := range times {
		if at >= after && values[i] == value {
			return at - after
		}
	}
	require.Fail(p.t, "no such result", "%s is never %s after %v: %v", metric, value, after, values)
	return 0
}

// runsAfter is runs for the results after a time.
func (p *process) runsAfter(metric string, after time.Duration) []string {
	times, values := p.series(metric)
	first, _ := slices.BinarySearch(times, after)
	return slices.Compact(values[first:])
}

// healthyRules returns rules that always record 2 for a fleet.
func healthyRules(interval time.Duration) (file string, metrics []string) {
	file = fmt.Sprintf(`groups:
- name: g
  interval: %[1]v
  rules:
  - {record: instant, expr: sum(probe) or vector(0)}
  - {record: rated, expr: 'count(rate(probe[%[2]v])) or vector(0)'}
  - {record: peak, expr: 'sum(max_over_time(probe[%[3]v])) or vector(0)'}
  - {record: same_group, expr: max(rated) or vector(0)}
- {name: reader, rules: [{record: other_group, expr: 'max(last_over_time(rated[%[3]v])) or vector(0)'}]}
- {name: shifted, interval: %[1]v, query_offset: 40s, rules: [{record: earlier, expr: 'count(rate(probe[%[2]v])) or vector(0)'}]}
`, interval, 4*interval, 2*interval)
	return file, []string{"instant", "rated", "peak", "same_group", "other_group", "earlier"}
}

// requireHealthy checks the results of healthyRules after an outage: first as they are recorded, and then after their repair.
func (f *fleet) requireHealthy(end time.Duration) {
	_, metrics := healthyRules(f.interval)
	if f.isSent { // The sender reconnects later than the groups expect.
		f.run(end+25*time.Second, false)
	}

	for _, elapsed := range []time.Duration{30 * time.Second, time.Minute, 3 * time.Minute, 9 * time.Minute} {
		for _, metric := range metrics {
			require.Equal(f.p.t, []string{"2"}, f.p.runsAfter(metric, stopStart-time.Minute), "%s after %v", metric, time.Since(f.p.start)-end)
		}
		f.run(end+elapsed, true)
	}

	for _, metric := range metrics {
		require.Equal(f.p.t, []string{"2"}, f.p.runsAfter(metric, stopStart-time.Minute), metric)
		require.LessOrEqual(f.p.t, f.p.firstAfter(metric, "2", end), 3*f.interval+10*time.Second, metric)
	}
	if times, _ := f.p.series("rated"); f.isSent {
		require.EqualValues(f.p.t, (times[len(times)-1]-times[0])/f.interval+1, len(times), "the backlog fills all slots")
	}
}

// forEachStop runs a test for several intervals and durations of an outage, with scraped and with sent input.
func forEachStop(t *testing.T, test func(f *fleet, duration time.Duration)) {
	for _, interval := range []time.Duration{15 * time.Second, time.Minute} {
		for _, seconds := range []time.Duration{30, 67, 140, 210, 283, 600} {
			for _, isSent := range []bool{false, true} {
				t.Run(fmt.Sprintf("interval %v, %ds, sent %t", interval, seconds, isSent), func(t *testing.T) {
					withRepair(t, time.Hour, func(p *process) {
						f := newFleet(p, interval)
						f.isSent = isSent
						test(f, seconds*time.Second)
					})
				})
			}
		}
	}
}

//tier:long
func TestOutageIsNotRecordedAsDowntime(t *testing.T) {
	for cause := range downtimes {
		t.Run(cause, func(t *testing.T) {
			forEachStop(t, func(f *fleet, duration time.Duration) {
				file, _ := healthyRules(f.interval)
				f.requireHealthy(f.stop(file, cause, duration, func() {}))
			})
		})
	}
}

//tier:long
func TestOutageOfAClusterIsNotRecordedAsDowntime(t *testing.T) {
	forEachStop(t, func(f *fleet, duration time.Duration) {
		file, _ := healthyRules(f.interval)
		f.run(5*time.Minute, true)
		f.p.runCluster(file, func(p *process, c *testCluster) {
			f.receiver = func() *Manager { return c.nodes[0].api.m }
			groups := []string{"g", "reader", "shifted"}
			for i, name := range groups {
				c.assign(name, i)
			}
			f.run(stopStart, true)

			p.unsynced.Store(true)
			f.run(stopStart+duration-10*time.Second, false)
			for i, name := range groups {
				c.assign(name, (i+1)%len(groups))
			}
			f.run(stopStart+duration, false)
			p.unsynced.Store(false)
			f.requireHealthy(stopStart + duration)
		})
	})
}

// The second process is stopped before the first scrape.
func TestSecondRestartContinuesTheWaitForInput(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		f := newFleet(p, time.Minute)
		file, _ := healthyRules(f.interval)
		end := f.stop(file, "stop", 10*time.Minute, func() {})
		f.run(end+8*time.Second, true)
		p.restart(file)
		f.requireHealthy(end)
	})
}

func TestSlowDiscoveryExtendsTheWaitForInput(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		f := newFleet(p, 15*time.Second)
		file, _ := healthyRules(f.interval)
		end := f.stop(file, "stop", 2*time.Minute, func() { p.starting.Store(true) })
		f.run(end+100*time.Second, false)
		p.starting.Store(false)
		f.requireHealthy(end + 100*time.Second)
	})
}

func TestSlowBacklogExtendsTheWaitForInput(t *testing.T) {
	const outage = 8 * time.Minute
	for _, interval := range []time.Duration{15 * time.Second, time.Minute} {
		withRepair(t, time.Hour, func(p *process) {
			f := newFleet(p, interval)
			f.isSent = true
			file, metrics := healthyRules(interval)
			end := f.stop(file, "stop", outage, func() {})

			// The results are checked before a repair can replace them.
			f.lag = outage
			for at := end; at < end+7*time.Minute; at += 5 * time.Second {
				f.run(at, true)
				for _, metric := range metrics {
					require.Equal(p.t, []string{"2"}, p.runsAfter(metric, stopStart-time.Minute), "%s after %v", metric, at-end)
				}
			}
			require.Less(p.t, p.firstAfter("rated", "2", end+5*time.Minute), interval+time.Second)
		})
	}
}

func TestSenderThatDiesDuringItsBacklogIsNotAwaited(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		f := newFleet(p, 15*time.Second)
		f.isSent = true
		end := f.stop(`groups: [{name: g, rules: [{record: total, expr: 'sum(rate(probe[1m])) + 1 or vector(0)'}]}]`, "stop", 8*time.Minute, func() {})

		f.lag = 8 * time.Minute
		f.run(end+time.Minute, true)
		f.run(end+110*time.Second, false)
		require.Less(p.t, p.firstAfter("total", "0", end), 110*time.Second)
	})
}

func TestAbsentInputIsRecordedAfterAnOutage(t *testing.T) {
	const file = `groups:
- name: g
  rules:
  - {record: total, expr: sum(probe) or vector(0)}
  - {record: same_group, expr: max(total) + 10}
- {name: reader, rules: [{record: other_group, expr: (max(total) or vector(-1)) + 20}]}`
	const slot = 10 * time.Second
	both := []string{"a", "b"}

	for name, c := range map[string]struct {
		interval      time.Duration
		gone, failing []string
		want          int
		limit         time.Duration
	}{
		"all targets are gone":          {interval: 15 * time.Second, gone: both, limit: time.Minute},
		"all targets are gone, slow":    {interval: time.Minute, gone: both, limit: 90 * time.Second},
		"one target is gone":            {interval: 15 * time.Second, gone: both[:1], want: 1, limit: time.Minute},
		"a failed scrape ends the wait": {interval: 15 * time.Second, failing: both, limit: 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				f := newFleet(p, c.interval)
				end := f.stop(file, "stop", 6*time.Minute, func() {
					f.gone = c.gone
					f.failing = c.failing
				})
				f.run(end+2*time.Minute, true)

				require.LessOrEqual(p.t, p.firstAfter("total", fmt.Sprint(c.want), end), c.limit+slot)
				require.LessOrEqual(p.t, p.firstAfter("same_group", fmt.Sprint(c.want+10), end), c.limit+slot)
				require.LessOrEqual(p.t, p.firstAfter("other_group", fmt.Sprint(c.want+20), end), c.limit+2*slot)
				require.NotContains(p.t, p.runs("other_group"), "19")
				require.Empty(p.t, p.m.list()[0].rules[0].outcome().warnings)
			})
		})
	}
}

// Target a is scraped 20 seconds after the outage, and b never.
func TestOnlyResultsWithAffectedInputAreOmitted(t *testing.T) {
	const file = `groups:
- name: g
  rules:
  - {record: total, expr: sum(probe)}
  - {record: each, expr: 'sum by (instance) (probe)'}
  - {record: unrelated, expr: 'sum(other) or vector(0)'}
  - {record: constant, expr: vector(1)}
  - {record: counter, expr: '(max(counter) or vector(0)) * 0 + 1'}
  - {record: earlier, expr: 'max(probe offset 9m)'}`
	withRepair(t, time.Hour, func(p *process) {
		f := newFleet(p, time.Minute)
		end := f.stop(file, "no quorum", 6*time.Minute, func() { f.gone = []string{"b"} })
		f.run(end+time.Minute, true)

		const slot = 10 * time.Second
		require.Less(p.t, p.firstAfter("unrelated", "0", end), slot)
		for _, metric := range []string{"constant", "counter", "earlier"} {
			require.Less(p.t, p.firstAfter(metric, "1", end), slot, metric)
		}
		require.Less(p.t, p.firstAfter("each", "1", end), 20*time.Second+slot)
		require.Equal(p.t, []string{"1"}, p.runs("each"), "b may still resume, so it has no stale marker")
		require.Equal(p.t, []string{"2"}, p.runs("total"))
		require.Equal(p.t, []string{resumptionNote}, p.m.list()[0].rules[0].outcome().warnings)

		f.run(end+2*time.Minute, true)
		require.Equal(p.t, []string{"1", "stale"}, p.runs("each"))
		require.Equal(p.t, []string{"2", "1"}, p.runs("total"))
	})
}

// Target a has failed during a stop. It is scraped 20 seconds after it, and b only after 59.
func TestWaitForInputDoesNotDelayATrueAlert(t *testing.T) {
	const file = `groups:
- name: g
  rules:
  - {record: total, expr: sum(up)}
  - {record: each, expr: 'sum by (instance) (up)'}
  - {alert: Recorded, expr: RECORDED, for: 1m}
  - {alert: Direct, expr: DIRECT, for: 1m}`
	for name, c := range map[string]struct {
		duration         time.Duration
		recorded, direct string
	}{
		"an aggregate after a short stop": {2 * time.Minute, "total < 2", "sum(up) < 2"},
		"one target after a long stop":    {10 * time.Minute, "each == 0", "up == 0"},
	} {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				f := newFleet(p, time.Minute)
				rules := strings.NewReplacer("RECORDED", c.recorded, "DIRECT", c.direct).Replace(file)
				end := f.stop(rules, "stop", c.duration, func() { f.failing = []string{"a"} })

				for at := end; len(p.firing()) == 0 && at < end+3*time.Minute; at += time.Second {
					f.run(at, true)
				}
				require.Len(p.t, p.firing(), 2, "both alerts fire in the same evaluation")
			})
		})
	}
}
