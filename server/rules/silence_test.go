package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const agentInterval = 15 * time.Second

// agent scrapes a service and kube-state-metrics, and sends their samples in order.
type agent struct {
	cluster string // its external label
	pod     string // of the service; the default is "app"
	lag     time.Duration
	// interval replaces agentInterval unless it is 0. The scrapes follow its multiples by phase.
	interval, phase time.Duration
	cut, down       bool
	faulty          bool

	errors float64
	queue  []sentSample
}

func (a *agent) scrape(now time.Time) {
	add := func(v float64, name string, others ...string) {
		ls := labels.FromStrings(append(others, "__name__", name, "cluster", a.cluster)...)
		a.queue = append(a.queue, sentSample{labels: ls, t: now.UnixMilli(), v: v})
	}
	fault := 0.0
	if a.faulty {
		fault = 1
	}

	app := []string{"job", "app", "instance", "app" + a.pod}
	add(1, "up", app...)
	add(a.errors, "errors_total", app...)
	add(1, "up", "job", "ksm", "instance", "ksm", "namespace", "monitoring", "pod", "ksm-0")
	add(fault, "crashing", "job", "ksm", "instance", "ksm", "namespace", "shop", "pod", "cart-0")
	add(fault, "pushed")
}

// runAgents runs the agents until d after the start.
func (p *process) runAgents(d time.Duration, receiver *Manager, agents ...*agent) {
	for time.Since(p.start) < d {
		b := &model.Batch{}
		for _, a := range agents {
			if a.faulty {
				a.errors++
			}
			if !a.down && time.Since(p.start)%cmp.Or(a.interval, agentInterval) == a.phase {
				a.scrape(time.Now())
			}
			for !a.cut && len(a.queue) > 0 && time.Since(time.UnixMilli(a.queue[0].t)) >= a.lag {
				addFloat(b, a.queue[0].labels, a.queue[0].t, a.queue[0].v)
				a.queue = a.queue[1:]
			}
		}

		_, err := receiver.o.Arrivals.Observing(p.data).Append(p.t.Context(), b)
		require.NoError(p.t, err)
		p.until(time.Since(p.start) + time.Second)
	}
}

// Each alert has the cluster as its instance label, by which the process records notifications.
const silenceRules = `groups:
- name: recorded
  interval: 15s
  rules:
  - {record: 'cluster:errors:rate2m', expr: 'sum by (cluster) (rate(errors_total[2m]))'}
- name: g
  interval: 15s
  labels: {instance: '{{ $labels.cluster }}'}
  rules:
  - {alert: Crashing, expr: 'max_over_time(crashing[1m]) == 1', for: 1m}
  - {alert: Rate, expr: 'sum by (cluster) (rate(errors_total[5m])) > 0.95'}
  - {alert: Recorded, expr: 'cluster:errors:rate2m > 0.95'}
  - {alert: Joined, expr: 'errors_total > 0 and on (cluster) last_over_time(crashing[1m]) == 1'}
`

func silenceAlerts(cluster string) []string {
	return []string{"Crashing " + cluster, "Joined " + cluster, "Rate " + cluster, "Recorded " + cluster}
}

// visibleAlerts returns the alerts that a scope can see.
func visibleAlerts(p *process, m *Manager, within ...string) []alertJSON {
	var rc fasthttp.RequestCtx
	if len(within) > 0 {
		s, err := scope.Parse(within)
		require.NoError(p.t, err)
		rc.SetUserValue(scope.Key{}, s)
	}

	data, _, err := NewAPI(m, p.engine.Parser(), nil).alerts(&rc, &fasthttp.Args{})
	require.NoError(p.t, err)
	return data.(activeAlertsJSON).Alerts
}

// endedWithoutData returns the names and the instances of the alerts that have a sample of ALERTS_NO_DATA.
func endedWithoutData(p *process) (list []string) {
	result, err := p.m.o.Query(p.t.Context(), "count_over_time(ALERTS_NO_DATA[1h])", time.Now())
	require.NoError(p.t, err)
	for _, s := range result {
		require.Equal(p.t, 1.0, s.F)
		list = append(list, s.Metric.Get(labels.AlertName)+" "+s.Metric.Get("instance"))
	}
	slices.Sort(list)
	return list
}

// heldAlerts returns the names and the causes of the held alerts that a scope can see.
func heldAlerts(p *process, m *Manager, within ...string) (list []string) {
	for _, a := range visibleAlerts(p, m, within...) {
		if !a.HeldSince.IsZero() {
			list = append(list, a.Labels.Get(labels.AlertName)+" "+a.HeldBy)
		}
	}
	slices.Sort(list)
	return list
}

//tier:long
func TestPausedSenderResolvesNoAlert(t *testing.T) {
	for _, minutes := range []time.Duration{2, 4, 6} {
		for _, down := range []bool{false, true} {
			t.Run(fmt.Sprintf("minutes=%d,down=%t", minutes, down), func(t *testing.T) {
				withRepair(t, time.Hour, func(p *process) {
					paused := &agent{cluster: "a", lag: 3 * time.Second, faulty: true}
					p.set(silenceRules)
					p.runAgents(6*time.Minute, p.m, paused)
					require.Equal(p.t, silenceAlerts("a"), p.firing())

					paused.cut = !down
					paused.down = down
					p.runAgents((6+minutes)*time.Minute, p.m, paused)
					paused.cut = false
					paused.down = false
					p.runAgents(20*time.Minute, p.m, paused)
					require.Equal(p.t, silenceAlerts("a"), p.firing())

					paused.faulty = false
					p.runAgents(21*time.Minute+30*time.Second, p.m, paused)
					require.Empty(p.t, p.firing())
				})
			})
		}
	}
}

// A range of two intervals has no rate as soon as one sample is missing.
//
//tier:long
func TestFirstMissingSampleResolvesNoAlert(t *testing.T) {
	for _, offset := range []string{"", "query_offset: 0s,"} {
		for phase := time.Duration(0); phase < 30*time.Second; phase += 2 * time.Second {
			withRepair(t, 0, func(p *process) {
				a := &agent{cluster: "a", lag: 2 * time.Second, interval: 30 * time.Second, phase: phase, faulty: true}
				p.set(`groups: [{name: g, ` + offset + ` rules: [{alert: Errors, expr: 'rate(errors_total[65s]) > 0'}]}]`)
				p.runAgents(4*time.Minute, p.m, a)
				a.cut = true
				p.runAgents(6*time.Minute, p.m, a)
				a.cut = false
				p.runAgents(7*time.Minute, p.m, a)
				require.Equal(p.t, []string{"Errors app"}, p.firing(), "%s phase %v", offset, phase)
			})
		}
	}
}

//tier:long
func TestStoppedReplicaResolvesNoAlert(t *testing.T) {
	for phase := time.Second; phase < 30*time.Second; phase += 4 * time.Second {
		withRepair(t, 0, func(p *process) {
			p.m.Close()
			var err error
			p.engine, err = query.New(query.NewPairReader(p.data, "cluster"), nil)
			require.NoError(p.t, err)
			p.open()

			leader := &agent{cluster: "a", lag: 2 * time.Second, interval: 30 * time.Second, faulty: true}
			twin := &agent{cluster: "b", lag: 2 * time.Second, interval: 30 * time.Second, phase: phase, faulty: true}
			p.set(`groups: [{name: g, rules: [{alert: Errors, expr: 'rate(errors_total[65s]) > 0'}]}]`)
			p.runAgents(4*time.Minute, p.m, leader, twin)
			p.runAgents(7*time.Minute, p.m, twin)
			require.Equal(p.t, []string{"Errors app"}, p.firing(), "phase %v", phase)
		})
	}
}

//tier:long
func TestGapHoldsAnAlertUntilItsRangeIsRefilled(t *testing.T) {
	withRepair(t, time.Hour, func(p *process) {
		a := &agent{cluster: "a", faulty: true}
		p.set(`groups: [{name: g, interval: 15s, rules: [
			{record: errors, expr: 'sum(rate(errors_total[2m]))'},
			{alert: Sum, expr: 'sum(sum_over_time(crashing[10m])) > 30'},
			{alert: Long, expr: 'sum(increase(errors_total[15m])) > 800'},
			{alert: Recorded, expr: 'min_over_time(errors[5m]) > 0.5'}]}]`)
		p.runAgents(16*time.Minute, p.m, a)
		a.down = true
		p.runAgents(20*time.Minute, p.m, a)
		a.down = false
		p.runAgents(37*time.Minute, p.m, a)
		require.Equal(p.t, []string{"Long other", "Recorded other", "Sum other"}, p.firing())
	})
}

//tier:long
func TestMissedScrapesOfManyTargetsDoNotExtendAHold(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		agents := []*agent{{cluster: "faulty", faulty: true}}
		for i := range 20 {
			agents = append(agents, &agent{cluster: fmt.Sprint(i)})
		}
		p.set(`groups: [{name: g, rules: [{alert: Errors, expr: 'sum(rate(errors_total[2m])) > 0.5'}]}]`)
		p.runAgents(2*time.Minute, p.m, agents...)
		require.Len(p.t, p.firing(), 1)

		// The expression becomes false at five minutes.
		for i, restarted := range agents[1:17] {
			agents[0].faulty = i < 8
			restarted.down = true
			p.runAgents(time.Since(p.start)+agentInterval, p.m, agents...)
			restarted.down = false
		}
		require.Empty(p.t, p.firing())
	})
}

//tier:long
func TestSpikesDoNotAddUpWhileAnotherAgentIsSilent(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		spiky := &agent{cluster: "a"}
		p.set(`groups: [{name: g, rules: [{alert: Errors, expr: 'sum(rate(errors_total[1m])) > 0', for: 2m}]}]`)
		for minute := range time.Duration(20) {
			replaced := &agent{cluster: "b", pod: fmt.Sprint(minute)}
			spiky.faulty = minute%3 == 1
			p.runAgents(minute*time.Minute+10*time.Second, p.m, spiky, replaced)
			spiky.faulty = false
			p.runAgents((minute+1)*time.Minute, p.m, spiky, replaced)
		}
		require.Empty(p.t, p.sent())
	})
}

func TestDeadSenderHoldsOnlyItsOwnAlertsForTheGracePeriod(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		dead := &agent{cluster: "a", faulty: true}
		healthy := &agent{cluster: "b", faulty: true}
		p.set(silenceRules + `  - {alert: Absent, expr: 'absent_over_time(up{cluster="a"}[1m])'}` + "\n")
		p.runAgents(6*time.Minute, p.m, dead, healthy)

		dead.down = true
		p.runAgents(7*time.Minute, p.m, dead, healthy)
		require.Contains(p.t, p.firing(), "Absent a")

		healthy.faulty = false
		p.runAgents(8*time.Minute+15*time.Second, p.m, dead, healthy)
		require.Equal(p.t, append([]string{"Absent a"}, silenceAlerts("a")...), p.firing())
		require.Equal(p.t, []string{`Crashing {cluster="a"}`, `Joined {cluster="a"}`, `Rate {cluster="a"}`, `Recorded {cluster="a"}`}, heldAlerts(p, p.m))

		p.runAgents(15*time.Minute+45*time.Second, p.m, dead, healthy)
		require.Len(p.t, p.firing(), 5)
		require.Empty(p.t, endedWithoutData(p))
		for _, a := range visibleAlerts(p, p.m) {
			if a.HeldBy != "" {
				require.Equal(p.t, 5*time.Minute+45*time.Second, a.SilentSince.Sub(p.start))
				require.Equal(p.t, 16*time.Minute, a.HeldUntil.Sub(p.start).Truncate(time.Second))
			}
		}

		p.runAgents(16*time.Minute+16*time.Second, p.m, dead, healthy)
		require.Equal(p.t, []string{"Absent a"}, p.firing())
		require.Equal(p.t, silenceAlerts("a"), endedWithoutData(p))
	})
}

func TestTimerStandsStillWhileItsSenderIsSilent(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		a := &agent{cluster: "a", faulty: true}
		p.set(`groups: [{name: g, rules: [{alert: Slow, expr: 'last_over_time(crashing[1m]) == 1', for: 5m}]}]`)
		p.runAgents(2*time.Minute, p.m, a)
		a.cut = true
		p.runAgents(6*time.Minute, p.m, a)
		a.cut = false

		// The expression has been true for 45 seconds of the pause.
		p.runAgents(8*time.Minute, p.m, a)
		require.Empty(p.t, p.firing())
		p.runAgents(8*time.Minute+45*time.Second, p.m, a)
		require.Equal(p.t, []string{"Slow ksm"}, p.firing())
	})
}

// The other series of a target can resume before its up.
func TestTimerContinuesIfItsInputResumesFirst(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		a := &agent{cluster: "a", faulty: true}
		p.set(`groups: [{name: g, rules: [{alert: Slow, expr: 'last_over_time(crashing[1m]) == 1', for: 3m}]}]`)
		p.runAgents(2*time.Minute, p.m, a)
		a.cut = true
		p.runAgents(6*time.Minute, p.m, a)

		a.queue = slices.DeleteFunc(a.queue, func(s sentSample) bool { return s.labels.Get("__name__") == "up" })
		a.cut = false
		a.down = true // It sends only that backlog.
		p.runAgents(7*time.Minute, p.m, a)
		require.Equal(p.t, []string{"Slow ksm"}, p.firing())
	})
}

// The range begins in the gap soon after the pause has ended.
//
//tier:long
func TestSenderThatIsDownForAlmostARangeResolvesNoAlert(t *testing.T) {
	for _, downtime := range []time.Duration{210 * time.Second, 240 * time.Second, 270 * time.Second} {
		for start := 8 * time.Minute; start < 9*time.Minute; start += agentInterval {
			withRepair(t, 0, func(p *process) {
				a := &agent{cluster: "a", faulty: true}
				p.set(`groups: [{name: g, interval: 1m, rules: [{alert: Errors, expr: 'rate(errors_total[5m]) > 0.8'}]}]`)
				p.runAgents(start, p.m, a)
				a.down = true
				p.runAgents(start+downtime, p.m, a)
				a.down = false
				p.runAgents(20*time.Minute, p.m, a)
				require.Equal(p.t, []string{"Errors app"}, p.firing(), "down for %v from %v", downtime, start)
			})
		}
	}
}

// The group does not wait, so each evaluation lacks the latest sample of some target.
func TestOrdinaryLagDoesNotBridgeFalseResults(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		flapping := &agent{cluster: "a"}
		first := &agent{cluster: "b", lag: 10 * time.Second}
		second := &agent{cluster: "c", lag: 10 * time.Second, phase: 7 * time.Second}
		p.set(`groups: [{name: g, interval: 1m, query_offset: 0s, rules: [{alert: Any, expr: 'sum(crashing) > 0', for: 3m}]}]`)
		for minute := range time.Duration(12) {
			flapping.faulty = minute%2 == 0
			p.runAgents((minute+1)*time.Minute, p.m, flapping, first, second)
		}
		require.Empty(p.t, p.sent())
	})
}

func TestDataWithoutATargetBehavesAsInPrometheus(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		a := &agent{cluster: "a", faulty: true}
		p.set(`groups: [{name: g, rules: [{alert: Pushed, expr: 'last_over_time(pushed[1m]) == 1'}]}]`)
		p.runAgents(time.Minute, p.m, a)
		require.Len(p.t, p.firing(), 1)
		a.down = true
		p.runAgents(2*time.Minute, p.m, a)
		require.Empty(p.t, p.firing())
	})
}

func TestSenderThatIsAlwaysLateIsNotSilent(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		prompt := &agent{cluster: "a", faulty: true}
		late := &agent{cluster: "b", lag: 5 * time.Minute}
		p.set(`groups: [{name: g, rules: [{alert: Any, expr: 'sum(max_over_time(crashing[10s]) or crashing) > 0'}]}]`)
		p.runAgents(150*time.Second, p.m, prompt, late)
		p.runAgents(8*time.Minute, p.m, prompt, late, &agent{cluster: "new", lag: late.lag})
		require.Len(p.t, p.firing(), 1)
		prompt.faulty = false
		p.runAgents(8*time.Minute+10*time.Second, p.m, prompt, late)
		require.Empty(p.t, p.firing())
	})
}

func TestSenderThatIsAlwaysLateHoldsNoAlertAfterARestart(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Any, expr: 'max(crashing) > 0'}]}]`
	withRepair(t, 0, func(p *process) {
		prompt := &agent{cluster: "a", faulty: true}
		late := &agent{cluster: "b", lag: 5 * time.Minute}
		p.set(file)
		p.runAgents(6*time.Minute, p.m, prompt, late)
		p.restart(file)
		p.runAgents(11*time.Minute, p.m, prompt, late)
		require.Len(p.t, p.firing(), 1)
		prompt.faulty = false
		p.runAgents(11*time.Minute+10*time.Second, p.m, prompt, late)
		require.Empty(p.t, p.firing())
	})
}

//tier:long
func TestReplacedAgentsHoldAnAlertForAtMostTheGracePeriod(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		p.set(`groups: [{name: g, rules: [{alert: Errors, expr: 'sum(rate(errors_total[1m])) > 0'}]}]`)
		for minute := range time.Duration(16) {
			p.runAgents((minute+1)*time.Minute, p.m, &agent{cluster: "a", pod: fmt.Sprint(minute), faulty: minute < 5})
			if minute == 4 {
				require.Len(p.t, p.firing(), 1)
			}
		}
		require.Empty(p.t, p.firing())
	})
}

func TestHoldOutlastsARestartAndAFailover(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Any, expr: 'sum(last_over_time(crashing[1m])) > 0'}]}]`
	check := func(p *process, manager func() *Manager, disturb func()) {
		a := &agent{cluster: "a", faulty: true}
		p.runAgents(time.Minute, manager(), a)
		p.until(4 * time.Minute)
		disturb()
		require.Equal(p.t, []string{`Any {cluster="a"}`}, heldAlerts(p, manager()), "before the first evaluation")
		p.until(10*time.Minute + 45*time.Second)
		require.Equal(p.t, []string{"Any other"}, p.firing())
		require.Equal(p.t, []string{`Any {cluster="a"}`}, heldAlerts(p, manager()))
		p.until(11*time.Minute + 15*time.Second)
		require.Empty(p.t, p.firing())
	}

	withRepair(t, 0, func(p *process) {
		p.set(file)
		check(p, func() *Manager { return p.m }, func() {
			p.restart(file)
			synctest.Wait()
		})
	})
	withRepair(t, 0, func(p *process) {
		p.runCluster(file, func(p *process, c *testCluster) {
			c.assign("g", 0)
			check(p, func() *Manager { return c.nodes[2].api.m }, func() {
				c.nodes[0].fail()
				c.assign("g", 1)
			})
		})
	})
}

func TestStaleMarkerIsEvidence(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]`)
		p.until(time.Minute, "a=0")
		b := &model.Batch{}
		addFloat(b, labels.FromStrings("__name__", "up", "instance", "a"), time.Now().UnixMilli(), staleNaN)
		_, err := p.data.Append(t.Context(), b)
		require.NoError(p.t, err)
		p.until(70 * time.Second)
		require.Empty(p.t, p.firing())
	})
}

func TestScopeDoesNotSeeTheSenderOfOtherSeries(t *testing.T) {
	withRepair(t, 0, func(p *process) {
		p.set(strings.ReplaceAll(`groups: [{name: g, labels: {team: shop}, rules: [
			{alert: Each, expr: 'sum by (cluster) (CRASHING) > 0'}, {alert: Total, expr: 'sum(CRASHING) > 0'}]}]`, "CRASHING", "last_over_time(crashing[1m])"))
		p.runAgents(time.Minute, p.m, &agent{cluster: "a", faulty: true})
		p.until(3 * time.Minute)
		require.Equal(p.t, []string{`Each {cluster="a"}`, `Total {cluster="a"}`}, heldAlerts(p, p.m))
		require.Equal(p.t, []string{`Each {cluster="a"}`, "Total "}, heldAlerts(p, p.m, `{team="shop"}`))
	})
}

// confinedGroups returns the groups of a file that can read and write only the series with a label.
func confinedGroups(p *process, file string, label labels.Label) []GroupSpec {
	groups, err := Parse(label.Value+"/f.yml", []byte(file), p.engine.Parser(), Defaults{Interval: agentInterval})
	require.NoError(p.t, err)
	Confine(groups, label)
	return groups
}

func TestHoldThroughRecordingRuleWithAnotherScope(t *testing.T) {
	const (
		// The input of these results lacks the label team.
		recordForTeams = `groups: [{name: r, rules: [{record: 'errors:rate1m',
			expr: 'label_replace(sum by (cluster) (rate(errors_total[1m])), "team", "$1", "cluster", "(.*)")'}]}]`
		alertOfTeam = `groups: [{name: g, rules: [{alert: Errors, expr: 'sum(errors:rate1m) > 0.9', labels: {instance: NAME}}]}]`

		recordOfTeam  = `groups: [{name: r, rules: [{record: 'errors:rate1m', expr: 'sum(rate(errors_total[1m]))'}]}]`
		alertForTeams = `groups: [{name: g, rules: [{alert: Errors, expr: 'errors:rate1m > 0.9', labels: {instance: '{{ $labels.cluster }}'}}]}]`
	)

	for _, c := range []struct{ name, operator, team, label string }{
		{name: "operator records", operator: recordForTeams, team: alertOfTeam, label: "team"},
		{name: "teams record", operator: alertForTeams, team: recordOfTeam, label: "cluster"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withRepair(t, 0, func(p *process) {
				groups, err := Parse("f.yml", []byte(c.operator), p.engine.Parser(), Defaults{Interval: agentInterval})
				require.NoError(p.t, err)
				for _, name := range []string{"a", "b"} {
					file := strings.ReplaceAll(c.team, "NAME", name)
					groups = append(groups, confinedGroups(p, file, labels.Label{Name: c.label, Value: name})...)
				}
				p.m.Set(groups)

				paused := &agent{cluster: "a", faulty: true}
				healthy := &agent{cluster: "b", faulty: true}
				p.runAgents(3*time.Minute, p.m, paused, healthy)
				require.Equal(p.t, []string{"Errors a", "Errors b"}, p.firing())

				paused.cut = true
				p.runAgents(4*time.Minute, p.m, paused, healthy)
				healthy.faulty = false
				p.runAgents(6*time.Minute, p.m, paused, healthy)
				require.Equal(p.t, []string{"Errors a"}, p.firing())
			})
		})
	}
}

//tier:long
func TestOtherOwnerDoesNotAffectAHold(t *testing.T) {
	const (
		rate       = `sum(rate(errors_total[1m]))`
		alertOnAll = `{alert: Errors, expr: 'r > 0.9', labels: {instance: '{{ $labels.cluster }}'}}`
	)
	record := func(name, expr string) string { return fmt.Sprintf(`{record: %s, expr: '%s'}`, name, expr) }
	manyRecords := strings.Repeat(record("r", "sum(nothing)")+",", 300) + record("r", rate)

	// The agent a pauses, and b recovers. The rules of the teams a and b are confined to their agent's cluster.
	for _, c := range []struct {
		name           string
		operator, a, b string
		want           []string
	}{
		{name: "the operator records the same name", operator: record("r", rate), b: record("r", rate) + "," + alertOnAll},
		{name: "a team reads a result of the operator", want: []string{"Errors a"},
			operator: record("byCluster", `sum by (cluster) (rate(errors_total[1m]))`) + "," + alertOnAll,
			a:        record("r", `sum(byCluster)`), b: record("r", rate)},
		{name: "a team has many rules of a name", want: []string{"Errors a"},
			operator: alertOnAll, a: record("r", rate), b: manyRecords},
	} {
		t.Run(c.name, func(t *testing.T) {
			withRepair(t, 0, func(p *process) {
				file := func(rules string) string { return `groups: [{name: g, rules: [` + rules + `]}]` }
				operator, err := Parse("f.yml", []byte(file(c.operator)), p.engine.Parser(), Defaults{Interval: agentInterval})
				require.NoError(p.t, err)
				p.m.Set(slices.Concat(operator,
					confinedGroups(p, file(c.b), labels.Label{Name: "cluster", Value: "b"}),
					confinedGroups(p, file(c.a), labels.Label{Name: "cluster", Value: "a"})))

				paused := &agent{cluster: "a", faulty: true}
				healthy := &agent{cluster: "b", faulty: true}
				p.runAgents(2*time.Minute, p.m, paused, healthy)
				require.Contains(p.t, p.firing(), "Errors b")

				paused.cut = true
				p.runAgents(3*time.Minute, p.m, paused, healthy)
				healthy.faulty = false
				p.runAgents(4*time.Minute, p.m, paused, healthy)
				require.ElementsMatch(p.t, c.want, p.firing())
			})
		})
	}
}

func TestScopeSeesOnlyItsOwnSenders(t *testing.T) {
	inBubble(t, func(p *process) {
		shop, err := scope.Parse([]string{`{namespace="shop"}`})
		require.NoError(p.t, err)
		alerts := []alertJSON{{HeldBy: `{agent="a", namespace="shop"}`}, {HeldBy: `{agent="b", namespace="bank"}`}, {HeldBy: `{agent="c"}`}}

		NewAPI(p.m, p.engine.Parser(), nil).hideSenders(shop, alerts)
		require.Equal(p.t, []alertJSON{{HeldBy: `{agent="a", namespace="shop"}`}, {}, {}}, alerts)
	})
}
