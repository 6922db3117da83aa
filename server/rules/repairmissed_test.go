package rules

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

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

		p.until(downtimeEnd+7*time.Minute, "a=1")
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
