package rules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
)

const outageRules = "groups: [{name: g, rules: [{alert: Down, expr: 'last_over_time(up[30s]) == 0', for: 30s}]}]"

// firing returns the alerts that fire in Alertmanager. It fails if one has ended there and returned.
func (p *process) firing() []string {
	p.t.Helper()
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Empty(p.t, p.mu.lapses, "these alerts were resolved or expired for a while")
	names := []string{}
	for name, end := range p.mu.ends {
		if end.After(time.Now()) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// watchOutages runs the checks of a manager until it is closed.
func (p *process) watchOutages(m *Manager) {
	m.done.Go(func() {
		m.o.Outages.Watch(m.ctx, m.o.Clock, m.o.Node, func(ctx context.Context) error {
			if p.readOnly.Load() {
				return model.ErrUnavailable
			}
			return m.CheckCluster(ctx)
		})
	})
}

// listedAlerts returns the states and labels of the alerts in an API.
func listedAlerts(api *API) (list []string) {
	reports, _ := api.reports(pathRules, &filter{alerting: true}, "")
	for _, r := range reports {
		for _, rule := range r.Group.Rules {
			j := asAlertingRule(rule)
			for _, a := range j.Alerts {
				list = append(list, fmt.Sprint(j.State, " ", a.State, " ", a.Labels))
			}
		}
	}
	return list
}

func TestFiringAlertsOutlastAnOutage(t *testing.T) {
	for name, fault := range map[string]func(*process, bool){
		"queries fail": func(p *process, on bool) { p.failing.Store(on) },
		"Sync fails":   func(p *process, on bool) { p.unsynced.Store(on) },
		"writes fail":  func(p *process, on bool) { p.readOnly.Store(on) },
		"queries hang": func(p *process, on bool) {
			p.slow.Store(int64(map[bool]time.Duration{true: 15 * time.Minute}[on]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(p *process) {
				p.set(outageRules)
				p.until(2*time.Minute, "a=0")
				fault(p, true)
				p.until(12*time.Minute, "a=0")
				fault(p, false)
				p.until(20*time.Minute, "a=0")
				require.Equal(p.t, []string{"Down a"}, p.firing())
				p.until(23*time.Minute, "a=1")
				require.Empty(p.t, p.firing())
			})
		})
	}
}

func TestOutageToleranceLimitsResending(t *testing.T) {
	for _, writes := range []bool{false, true} {
		inBubble(t, func(p *process) {
			p.set(outageRules)
			p.until(2*time.Minute, "a=0")
			p.failing.Store(!writes)
			p.readOnly.Store(writes)
			p.until(time.Hour)
			require.Equal(p.t, []string{"Down a"}, p.firing())
			p.until(time.Hour + 7*time.Minute)
			require.Empty(p.t, p.firing())
		})
	}
}

func TestAlertsOfAnInvalidRuleExpire(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set("groups: [{name: g, rules: [{alert: Down, expr: up == 0, labels: {instance: same}}]}]")
		p.until(time.Minute, "a=0")
		require.Equal(p.t, []string{"Down same"}, p.firing())
		p.until(6*time.Minute, "a=0", "b=0")
		require.Empty(p.t, p.firing())
	})
}

func TestRuleWithoutSelectorsNeedsNoShard(t *testing.T) {
	inBubble(t, func(p *process) {
		p.unsynced.Store(true)
		p.set("groups: [{name: g, rules: [{alert: Down, expr: absent(up)}, {alert: Watchdog, expr: vector(1)}]}]")
		p.until(time.Minute)
		require.Equal(p.t, []string{"Watchdog other"}, p.firing())
		require.Equal(p.t, HealthBad, p.m.list()[0].rules[0].outcome().health)
	})
}

// Nothing is scraped during the outage, nor in the first minute after it.
func TestMissingSamplesAreNotARecovery(t *testing.T) {
	for name, fault := range map[string]func(*process, bool){
		"no quorum": func(p *process, on bool) { p.unsynced.Store(on) },
		"read-only": func(p *process, on bool) { p.readOnly.Store(on) },
		"downtime": func(p *process, on bool) {
			p.m.Close()
			if !on {
				p.restart(outageRules)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(p *process) {
				p.set(outageRules)
				p.until(2*time.Minute, "a=0", "b=0")
				fault(p, true)
				p.until(4 * time.Minute)
				fault(p, false)
				p.until(5 * time.Minute)
				require.Equal(p.t, []string{"Down a", "Down b"}, p.firing())
				p.until(7*time.Minute, "a=0", "b=1")
				require.Equal(p.t, []string{"Down a"}, p.firing())
			})
		})
	}
}

// The rules change while the alerts from before a restart are still waiting for their samples.
func TestReloadKeepsUnconfirmedAlerts(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(outageRules)
		p.until(2*time.Minute, "a=0", "b=0")
		p.m.Close()
		p.until(3 * time.Minute)
		p.restart(outageRules)
		p.until(5 * time.Minute)
		p.set(strings.Replace(outageRules, "rules: [", "rules: [{record: one, expr: '1'}, ", 1))
		p.until(10 * time.Minute)
		require.Equal(p.t, []string{"Down a", "Down b"}, p.firing())
		p.until(11*time.Minute, "a=0", "b=1")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// A primary fails while an alert is pending, restarts as the standby, and is promoted again during another spike.
func TestFailbackDoesNotContinueAnEarlierAlert(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(outageRules)
		p.until(time.Minute, "a=1")
		p.until(time.Minute+25*time.Second, "a=0")
		p.m.Close()
		p.until(3*time.Minute+20*time.Second, "a=1")
		p.open()
		p.until(4*time.Minute, "a=1")
		p.until(4*time.Minute+5*time.Second, "a=0")

		p.m.o.Outages.Record(time.Now().Add(-time.Second), time.Now())
		p.set(outageRules)
		p.until(4*time.Minute+30*time.Second, "a=0")
		require.Empty(p.t, p.firing())
		p.until(5*time.Minute+30*time.Second, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// A sender writes only to the primary, so it is silent from the failure until after the failback.
func TestFailbackHoldsTheAlertsOfASilentSender(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(outageRules)
		p.until(2*time.Minute, "a=0")
		p.m.Close()
		p.until(4 * time.Minute)
		p.open()
		p.until(4*time.Minute + 30*time.Second)

		p.m.o.Outages.Record(time.Now().Add(-time.Second), time.Now())
		p.set(outageRules)
		p.until(7 * time.Minute)
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// Each spike is seen by one evaluation.
func TestSpikesAroundAnOutageDoNotFire(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [{alert: Slow, expr: up == 0, for: 30s}, {alert: Fast, expr: 'up{instance="late"} == 0'}]}]`)
		p.until(50*time.Second, "early=1", "late=1")
		p.until(time.Minute, "early=0", "late=1")
		p.unsynced.Store(true)
		p.until(150 * time.Second)
		p.until(160*time.Second, "early=1", "late=1")
		p.unsynced.Store(false)
		p.until(170*time.Second, "early=1", "late=1")
		p.until(180*time.Second, "early=1", "late=0")
		require.Equal(p.t, []string{"Fast late"}, p.firing())
		p.until(200*time.Second, "early=1", "late=1")
		require.Empty(p.t, p.firing(), "an alert that has started after the outage is not held")
		p.until(210*time.Second, "early=0", "late=0")
		p.mu.lapses = nil
		require.Equal(p.t, []string{"Fast late"}, p.firing())
	})
}

// No evaluation succeeds between the two spikes.
func TestOutageDoesNotCountTowardFor(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 40s}]}]`
	for owner := range 2 {
		inCluster(t, file, func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(50*time.Second, "spike=1", "lasting=1")
			p.until(time.Minute, "spike=0", "lasting=0")
			p.unsynced.Store(true)
			p.until(100*time.Second, "spike=1", "lasting=0")
			c.assign("g", owner)
			p.until(120*time.Second, "spike=0", "lasting=0")
			p.unsynced.Store(false)
			p.until(130*time.Second, "spike=0", "lasting=0")
			require.Empty(p.t, p.firing(), "owner %d", owner)
			p.until(160*time.Second, "spike=1", "lasting=0")
			require.Equal(p.t, []string{"Down lasting"}, p.firing(), "the time before the outage counts")
		})
	}
}

func TestOutageDoesNotCountAfterATakeover(t *testing.T) {
	inCluster(t, `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 40s}]}]`, func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(50*time.Second, "spike=1", "lasting=1")
		p.until(time.Minute, "spike=0", "lasting=0")
		p.unsynced.Store(true)
		c.nodes[0].fail()
		c.assign("g", 1)
		p.until(90*time.Second, "spike=0", "lasting=0")
		p.unsynced.Store(false)
		p.until(110*time.Second, "spike=0", "lasting=0")
		require.Empty(p.t, p.firing())
		p.until(130*time.Second, "spike=1", "lasting=0")
		require.Equal(p.t, []string{"Down lasting"}, p.firing())
	})
}

func TestHeldTimeDoesNotCountAfterATakeover(t *testing.T) {
	inCluster(t, `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 1m}]}]`, func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(50*time.Second, "a=1")
		p.until(time.Minute, "a=0")
		p.unsynced.Store(true)
		p.until(4*time.Minute, "a=1")
		p.unsynced.Store(false)
		p.until(5*time.Minute, "a=1")
		c.nodes[0].fail()
		c.assign("g", 1)
		p.until(330*time.Second, "a=0")
		require.Empty(p.t, p.firing())
		p.until(370*time.Second, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// One evaluation succeeds after each outage.
func TestRepeatedOutagesDoNotCountTowardFor(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 40s}]}]`)
		elapsed := time.Minute
		p.until(elapsed, "a=1")
		for _, sample := range []string{"a=1", "a=1", "a=0", "a=0"} {
			elapsed += 100 * time.Second
			p.unsynced.Store(true)
			p.until(elapsed-10*time.Second, sample)
			p.unsynced.Store(false)
			p.until(elapsed, sample)
		}
		require.Empty(p.t, p.firing())
		p.until(elapsed+30*time.Second, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// The group has never run without the outage, and each iteration takes six intervals.
func TestSlowGroupFiresDuringAnOutage(t *testing.T) {
	inBubble(t, func(p *process) {
		p.readOnly.Store(true)
		p.slow.Store(int64(time.Minute))
		p.set(`groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 5m}]}]`)
		p.until(4*time.Minute, "a=1")
		p.until(9*time.Minute, "a=0")
		require.Empty(p.t, p.firing())
		p.until(12*time.Minute, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// The evaluations are quick, but each attempt to save the firing alert takes three intervals.
func TestSlowRecordsDoNotDelayAlerts(t *testing.T) {
	inBubble(t, func(p *process) {
		p.readOnly.Store(true)
		p.m.o.Store = timingOutStore{p.store}
		p.set(`groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 5m}, {alert: Watchdog, expr: vector(1)}]}]`)
		p.until(4*time.Minute, "a=1")
		p.until(10*time.Minute, "a=0")
		require.Equal(p.t, []string{"Down a", "Watchdog other"}, p.firing())
	})
}

type timingOutStore struct{ *hooktest.Store }

func (timingOutStore) ChangeRecords(context.Context, *model.RecordChange) error {
	time.Sleep(30 * time.Second)
	return model.ErrUnavailable
}

// The last sample from before the outage leaves the lookback window before the sender catches up.
func TestAlertThatWasPendingBeforeAnOutageIsHeld(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 30s}]}]`)
		p.until(40*time.Second, "a=1")
		p.until(time.Minute, "a=0")
		p.unsynced.Store(true)
		p.until(5 * time.Minute)
		p.unsynced.Store(false)
		p.until(7 * time.Minute)
		p.until(7*time.Minute+10*time.Second, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// The group moves to a node that was not running during the outage. The scrapes of "a" resume late, and those of "gone" never.
func TestGapOfAnOutageCausesNoAlert(t *testing.T) {
	const file = `groups: [{name: g, rules: [
		{alert: Absent, expr: 'absent_over_time(up{instance="a"}[30s])'},
		{alert: Absent, expr: 'absent_over_time(up{instance="gone"}[30s])'},
		{alert: Few, expr: 'count(last_over_time(up{instance=~"a|b"}[30s])) < 2'},
		{alert: Down, expr: up == 0}]}]`
	for owner := range 2 {
		inCluster(t, file, func(p *process, c *testCluster) {
			p.until(time.Minute, "a=1", "b=1", "gone=1")
			c.assign("g", 1)
			p.until(2*time.Minute, "a=1", "b=1", "gone=1")
			p.unsynced.Store(true)
			c.assign("g", len(c.nodes))
			c.nodes[1].api.m.Close()
			p.until(5 * time.Minute)
			c.nodes[1].start()
			c.nodes[1].set(file)
			p.unsynced.Store(false)
			c.assign("g", owner)
			p.until(5*time.Minute+30*time.Second, "b=0")
			require.Equal(p.t, []string{"Down b"}, p.firing(), "its samples are current, so it is not delayed")
			p.until(6*time.Minute+10*time.Second, "a=1", "b=0")
			require.Equal(p.t, []string{"Absent gone", "Down b"}, p.firing(), "an alert waits for at most a minute")
			p.until(9*time.Minute, "a=1", "b=0")
			require.Equal(p.t, []string{"Absent gone", "Down b"}, p.firing())
			require.Len(p.t, p.mu.ends, 2, "no other alert was ever sent")
		})
	}
}

// The service breaks after a restart. Neither a long stop nor a crash loop delays the alerts, whatever their expressions.
func TestCurrentSamplesRaiseAlertsAfterARestart(t *testing.T) {
	const file = `groups: [{name: g, rules: [
		{record: 'all:up:sum', expr: sum(up)},
		{alert: Sum, expr: sum(up) < 2},
		{alert: Recorded, expr: 'all:up:sum < 2'},
		{alert: Unless, expr: up == 0 unless on () maintenance == 1},
		{alert: Slow, expr: up == 0, for: 1m}]}]`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=1", "b=1")
		p.m.Close()
		p.until(3 * time.Minute)
		p.restart(file)
		p.until(190*time.Second, "a=1", "b=1")
		p.until(205*time.Second, "a=1", "b=0")
		require.Equal(p.t, []string{"Recorded other", "Sum other", "Unless b"}, p.firing())
		p.until(225*time.Second, "a=1", "b=0")
		p.m.Close()
		p.until(275 * time.Second)
		p.restart(file)
		p.until(290*time.Second, "a=1", "b=0")
		require.NotContains(p.t, p.firing(), "Slow b", "the downtime does not count")
		p.until(320*time.Second, "a=1", "b=0")
		require.Contains(p.t, p.firing(), "Slow b", "the time before it does")
	})
}

func TestAlertOnARecordedRateOutlastsARestart(t *testing.T) {
	const file = `groups:
- {name: g, rules: [{record: scrapes, expr: 'sum(count_over_time(up[2m]))'}]}
- {name: h, rules: [{alert: Busy, expr: scrapes > 20}]}`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(3*time.Minute, "a=1")
		p.m.Close()
		p.until(330 * time.Second)
		p.restart(file)
		p.until(350 * time.Second)
		p.until(370*time.Second, "a=1")
		require.Equal(p.t, []string{waitingNote}, p.m.list()[1].rules[0].outcome().warnings)
		p.until(9*time.Minute, "a=1")
		require.Equal(p.t, []string{"Busy other"}, p.firing())
		require.Empty(p.t, p.m.list()[1].rules[0].outcome().warnings)
	})
}

func TestRuleWithoutChangesReadsNoInputAfterARestart(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0}, {alert: Never, expr: up == 2}]}]`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=0")
		p.m.Close()
		p.until(2 * time.Minute)
		p.open()

		var reads atomic.Int64
		p.m.o.Queryable = storage.QueryableFunc(func(minT, maxT int64) (storage.Querier, error) {
			if time.UnixMilli(maxT).Equal(Slot("f.yml", "g", 10*time.Second, time.Now()).Truncate(time.Millisecond)) {
				reads.Add(1)
			}
			return p.Querier(minT, maxT)
		})
		p.set(file)
		p.until(130*time.Second, "a=0") // It restores the start times.
		reads.Store(0)
		p.until(150*time.Second, "a=0")
		require.Zero(p.t, reads.Load())
		p.until(160*time.Second, "a=1")
		require.Positive(p.t, reads.Load())
	})
}

func TestKeepFiringForOutlastsARestart(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, keep_firing_for: 5m}]}]`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=0")
		p.until(3*time.Minute, "a=1")
		p.restart(file)
		p.until(6*time.Minute, "a=1")
		require.Equal(p.t, []string{"Down a"}, p.firing())
		p.until(6*time.Minute+10*time.Second, "a=1")
		require.Empty(p.t, p.firing())
	})
}

func TestRestartOfOneNodeDelaysNoAlert(t *testing.T) {
	const file = "groups: [{name: g, rules: [{alert: Absent, expr: 'absent_over_time(up[30s])'}]}]"
	inCluster(t, file, func(p *process, c *testCluster) {
		p.until(time.Minute, "a=1")
		c.nodes[0].api.m.Close()
		p.until(10*time.Minute, "a=1")
		c.nodes[0].start()
		c.nodes[0].set(file)
		c.assign("g", 0)
		p.until(11 * time.Minute)
		require.Equal(p.t, []string{"Absent other"}, p.firing())
	})
}

// The owner of h fails together with the quorum, so only its record has its alert.
func TestAlertsOutlastTheLossOfTheMetadataQuorum(t *testing.T) {
	inCluster(t, `groups:
- {name: g, rules: [{alert: Own, expr: up == 0, for: 30s}, {alert: Watchdog, expr: vector(1)}]}
- {name: h, rules: [{alert: Other, expr: up == 0, for: 30s}]}
`, func(p *process, c *testCluster) {
		c.assign("g", 0)
		c.assign("h", 1)
		p.until(2*time.Minute, "a=0")
		omit := model.Change{Key: (&GroupSpec{Name: "g", File: "f.yml"}).checkpointKey(), Delete: true} // as if the record were full
		require.NoError(p.t, p.store.ChangeRecords(p.t.Context(), &model.RecordChange{Changes: []model.Change{omit}}))
		c.nodes[1].fail()
		c.nodes[0].unleased.Store(true)
		p.unsynced.Store(true)
		c.assign("g", len(c.nodes))
		c.assign("h", len(c.nodes))
		p.until(30 * time.Minute)
		require.Equal(p.t, []string{"Other a", "Own a"}, p.firing())

		c.nodes[0].unleased.Store(false)
		p.unsynced.Store(false)
		c.assign("h", 2)
		p.until(32 * time.Minute)
		p.until(45*time.Minute, "a=0")
		require.Equal(p.t, []string{"Other a"}, p.firing())
	})
}

// The alert starts to fire when its record can no longer be written, so only the state of its node has it.
func TestUnrecordedAlertIsResolvedAfterAnOutage(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "a=1")
		p.store.Fail(func(*model.RecordChange) error { return model.ErrUnavailable })
		p.until(80*time.Second, "a=0")
		c.nodes[0].unleased.Store(true)
		c.assign("g", len(c.nodes))
		p.until(5*time.Minute, "a=1")
		require.Equal(p.t, []string{"Down a"}, p.firing())

		p.store.Fail(nil)
		c.nodes[0].unleased.Store(false)
		p.until(5*time.Minute+handoverTime, "a=1") // The lease returns before the grants.
		c.assign("g", 1)
		p.until(6*time.Minute+handoverTime, "a=1")
		require.Empty(p.t, p.firing())
	})
}

func TestOutageOfOneNodeDelaysNoResolution(t *testing.T) {
	inCluster(t, outageRules, func(p *process, c *testCluster) {
		c.assign("g", 1)
		p.until(time.Minute, "a=0")
		c.nodes[0].unleased.Store(true)
		p.until(10*time.Minute, "a=0")
		c.nodes[0].unleased.Store(false)
		p.until(11*time.Minute, "a=0")
		c.assign("g", 0)
		require.Equal(p.t, []string{"Down a"}, p.firing())
		p.until(13*time.Minute, "a=1")
		require.Empty(p.t, p.firing())
	})
}

//tier:long
func TestAlertsOutlastATakeoverWithoutStoredState(t *testing.T) {
	for _, lost := range []bool{false, true} {
		inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 2h}]}]", func(p *process, c *testCluster) {
			p.readOnly.Store(lost)
			c.assign("g", 0)
			p.until(121*time.Minute, "a=0")
			p.readOnly.Store(false)
			p.unrestorable.Store(!lost)
			c.nodes[0].fail()
			c.assign("g", 1)
			p.until(140*time.Minute, "a=0")
			p.unrestorable.Store(false)
			p.until(200*time.Minute, "a=0")
			require.Equal(p.t, []string{"Down a"}, p.firing())
		})
	}
}

func TestHandoverFromANodeThatCannotReachAlertmanager(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "ends=0", "returns=0", "starts=1")
		c.nodes[0].setCut(true)
		p.until(80*time.Second, "ends=1", "returns=1", "starts=0")
		c.assign("g", 1)
		require.Equal(p.t, []string{"Down starts"}, p.firing())
		p.until(10*time.Minute, "ends=1", "returns=0", "starts=0")
		p.mu.lapses = nil
		c.nodes[0].setCut(false)
		require.Equal(p.t, []string{"Down returns", "Down starts"}, p.firing())
	})
}

func TestAlertsOfAClockThatWasAheadKeepFiring(t *testing.T) {
	for _, owner := range []int{0, 1} { // the clock is corrected, or the group moves
		inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: 'last_over_time(up[1h]) == 0', for: 30s}]}]", func(p *process, c *testCluster) {
			c.nodes[0].offset.Store(int64(10 * time.Minute))
			c.assign("g", 0)
			p.until(2*time.Minute, "a=0", "b=0")
			if owner == 0 {
				c.nodes[0].offset.Store(0)
			} else {
				c.assign("g", owner)
			}
			p.until(3*time.Minute, "a=0", "b=1")
			require.Equal(p.t, []string{"Down a"}, p.firing())
			require.Equal(p.t, []string{`firing firing {alertname="Down", instance="a"}`}, listedAlerts(c.nodes[2].api))
		})
	}
}

func TestSpikeAfterARestartDoesNotPreventAResolution(t *testing.T) {
	for spike := 2 * time.Minute; spike < 3*time.Minute; spike += 5 * time.Second {
		inBubble(t, func(p *process) {
			p.set(outageRules)
			p.until(110*time.Second, "a=0")
			p.restart(outageRules)
			p.until(spike, "a=1")
			p.until(spike+10*time.Second, "a=0")
			p.until(4*time.Minute, "a=1")
			require.Empty(p.t, p.firing(), "with a spike at %v", spike)
		})
	}
}

func TestFiringAlertIsListedThroughoutARestart(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(outageRules)
		p.until(2*time.Minute, "a=0")
		p.restart(outageRules)
		for at := 2 * time.Minute; at < 3*time.Minute; at += time.Second {
			p.until(at, "a=0")
			require.Equal(p.t, []string{`firing firing {alertname="Down", instance="a"}`}, listedAlerts(NewAPI(p.m, p.engine.Parser(), nil)), at)
		}
	})
}

//tier:long
func TestBuiltInAlertsNeedNoQuorumAndNoStorage(t *testing.T) {
	inCluster(t, "groups: []", func(p *process, c *testCluster) {
		p.failing.Store(true)
		p.unsynced.Store(true)
		p.readOnly.Store(true)
		p.unrestorable.Store(true)
		own, err := Own(p.engine.Parser(), Defaults{Interval: time.Minute, Offset: time.Hour})
		require.NoError(p.t, err)
		gauge := func(node int, name string, labels ...string) *prometheus.GaugeVec {
			g := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "strandline_cluster_" + name}, labels)
			c.nodes[node].reg.MustRegister(g)
			return g
		}
		var unhealthy []*prometheus.GaugeVec
		for i, n := range c.nodes {
			n.unleased.Store(true)
			n.api.m.Set(own)
			unhealthy = append(unhealthy, gauge(i, "node_unhealthy", "member", "cause"))
			gauge(i, "peer_connected", "peer").WithLabelValues("x").Set(float64(min(1, 2-i))) // n2 is isolated
		}
		report := func() {
			unhealthy[0].WithLabelValues("n2", "clock").Set(1)
			unhealthy[1].WithLabelValues("n2", "clock").Set(1)
			unhealthy[2].WithLabelValues("n0", "clock").Set(1)
		}
		report()
		p.until(35 * time.Second) // a restart
		for _, g := range unhealthy {
			g.Reset()
		}
		p.until(time.Minute)
		require.Empty(p.t, p.sent())

		report()
		p.until(time.Minute + 50*time.Second)
		require.Equal(p.t, []string{"StrandlineNodeUnhealthy other"}, p.firing())
		require.Equal(p.t, "Node n2 is unhealthy (cause: clock).", p.mu.last.Annotations.Get("summary"))
		require.Equal(p.t, []string{`firing firing {alertname="StrandlineNodeUnhealthy", cause="clock", member="n2", severity="warning"}`}, listedAlerts(c.nodes[2].api))
		unhealthy[0].Reset() // n1 still reports it

		gauge(2, "groups_without_leader").WithLabelValues().Set(3)
		readOnly := prometheus.GaugeOpts{Name: "strandline_read_only"}
		c.nodes[0].reg.MustRegister(prometheus.NewGaugeFunc(readOnly, func() float64 { return 1 }))
		for _, name := range []string{"evaluation_failures", "group_iterations_missed"} {
			opts := prometheus.CounterOpts{Name: "strandline_rule_" + name + "_total"}
			c.nodes[1].reg.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return time.Since(p.start).Minutes() }))
		}
		p.until(13 * time.Minute)
		require.Equal(p.t, "StrandlineNoLeader n2, StrandlineNodeUnhealthy other, StrandlineReadOnly n0, StrandlineRuleEvaluationsMissed n1, StrandlineRulesFail n1", strings.Join(p.firing(), ", "))
		require.Len(p.t, listedAlerts(c.nodes[0].api), 5)

		unhealthy[1].Reset()
		p.until(17 * time.Minute)
		require.NotContains(p.t, p.firing(), "StrandlineNodeUnhealthy other")
	})
}

func TestBuiltInAlertOutlastsARestartWithoutQuorum(t *testing.T) {
	inCluster(t, "groups: []", func(p *process, c *testCluster) {
		own, err := Own(p.engine.Parser(), Defaults{Interval: time.Minute})
		require.NoError(p.t, err)
		n := c.nodes[0]
		leaderless := prometheus.NewGauge(prometheus.GaugeOpts{Name: "strandline_cluster_groups_without_leader"})
		leaderless.Set(3)
		p.unsynced.Store(true)
		n.reg.MustRegister(leaderless)
		n.api.m.Set(own)
		p.until(90 * time.Second)
		require.Equal(p.t, []string{"StrandlineNoLeader n0"}, p.firing())

		n.api.m.Close()
		p.until(4*time.Minute + 30*time.Second)
		n.start()
		n.reg.MustRegister(leaderless)
		n.api.m.Set(own)
		p.until(10 * time.Minute)
		require.Equal(p.t, []string{"StrandlineNoLeader n0"}, p.firing())
		require.Len(p.t, slices.Compact(p.sent()), 1, "the start time must not change")

		leaderless.Set(0)
		p.until(11 * time.Minute)
		require.Empty(p.t, p.firing())
	})
}

func TestBuiltInAlertOfOneNodeOutlastsRestarts(t *testing.T) {
	inCluster(t, "groups: []", func(p *process, c *testCluster) {
		own, err := Own(p.engine.Parser(), Defaults{Interval: time.Minute})
		require.NoError(p.t, err)
		n := c.nodes[0]
		stopUntil := func(end time.Duration) {
			n.api.m.Close()
			p.until(end)
			n.start()
			n.reg.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "strandline_kafka_up", ConstLabels: prometheus.Labels{"node": "n0"}}))
			n.api.m.Set(own)
		}
		stopUntil(time.Second)
		p.until(3 * time.Minute)
		stopUntil(6 * time.Minute)
		p.until(7 * time.Minute)
		require.Empty(p.t, p.firing(), "the condition was observed for four of five minutes")
		p.until(9 * time.Minute)
		require.Equal(p.t, []string{"StrandlineKafkaUnreachable n0"}, p.firing())

		stopUntil(12 * time.Minute)
		p.until(13 * time.Minute)
		require.Equal(p.t, []string{"StrandlineKafkaUnreachable n0"}, p.firing())
		require.Len(p.t, slices.Compact(p.sent()), 1, "the start time must not change")
	})
}

func TestBuiltInAlertOnARateOutlastsARestart(t *testing.T) {
	inCluster(t, "groups: []", func(p *process, c *testCluster) {
		own, err := Own(p.engine.Parser(), Defaults{Interval: time.Minute})
		require.NoError(p.t, err)
		n := c.nodes[0]
		restart := func(failuresPerMinute float64) {
			n.api.m.Close()
			n.start()
			opts := prometheus.CounterOpts{Name: "strandline_rule_evaluation_failures_total"}
			n.reg.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return failuresPerMinute * time.Since(p.start).Minutes() }))
			n.api.m.Set(own)
		}
		restart(1)
		p.until(11 * time.Minute)
		require.Equal(p.t, []string{"StrandlineRulesFail n0"}, p.firing())
		restart(1)
		p.until(14 * time.Minute)
		require.Equal(p.t, []string{"StrandlineRulesFail n0"}, p.firing())
		restart(0)
		p.until(16 * time.Minute)
		require.Empty(p.t, p.firing())
	})
}
