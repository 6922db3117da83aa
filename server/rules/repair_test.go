package rules

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/shard/model"
)

// withRepair is inBubble with managers that wait for their input and repair their results.
func withRepair(t *testing.T, window time.Duration, f func(*process)) {
	inBubble(t, func(p *process) {
		p.m.Close()
		p.repairWindow = &window
		p.open()
		f(p)
	})
}

// newManager returns a manager, with Backfills that end with it if the process repairs results.
func (p *process) newManager(o *Options) (*Manager, error) {
	if p.repairWindow == nil {
		return New(o)
	}
	o.Arrivals = NewArrivals(o.StateDir, 5*time.Minute, o.Clock)
	o.RepairWindow = *p.repairWindow
	m, err := New(o)
	if err != nil {
		return nil, err
	}
	b := NewBackfills(NewCatalog(m, CatalogOptions{Store: p.store}), BackfillOptions{Engine: p.engine, Reader: p.data,
		RemovedByRulesBefore: func([]*labels.Matcher) int64 { return p.removedByRulesBefore.Load() },
		ExpiredBefore:        func([]*labels.Matcher) int64 { return math.MinInt64 }, StoredKey: func(key []byte) []byte { return key }})
	p.backfills = b
	m.done.Go(func() {
		<-m.ctx.Done()
		b.Close()
	})
	return m, nil
}

// receive stores a sample of up every 5 seconds between two times since the start.
func (p *process) receive(ctx context.Context, instance string, from, to time.Duration) {
	b := &model.Batch{}
	for at := from; at <= to; at += 5 * time.Second {
		addFloat(b, labels.FromStrings("__name__", "up", "instance", instance), p.start.Add(at).UnixMilli(), 1)
	}
	_, err := p.m.o.Arrivals.Observing(p.data).Append(ctx, b)
	require.NoError(p.t, err)
}

// runs returns the values of a metric without consecutive repetitions.
func (p *process) runs(name string) []string {
	_, values := p.series(name)
	return slices.Compact(values)
}

func TestGroupWaitsForItsOwnInput(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		p.set(`groups:
- {name: a, rules: [{record: age, expr: 'time() - timestamp(up{instance="late"}) < bool 5'}]}
- {name: b, rules: [{record: b, expr: 'up{instance="prompt"}'}]}
- {name: c, query_offset: 0s, rules: [{record: c, expr: up}]}
- {name: d, rules: [{record: d, expr: up}]}
- {name: e, rules: [{record: e, expr: up offset 6m}]}`)
		for at := time.Duration(0); at < 10*time.Minute; at += 5 * time.Second {
			p.until(at)
			for instance, lag := range map[string]time.Duration{"prompt": 0, "late": 20 * time.Second, "behind": 5 * time.Minute} {
				p.receive(t.Context(), instance, at-lag, at-lag)
			}
		}
		var waits []float64
		for _, g := range p.m.list() {
			waits = append(waits, new(filter).group(g, nil).InputWait)
		}
		require.Equal(p.t, []float64{26, 0, 0, 26, 0}, waits)
		require.Equal(p.t, []string{"1"}, p.runs("age"))

		p.until(14 * time.Minute)
		require.Zero(p.t, p.m.list()[3].inputWait())
		times, _ := p.series("age")
		require.Len(p.t, times, 14*6, "a changing wait neither skips nor repeats a slot")
	})
}

func TestRenamedGroupContinuesWithItsWait(t *testing.T) {
	const rules = `groups: [{name: before, rules: [{record: current, expr: 'time() - timestamp(up) < bool 5'}]}]`
	withRepair(t, 0, func(p *process) {
		p.set(rules)
		for at := time.Duration(0); at < 10*time.Minute; at += 5 * time.Second {
			p.until(at)
			p.receive(t.Context(), "a", at-20*time.Second, at-20*time.Second)
			if at == 5*time.Minute {
				p.set("groups: []")
				p.until(at + time.Second)
				p.set(strings.Replace(rules, "before", "after", 1))
			}
		}
		require.Equal(p.t, []string{"1"}, p.runs("current"))
		times, _ := p.series("current")
		require.InDelta(p.t, (595-26)/10.0, len(times), 1.5)
	})
}

func TestImportRouteCausesWaitOnlyForCurrentSamples(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		p.set(recording)
		p.until(10 * time.Minute)
		waitAfter := func(ages ...time.Duration) time.Duration {
			b := &model.Batch{}
			for _, age := range ages {
				addFloat(b, labels.FromStrings("__name__", "up"), p.start.Add(10*time.Minute-age).UnixMilli(), 1)
			}
			_, err := p.m.o.Arrivals.ObservingCurrent(p.data).Append(t.Context(), b)
			require.NoError(p.t, err)
			return p.m.list()[0].inputWait()
		}
		require.Zero(p.t, waitAfter(5*time.Minute, 30*time.Second))
		require.Equal(p.t, 26*time.Second, waitAfter(20*time.Second))
	})
}

func TestSubscriptionOfAnotherNodeIsTracked(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		p.set("groups: []")
		list := []*Subscription{{Outbox: outbox.Options{Header: outbox.Header{ID: "a", Condition: "up == 0"}}, Interval: time.Minute,
			Access: func() (*auth.Access, error) { return &auth.Access{}, nil }}}
		p.m.TrackSubscriptions(list)
		p.until(time.Minute)
		p.receive(t.Context(), "a", 40*time.Second, 40*time.Second)
		require.Equal(p.t, 26*time.Second, p.m.o.Arrivals.tracker.Wait(subscriptionGroups(list)[0].id()))
	})
}

// Samples of a second instance arrive for the last 20 minutes.
func TestWhatIsRepaired(t *testing.T) {
	const backlog = 20 * time.Minute
	receive := func(p *process) { p.receive(p.t.Context(), "b", 0, backlog) }
	deleteFirstHalf := func(name string) func(*process) {
		return func(p *process) {
			selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)}
			require.NoError(p.t, p.backfills.RecordDeletion(p.t.Context(), [][]*labels.Matcher{selector}, 0, p.start.Add(backlog/2).UnixMilli()))
			receive(p)
		}
	}
	for name, c := range map[string]struct {
		window    time.Duration
		halfway   func(*process)
		deliver   func(*process)
		unchanged int    // results, of which there are 120
		command   string // the end of the one in the notification
	}{
		"a backlog": {window: time.Hour, deliver: receive},
		"a crash after it": {window: time.Hour, deliver: func(p *process) {
			receive(p)
			p.restart(recording)
		}},
		"before the rules are loaded": {window: time.Hour, deliver: func(p *process) {
			p.m.Close()
			p.open()
			receive(p)
			p.set(recording)
		}},
		"disabled":          {deliver: receive, unchanged: 120},
		"beyond the window": {window: backlog / 2, deliver: receive, unchanged: 60, command: "00:11:00Z`"},
		"an import": {window: time.Hour, unchanged: 120, deliver: func(p *process) {
			p.receive(model.WithHistory(p.t.Context()), "b", 0, backlog)
		}},
		"an edit": {window: time.Hour, deliver: receive, halfway: func(p *process) {
			p.set(strings.Replace(recording, "count", "sum", 1))
		}},
		"an edit of another rule": {window: time.Hour, deliver: receive, halfway: func(p *process) {
			p.set(recording + "  - {record: m, expr: up}\n")
		}},
		"a pause": {window: time.Hour, deliver: receive, halfway: func(p *process) {
			p.set("groups: []")
			p.until(backlog/2+5*time.Second, "a=1")
			p.set(recording)
		}},
		"deleted input": {window: time.Hour, deliver: deleteFirstHalf("up"), unchanged: 90, command: "00:14:59Z --ignore-deletions`"},
		"input removed by a former retention rule": {window: time.Hour, unchanged: 90, command: "00:14:59Z`", deliver: func(p *process) {
			p.removedByRulesBefore.Store(time.Now().Add(-backlog / 2).UnixMilli())
			receive(p)
		}},
		"deleted results": {window: time.Hour, deliver: deleteFirstHalf("n"), unchanged: 60},
	} {
		t.Run(name, func(t *testing.T) {
			withRepair(t, c.window, func(p *process) {
				p.set(recording)
				p.until(backlog/2, "a=1")
				if c.halfway != nil {
					c.halfway(p)
				}
				p.until(backlog, "a=1")
				c.deliver(p)
				p.until(backlog+90*time.Second, "a=1")
				_, values := p.series("n")
				require.Equal(p.t, c.unchanged, slices.Index(values, "2"))
				require.NotContains(p.t, values[c.unchanged:], "1")
				require.Zero(p.t, p.m.list()[0].repairFrom())
				if list := p.backfills.Notifications(); c.command != "" {
					require.Len(p.t, list, 1)
					require.Contains(p.t, list[0].Text, "--file 'f.yml' --group 'g' --team '' --start 2000-01-01T00:00:08Z --end 2000-01-01T"+c.command)
				} else {
					require.Empty(p.t, list)
				}
			})
		})
	}
}

func TestFailedEvaluationsAreRepairedWithoutAlerts(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set(recording + "  - {alert: Down, expr: up == 0}\n")
		p.until(time.Minute, "a=1")
		p.unsynced.Store(true)
		p.until(3*time.Minute, "a=0")
		p.until(4*time.Minute, "a=1")
		require.NotZero(p.t, p.m.list()[0].repairFrom())
		p.unsynced.Store(false)
		p.until(5*time.Minute, "a=1")
		times, _ := p.series("n")
		require.Len(p.t, times, 30)
		require.Empty(p.t, p.sent())
	})
}

// A Prometheus with the same rule file sends results with the same timestamps.
func TestRepairKeepsTheResultsOfOtherWriters(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set("groups: [{name: g, rules: [{record: n, expr: absent(up)}]}]")
		p.until(time.Minute)
		times, _ := p.series("n")
		b := &model.Batch{}
		for _, at := range times {
			addFloat(b, labels.FromStrings("__name__", "n", "cluster", "other"), p.start.Add(at).UnixMilli(), 7)
		}
		_, err := p.data.Append(t.Context(), b)
		require.NoError(p.t, err)
		p.receive(t.Context(), "a", 0, time.Minute)
		p.until(3 * time.Minute)
		require.Equal(p.t, []string{"7", "stale"}, p.runs("n"))
	})
}

func TestRepairIgnoresAnotherGroupWithTheSameMetric(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		synctest.Wait()
		var log strings.Builder
		p.m.o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		p.set(`groups: [{name: a, rules: [{record: n, expr: 'up{instance="a"}'}]}, {name: b, rules: [{record: n, expr: 'up{instance="b"}'}]}]`)
		p.receive(t.Context(), "b", 0, 0)
		p.until(time.Minute)
		p.receive(t.Context(), "a", 0, time.Minute)
		p.until(3 * time.Minute)
		synctest.Wait()
		require.Contains(p.t, log.String(), "repaired rule results")
		require.NotContains(p.t, log.String(), "cannot be repaired")
	})
}

func TestCrashLoopWithALateSenderStillAlerts(t *testing.T) {
	const file = "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]"
	withRepair(t, time.Hour, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=1")
		p.m.Close()
		p.until(70 * time.Second)
		p.restart(file)
		for at := 75 * time.Second; at <= 110*time.Second; at += 5 * time.Second {
			p.until(at, "a=0")
			p.receive(t.Context(), "b", at-2*time.Minute, at-2*time.Minute)
		}
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

func TestOneRuleDoesNotPreventTheRepairOfOthers(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.m.Close()
		unlimited := p.engine
		var err error
		p.engine, err = query.New(p.data, &query.Options{MaxSeries: 2})
		require.NoError(p.t, err)
		b := &model.Batch{}
		for _, id := range []string{"1", "2", "3"} {
			b.Add(labels.FromStrings("__name__", "many", "id", id), p.start, 1)
		}
		_, err = p.data.Append(t.Context(), b)
		require.NoError(p.t, err)
		p.restart(`groups: [{name: g, rules: [
			{record: forward, expr: n},
			{record: large, expr: sum(many)},
			{record: n, expr: 'count({instance=~".+"})'}]}]`)
		p.until(time.Minute, "a=1")
		p.receive(t.Context(), "b", 0, time.Minute)
		p.until(3*time.Minute, "a=1")
		p.engine = unlimited
		g := p.m.list()[0]
		require.Equal(p.t, []string{unrepairableNote}, g.rules[0].outcome().warnings)
		require.Error(p.t, g.rules[1].outcome().err)
		require.Equal(p.t, []string{"2"}, p.runs("n"))
		require.Zero(p.t, g.repairFrom())
	})
}

func TestNotificationListsTheReadersOfUnrepairedResults(t *testing.T) {
	withRepair(t, time.Minute, func(p *process) {
		p.set(`groups:
- {name: a, rules: [{record: twice, expr: 2 * n}]}
- {name: b, rules: [{record: n, expr: count(up)}]}
- {name: c, rules: [{record: other, expr: vector(1)}]}`)
		p.until(10*time.Minute, "a=1")
		p.receive(t.Context(), "b", 0, time.Minute)
		p.until(11*time.Minute, "a=1")
		text := p.backfills.Notifications()[0].Text
		require.Regexp(p.t, "--group 'b'.*--group 'a'", text)
		require.NotContains(p.t, text, "--group 'c'")
	})
}

// repairs returns the number of repairs in the debug log of a manager.
func repairs(log *strings.Builder) int {
	synctest.Wait()
	return strings.Count(log.String(), "repaired rule results")
}

func TestConstantLagIsRepairedLessOften(t *testing.T) {
	const lag = 5 * time.Minute
	withRepair(t, time.Hour, func(p *process) {
		synctest.Wait()
		var log strings.Builder
		p.m.o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		p.set(recording + "- {name: reader, rules: [{record: both, expr: max(n) + count(up)}]}")
		sendUntil := func(end time.Duration) {
			for at := time.Since(p.start); at < end; at += 5 * time.Second {
				p.receive(t.Context(), "late", at-lag, at-lag)
				p.until(at+5*time.Second, "a=1")
			}
		}

		sendUntil(10 * time.Minute)
		before := repairs(&log)
		sendUntil(20 * time.Minute)
		require.InDelta(t, 2*4, repairs(&log)-before, 2)
		_, values := p.series("n")
		require.Equal(t, []string{"2"}, slices.Compact(values[:12*6]), "the first 12 minutes are complete")

		for i, backlog := range []time.Duration{2 * time.Minute, 20 * time.Minute} {
			now := time.Since(p.start)
			p.receive(t.Context(), fmt.Sprint(i), now-backlog, now-time.Minute)
			sendUntil(now + 25*time.Second)
			_, values = p.series("n")
			require.Equal(t, "3", values[(now-backlog)/(10*time.Second)+1], "a backlog of %v is repaired immediately", backlog)
			sendUntil(now + 6*time.Minute)
		}
	})
}

func TestSlowCatchUpIsRepairedAtItsEnd(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		p.set(recording)
		p.until(20*time.Minute, "a=1")

		// The sender delivers five seconds of samples per second.
		for at := time.Duration(0); at <= 25*time.Minute; at += 25 * time.Second {
			p.receive(t.Context(), "b", at, at+20*time.Second)
			p.until(20*time.Minute+at/5+5*time.Second, "a=1")
		}
		p.until(25*time.Minute+30*time.Second, "a=1", "b=1")
		require.Equal(t, []string{"2"}, p.runs("n"))
	})
}
