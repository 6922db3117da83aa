package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The group records the number of instances, and the minimum of its own results.
const beforeChange = `groups:
- {name: g, rules: [{record: n, expr: count(up)}, {record: recent, expr: 'min_over_time(n[1m])'}]}
- {name: other, rules: [{record: one, expr: vector(1)}]}`

var (
	renamedGroup  = strings.Replace(beforeChange, "name: g", "name: renamed", 1)
	editedRule    = strings.Replace(beforeChange, "count(up)", "sum(up)", 1)
	relabeledRule = strings.Replace(beforeChange, "count(up)", "count(up), labels: {tier: web}", 1)
	movedRules    = `groups:
- {name: g, rules: [{record: two, expr: vector(2)}]}
- {name: other, rules: [{record: one, expr: vector(1)}, {record: n, expr: count(up)}, {record: recent, expr: 'min_over_time(n[1m])'}]}`
)

// Instance b delivers its first 20 minutes in two requests. Each order calls change at another point.
var backlogOrders = map[string]func(p *process, change func()){
	"before the backlog": func(p *process, change func()) {
		p.until(15*time.Minute, "a=1")
		change()
		p.until(20*time.Minute, "a=1")
		p.receive(p.t.Context(), "b", 0, 20*time.Minute)
	},
	"directly after a request": func(p *process, change func()) {
		p.until(20*time.Minute+500*time.Millisecond, "a=1")
		p.receive(p.t.Context(), "b", 0, 10*time.Minute)
		change()
		p.until(20*time.Minute+time.Second, "a=1")
		p.receive(p.t.Context(), "b", 10*time.Minute, 20*time.Minute)
	},
	"before the repair": func(p *process, change func()) {
		p.until(20*time.Minute-500*time.Millisecond, "a=1")
		p.receive(p.t.Context(), "b", 0, 20*time.Minute)
		p.until(20*time.Minute+3*time.Second, "a=1")
		change()
	},
}

//tier:long
func TestChangeDuringABacklog(t *testing.T) {
	for name, c := range map[string]struct {
		file     string
		reported string // the group
	}{
		"rename":             {file: renamedGroup},
		"move":               {file: movedRules},
		"edit":               {file: editedRule},
		"rename and edit":    {file: strings.Replace(editedRule, "name: g", "name: renamed", 1)},
		"relabel":            {file: relabeledRule, reported: "g"},
		"rename and relabel": {file: strings.Replace(relabeledRule, "name: g", "name: renamed", 1), reported: "renamed"},
		"typo":               {file: strings.Replace(beforeChange, "count(up)", "count(up) > 5", 1), reported: "g"},
	} {
		for order, deliver := range backlogOrders {
			for _, restarts := range []bool{false, true} {
				if restarts && order == "directly after a request" { // The new process knows no series of that request.
					continue
				}
				t.Run(fmt.Sprintf("%s %s, restart %t", name, order, restarts), func(t *testing.T) {
					withRepair(t, time.Hour, func(p *process) {
						p.set(beforeChange)
						deliver(p, func() {
							if restarts {
								p.restart(c.file)
							} else {
								p.set(c.file)
							}
						})
						p.until(22*time.Minute, "a=1", "b=1")

						if c.reported == "" {
							require.Equal(p.t, []string{"2"}, slices.Compact(slices.DeleteFunc(p.runs("n"), isStale)))
							require.Equal(p.t, []string{"2"}, slices.Compact(slices.DeleteFunc(p.runs("recent"), isStale)))
							require.Empty(p.t, p.backfills.Notifications())
							return
						}
						require.Contains(p.t, p.runs("n"), "1", "the results of the earlier definition are kept")
						require.Len(p.t, p.backfills.Notifications(), 1)
						require.Contains(p.t, p.backfills.Notifications()[0].Text, "--group '"+c.reported+"' --team '' --start 2000-01-01T00:00:0")
					})
				})
			}
		}
	}
}

func isStale(value string) bool { return value == "stale" }

// scaledRule has other results than beforeChange.
var scaledRule = strings.Replace(beforeChange, "count(up)", "10 * count(up)", 1)

func TestEditAfterARepairedBacklogKeepsTheResults(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set(beforeChange)
		p.until(10*time.Minute, "a=1")
		p.receive(p.t.Context(), "b", 0, 10*time.Minute)
		p.until(11*time.Minute+30*time.Second, "a=1", "b=1")
		p.set(scaledRule)
		p.until(14*time.Minute, "a=1", "b=1")

		require.Equal(p.t, []string{"2", "20"}, p.runs("n"))
		require.Greater(p.t, p.firstAfter("n", "20", 0), 10*time.Minute+30*time.Second, "a group that waits for its input is up to a minute behind")
		require.Empty(p.t, p.backfills.Notifications())
	})
}

// The samples of b from the tenth minute on arrive late. The rule is edited once or twice in the meantime.
func TestEditReplacesOnlyTheResultsOfTheBacklog(t *testing.T) {
	const pauseStart = 10 * time.Minute
	for _, pause := range []time.Duration{40 * time.Second, 3 * time.Minute} {
		for _, edits := range [][]string{{scaledRule}, {editedRule, scaledRule}} {
			withRepair(t, time.Hour, func(p *process) {
				p.set(beforeChange)
				p.until(pauseStart, "a=1")
				for i, file := range edits {
					p.until(pauseStart+time.Duration(i+1)*pause/3, "a=1")
					p.set(file)
				}
				p.until(pauseStart+pause, "a=1")
				p.receive(p.t.Context(), "b", pauseStart, pauseStart+pause)
				p.until(pauseStart+pause+30*time.Second, "a=1", "b=1")

				require.Equal(p.t, []string{"1", "20"}, p.runs("n"), "after %v", pause)
				require.Equal(p.t, pauseStart, p.firstAfter("n", "20", 0).Truncate(10*time.Second))
				require.Empty(p.t, p.backfills.Notifications())
			})
		}
	}
}

func TestEditOfTheGroupingDuringABacklogCountsNothingTwice(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set(recording)
		p.until(5*time.Minute, "a=1")
		p.set(strings.Replace(recording, "count(up)", "10 * count by (instance) (up)", 1))
		p.until(6*time.Minute, "a=1")
		p.receive(p.t.Context(), "b", 0, 6*time.Minute)
		p.until(7*time.Minute, "a=1", "b=1")

		for at := 10 * time.Second; at < 7*time.Minute; at += 10 * time.Second {
			v, err := EngineQuery(p.engine, "test")(p.t.Context(), "sum(n)", p.start.Add(at))
			require.NoError(p.t, err)
			require.EqualValues(p.t, 20, v[0].F, "at %v", at)
		}
		require.Empty(p.t, p.backfills.Notifications())
	})
}

//tier:long
func TestEditWithALateSenderIsNotReported(t *testing.T) {
	for name, c := range map[string]struct {
		lag, period, editAt time.Duration
		// outdated is how long before the edit the results can lack samples.
		outdated time.Duration
	}{
		"short lag":                   {lag: 5 * time.Second, period: 5 * time.Second, editAt: 10 * time.Minute, outdated: 10 * time.Second},
		"ordinary lag":                {lag: 50 * time.Second, period: 5 * time.Second, editAt: 10 * time.Minute, outdated: 70 * time.Second},
		"always late":                 {lag: 5 * time.Minute, period: 5 * time.Second, editAt: 25 * time.Minute, outdated: 8 * time.Minute},
		"late for only a few minutes": {lag: 5 * time.Minute, period: 30 * time.Second, editAt: 7 * time.Minute, outdated: 7 * time.Minute},
		"a sample every five minutes": {lag: 10 * time.Minute, period: 5 * time.Minute, editAt: 35 * time.Minute, outdated: 10 * time.Minute},
	} {
		for _, file := range []string{scaledRule, strings.Replace(scaledRule, "name: g", "name: renamed", 1)} {
			t.Run(name, func(t *testing.T) {
				withRepair(t, time.Hour, func(p *process) {
					p.set(beforeChange)
					for at := time.Duration(0); at < 50*time.Minute; at += 5 * time.Second {
						p.until(at, "a=1")
						if at%c.period == 0 {
							p.receive(p.t.Context(), "b", at-c.lag, at-c.lag)
						}
						if at == c.editAt {
							p.set(file)
						}
						require.Empty(p.t, p.backfills.Notifications(), "at %v", at)
					}
					require.GreaterOrEqual(p.t, p.firstAfter("n", "20", 0), c.editAt-c.outdated, "complete results are kept")
				})
			})
		}
	}
}

func TestPausedTimeIsNotRepaired(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set(recording)
		p.until(downtimeStart-10*time.Second, "a=1")
		p.set("groups: []")
		p.until(downtimeEnd, "a=1")
		p.set(recording)
		p.until(downtimeEnd+time.Minute, "a=1")
		p.receive(p.t.Context(), "b", 0, downtimeEnd+time.Minute)
		p.until(downtimeEnd+2*time.Minute, "a=1", "b=1")

		require.Equal(p.t, []string{"2", "stale", "2"}, p.runs("n"))
		require.Empty(p.t, p.resultsInDowntime("n"))

		p.until(35 * time.Minute)
		require.Len(p.t, p.store.Records("rules/repair/"), 1, "the record of the removed rules is deleted")
	})
}

func TestRenameOnAnotherNodeDuringABacklog(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.runCluster(recording, func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(5*time.Minute, "a=1")
			for _, n := range c.nodes {
				n.set(strings.Replace(recording, "name: g", "name: renamed", 1))
			}
			c.assign("renamed", 1)
			p.until(10*time.Minute, "a=1")

			receiver := &process{t: t, m: c.nodes[2].api.m, data: p.data, start: p.start}
			receiver.receive(p.t.Context(), "b", 0, 10*time.Minute)
			p.until(11*time.Minute, "a=1", "b=1")
			require.Equal(p.t, []string{"2"}, slices.Compact(slices.DeleteFunc(p.runs("n"), isStale)))
		})
	})
}
