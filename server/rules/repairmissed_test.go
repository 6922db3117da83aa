package rules

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/shard/model"
)

// In these tests, nothing is scraped or evaluated between two times.
const (
	downtimeStart = 2 * time.Minute
	downtimeEnd   = 10 * time.Minute
	downtimeSlots = 48
)

// downtimes start and end the causes of missed evaluations.
var downtimes = map[string]func(p *process, file string, on bool){
	"stop": func(p *process, file string, on bool) {
		p.m.Close()
		if !on {
			p.restart(file)
		}
	},
	"no quorum": func(p *process, _ string, on bool) { p.unsynced.Store(on) },
	"read-only": func(p *process, _ string, on bool) { p.readOnly.Store(on) },
}

// resultsInDowntime returns the values of a metric from the first missing scrape until the end of the downtime.
func (p *process) resultsInDowntime(name string) (found []string) {
	times, values := p.series(name)
	for i, at := range times {
		if at > downtimeStart && at < downtimeEnd && values[i] != "stale" {
			found = append(found, values[i])
		}
	}
	return found
}

// receiveSample stores one sample of a metric at a time since the start.
func (p *process) receiveSample(metric, instance string, at time.Duration, v float64) {
	b := &model.Batch{}
	addFloat(b, labels.FromStrings("__name__", metric, "instance", instance), p.start.Add(at).UnixMilli(), v)
	_, err := p.m.o.Arrivals.Observing(p.data).Append(p.t.Context(), b)
	require.NoError(p.t, err)
}

func TestMissedEvaluationsWithoutInputStayGaps(t *testing.T) {
	const file = `groups:
- name: g
  query_offset: 0s
  rules:
  - {record: available, expr: max(up) or vector(0)}
  - {record: targets, expr: count(up) or vector(0)}
  - {record: missing, expr: absent(up)}
  - {record: never, expr: absent(other)}
  - {record: changes, expr: 'sum(rate(up[15s])) or vector(0)'}
  - {record: same_group, expr: max(available) or vector(0)}
  - {record: constant, expr: vector(1)}
  - {record: earlier, expr: 'max(up offset 9m) or vector(0)'}
- {name: reader, query_offset: 0s, rules: [{record: other_group, expr: (max(available) or vector(0)) * max(constant)}]}`
	for name, downtime := range downtimes {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				p.receive(t.Context(), "a", -10*time.Minute, 0)
				p.set(file)
				p.until(downtimeStart, "a=1")
				downtime(p, file, true)
				p.until(downtimeEnd)
				downtime(p, file, false)
				p.until(downtimeEnd+time.Minute, "a=1")

				for _, metric := range []string{"available", "targets", "missing", "never", "changes", "same_group"} {
					require.Empty(t, p.resultsInDowntime(metric), metric)
				}
				require.NotContains(t, p.resultsInDowntime("other_group"), "0")
				for _, metric := range []string{"constant", "earlier"} {
					require.Equal(t, slices.Repeat([]string{"1"}, downtimeSlots), p.resultsInDowntime(metric), metric)
				}
				require.Empty(t, p.backfills.Notifications())
			})
		})
	}
}

// The first scrapes come some slots after the end of a downtime that is longer than the lookback.
func TestFirstResultsAfterADowntimeAreWithdrawn(t *testing.T) {
	const file = `groups:
- name: g
  query_offset: 0s
  rules:
  - {record: available, expr: max(up) or vector(0)}
  - {record: targets, expr: count(up)}
  - {record: rated, expr: 'count(rate(up[2m])) or vector(0)'}
  - {record: peak, expr: 'count(max_over_time(up[2m]))'}
  - {record: same_group, expr: max(available) or vector(0)}
  - {record: each, expr: 'sum by (instance) (up)'}
- {name: reader, query_offset: 0s, rules: [{record: other_group, expr: max(available) or vector(0)}]}`
	const scrapeInterval = 30 * time.Second

	for name, downtime := range downtimes {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				scrape := func(from, to time.Duration) {
					for at := from; at < to; at += scrapeInterval {
						p.until(at + 14*time.Second)
						p.receiveSample("up", "a", at+14*time.Second, 1)
						p.until(at + 28*time.Second)
						p.receiveSample("up", "b", at+28*time.Second, 1)
					}
					p.until(to)
				}

				scrape(0, time.Minute)
				p.set(file)
				scrape(time.Minute, downtimeStart)
				downtime(p, file, true)
				p.until(downtimeEnd)
				downtime(p, file, false)
				scrape(downtimeEnd, downtimeEnd+2*time.Minute)
				require.Contains(t, p.runs("rated"), "0", "live evaluation does not wait, because alerts can read the result")
				scrape(downtimeEnd+2*time.Minute, downtimeEnd+10*time.Minute)
				require.Empty(t, p.backfills.Notifications())

				for metric, want := range map[string]string{"available": "1", "targets": "2", "rated": "2", "peak": "2", "same_group": "1", "other_group": "1"} {
					times, values := p.series(metric)
					for i, at := range times {
						if at > downtimeStart && values[i] != "stale" {
							require.Equal(t, want, values[i], "%s at %v", metric, at)
						}
					}

					resumed := slices.IndexFunc(times, func(at time.Duration) bool { return at > downtimeEnd+2*scrapeInterval })
					require.Len(t, values[resumed:], 54, "%s has a result in every slot", metric)
					require.NotContains(t, values[resumed:], "stale", metric)
				}

				times, values := p.series("each")
				precedesB := func(at time.Duration) bool {
					return at >= downtimeEnd+14*time.Second && at < downtimeEnd+28*time.Second
				}
				require.Equal(t, "1", values[slices.IndexFunc(times, precedesB)], "the result for a does not depend on b")

				times, values = p.series("peak")
				followsB := func(at time.Duration) bool { return at >= downtimeEnd+28*time.Second }
				require.Equal(t, "2", values[slices.IndexFunc(times, followsB)], "max_over_time needs only one sample")
			})
		})
	}
}

// The second process has not observed the downtime, and its predecessor has stopped before the withdrawal was due.
func TestFirstResultsAfterADowntimeAreWithdrawnAfterARestart(t *testing.T) {
	const file = "groups: [{name: g, query_offset: 0s, rules: [{record: available, expr: max(up) or vector(0)}]}]"
	for name, downtime := range downtimes {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				p.until(time.Minute, "a=1")
				p.set(file)
				p.until(downtimeStart, "a=1")
				downtime(p, file, true)
				p.until(downtimeEnd)
				downtime(p, file, false)
				p.until(downtimeEnd + 25*time.Second)
				p.until(downtimeEnd+2*time.Minute, "a=1")
				require.Contains(t, p.runs("available"), "0")

				p.restart(file)
				p.until(downtimeEnd+10*time.Minute, "a=1")
				require.NotContains(t, p.runs("available"), "0")
			})
		})
	}
}

// An earlier owner of the group has failed long before the quorum was lost, so it has observed another start.
func TestFirstResultsAreWithdrawnDespiteAnEarlierObservation(t *testing.T) {
	const file = "groups: [{name: g, query_offset: 0s, rules: [{record: available, expr: max(up) or vector(0)}]}]"
	const (
		start = 30 * time.Minute
		end   = 40 * time.Minute
	)
	withRepair(t, time.Hour, func(p *process) {
		p.until(time.Minute, "a=1")
		p.set(file)
		p.until(start, "a=1")
		p.unsynced.Store(true)
		p.until(end)
		p.unsynced.Store(false)

		earlier := repair.Span{From: p.start.Add(2 * time.Minute).UnixMilli(), To: p.start.Add(end).UnixMilli()}
		p.m.list()[0].ledger.Load().ObserveOutages([]repair.Span{earlier}, time.Now().UnixMilli())
		p.until(end + 25*time.Second)
		require.Contains(t, p.runs("available"), "0")

		p.until(end+10*time.Minute, "a=1")
		require.NotContains(t, p.runs("available"), "0")
	})
}

func TestFirstResultsAfterADowntimeAreKept(t *testing.T) {
	const file = "groups: [{name: g, query_offset: 0s, rules: [{record: n, expr: 'count(last_over_time(up[1m])) or vector(0)'}]}]"
	for name, c := range map[string]struct {
		end    time.Duration
		before []string
		// silence is the time after the end without any sample.
		silence time.Duration
	}{
		"it is short":                  {end: downtimeStart + 2*time.Minute, before: []string{"a=1"}, silence: 30 * time.Second},
		"a target has ended during it": {end: downtimeEnd, before: []string{"a=1", "b=1"}},
		"the sender stays down":        {end: downtimeEnd, before: []string{"a=1"}, silence: 4 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				firstResults := func() (found []string) {
					times, values := p.series("n")
					for i, at := range times {
						if at > c.end && at < c.end+time.Minute {
							found = append(found, values[i])
						}
					}
					return found
				}

				p.set(file)
				p.until(downtimeStart, c.before...)
				p.m.Close()
				p.until(c.end)
				p.restart(file)
				p.until(c.end + c.silence)
				p.until(c.end+c.silence+time.Minute, "a=1")
				live := firstResults()
				require.Len(t, live, 6)
				require.NotContains(t, live, "stale")

				p.until(c.end+15*time.Minute, "a=1")
				require.Equal(t, live, firstResults())
			})
		})
	}
}

// Instance a is scraped by the server, and b by a sender. The backlog arrives after another restart.
func TestMissedEvaluationsWithPartOfTheirInput(t *testing.T) {
	const file = `groups:
- name: g
  rules:
  - {record: both, expr: count(up)}
  - {record: each, expr: 'sum by (instance) (up)'}
  - {record: recent, expr: 'last_over_time(up[20s])'}
  - {record: recent_count, expr: count(recent)}
  - {record: joined, expr: 'up{instance="b"} unless on () up{instance="a"}'}
  - {record: sent, expr: '(sum(errors) or vector(1)) / sum(up{instance="b"})'}`
	withRepair(t, time.Hour, func(p *process) {
		p.set(file)
		p.until(downtimeStart, "a=2", "b=1")
		p.m.Close()
		p.until(downtimeEnd)
		p.restart(file)
		p.until(downtimeEnd+10*time.Minute, "a=2")
		p.restart(file)
		p.receive(t.Context(), "b", downtimeStart, downtimeEnd+10*time.Minute)
		p.until(downtimeEnd+11*time.Minute, "a=2", "b=1")

		require.Empty(t, p.resultsInDowntime("both"))
		require.Empty(t, p.resultsInDowntime("joined"))
		require.NotContains(t, p.resultsInDowntime("recent_count"), "1")
		require.Equal(t, slices.Repeat([]string{"1"}, downtimeSlots), p.resultsInDowntime("each"))
		require.Equal(t, slices.Repeat([]string{"1"}, downtimeSlots), p.resultsInDowntime("sent"))
		require.Equal(t, []string{"2"}, p.runs("both"), "the evaluated slots are corrected")
	})
}

// The scrapes of a target fail from before the downtime until after it.
func TestAbsenceDuringMissedEvaluations(t *testing.T) {
	const file = "groups: [{name: g, rules: [{record: available, expr: max(probe_success) or vector(0)}]}]"
	for name, delivered := range map[string]bool{"the server scrapes it": false, "a sender scrapes it": true} {
		t.Run(name, func(t *testing.T) {
			withRepair(t, time.Hour, func(p *process) {
				p.set(file)
				p.receiveSample("probe_success", "a", 0, 1)
				p.receiveSample("probe_success", "a", 5*time.Second, staleNaN)
				p.until(downtimeStart, "a=0")
				p.m.Close()
				if delivered {
					p.until(downtimeEnd, "a=0")
				}
				p.until(downtimeEnd)
				p.restart(file)
				p.until(downtimeEnd+time.Minute, "a=0")

				if delivered {
					require.Equal(t, slices.Repeat([]string{"0"}, downtimeSlots), p.resultsInDowntime("available"))
				} else {
					require.Empty(t, p.resultsInDowntime("available"))
				}
			})
		})
	}
}

// Instance b ends during the downtime without a stale marker.
func TestEndedSeriesOnlyDelaysTheRepair(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set(recording)
		p.until(downtimeStart, "a=1", "b=1")
		p.m.Close()
		p.until(downtimeEnd, "a=1")
		p.restart(recording)

		p.until(downtimeEnd+time.Minute, "a=1")
		require.Empty(t, p.resultsInDowntime("n"), "its next scrape can still come")

		p.until(downtimeEnd+6*time.Minute, "a=1")
		require.Len(t, p.resultsInDowntime("n"), downtimeSlots)
	})
}

// Instance a is scraped by the server, and b by a sender.
func TestDowntimeThatBeganBeforeTheWindow(t *testing.T) {
	const end = 30 * time.Minute
	withRepair(t, 5*time.Minute, func(p *process) {
		p.set(recording)
		p.until(downtimeStart, "a=1", "b=1")
		p.m.Close()
		p.until(end, "b=1")
		p.restart(recording)
		p.until(end+time.Minute, "a=1", "b=1")
		require.Equal(t, []string{"2"}, p.runs("n"))
	})
}
