package serversim

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// seconds returns the signal with the given starts and ends.
func seconds(bounds ...int64) (s signal) {
	for i := 0; i < len(bounds); i += 2 {
		s = append(s, period{time.Unix(bounds[i], 0), time.Unix(bounds[i+1], 0)})
	}
	return s
}

// historyWithFault returns an hour with one fault, from which the servers recover immediately.
func historyWithFault(name string, during period) *history {
	h := &history{start: time.Unix(0, 0), end: time.Unix(3600, 0)}
	for _, f := range faults() {
		if f.name == name {
			h.scenes = []scene{{fault: f, began: during.from, injected: during.from, healed: during.to, ended: during.to}}
		}
	}
	return h
}

func TestJudge(t *testing.T) {
	const (
		missing  = "is missing"
		excess   = "must not fire"
		resolves = "resolves at"
		again    = "fires again"

		eu = pausingCluster
		us = healthyCluster
	)
	type outcome struct {
		got signal
		err string
	}

	// Each alert has a "for" of one minute, and each fault starts at 1000.
	for _, c := range []struct {
		name, alert, cluster string
		fault                string
		healed               int64
		condition            signal
		outcomes             []outcome
	}{
		{name: "no fault", alert: "Saturated", condition: seconds(940, 1300, 1500, 1515), outcomes: []outcome{
			{got: seconds(985, 1285)},
			{got: seconds(1028, 1328)},
			{got: seconds(984, 1300), err: excess},
			{got: seconds(1029, 1300), err: missing},
			{got: seconds(1000, 1284), err: resolves},
			{got: seconds(1000, 1329), err: excess},
			{got: seconds(1000, 1300, 1510, 1515), err: excess},
		}},
		{name: "takeover", alert: "Saturated", fault: "kill", healed: 1200, condition: seconds(990, 1500), outcomes: []outcome{
			{got: seconds(1108, 1500)},
			{got: seconds(1109, 1500), err: missing},
			{got: seconds(1050, 1060, 1070, 1500), err: resolves},
		}},
		{name: "move across a cut link", alert: "Saturated", fault: "link", healed: 1600, condition: seconds(1100, 1400), outcomes: []outcome{
			{got: seconds(1218, 1458)},
			{got: seconds(1219, 1400), err: missing},
			{got: seconds(1160, 1459), err: excess},
		}},
		{name: "outage after a spike", alert: "Saturated", fault: "no-quorum", healed: 1200, condition: seconds(985, 1000, 1190, 1500), outcomes: []outcome{
			{got: seconds(1220, 1500)},
			{got: seconds(1320, 1500)},
			{got: seconds(1219, 1500), err: excess},
			{got: seconds(1321, 1500), err: missing},
		}},
		{name: "outage with a late agent", alert: "HostsDraining", fault: "no-quorum", healed: 1200, condition: seconds(1100, 1800), outcomes: []outcome{
			{got: seconds(1351, 1800)},
			{got: seconds(1352, 1800), err: missing},
		}},
		{name: "end during an outage", alert: "Saturated", fault: "no-quorum", healed: 1200, condition: seconds(500, 1100), outcomes: []outcome{
			{got: seconds(560, 1288)},
			{got: seconds(560, 1289), err: excess},
			{got: seconds(560, 1050), err: resolves},
			{got: seconds(560, 1210, 1220, 1230), err: again},
		}},
		{name: "restart of Alertmanager", alert: "Saturated", fault: "isolation", healed: 1200, condition: seconds(500, 1500), outcomes: []outcome{
			{got: seconds(560, 1200, 1288, 1500)},
			{got: seconds(560, 1200, 1289, 1500), err: missing},
			{got: seconds(560, 1200, 1210, 1220, 1230, 1500), err: resolves},
		}},
		{name: "pending in a pause", alert: "HostErrors", cluster: eu, fault: "agent-cut-off", healed: 1240, condition: seconds(985, 1800), outcomes: []outcome{
			{got: seconds(1320, 1800)},
			{got: seconds(1321, 1800), err: missing},
			{got: seconds(1050, 1110, 1250, 1800), err: resolves},
			{got: seconds(1090, 1110, 1250, 1800)},
		}},
		{name: "another agent pauses", alert: "HostErrors", cluster: us, fault: "agent-cut-off", healed: 1240, condition: seconds(970, 1200), outcomes: []outcome{
			{got: seconds(1046, 1216)},
			{got: seconds(1047, 1200), err: missing},
			{got: seconds(1030, 1217), err: excess},
		}},
		{name: "dead agent", alert: "HostOverloaded", cluster: eu, fault: "agent-dead", healed: 1800, condition: seconds(500, 2400), outcomes: []outcome{
			{got: seconds(560, 1660, 1870, 2400)},
			{got: seconds(560, 1300, 1870, 2400), err: resolves},
			{got: seconds(560, 1661, 1870, 2400), err: excess},
			{got: seconds(560, 1620), err: missing},
		}},
		{name: "two episodes", alert: "HostOverloaded", cluster: eu, fault: "agent-down", healed: 1300, condition: seconds(500, 1050, 1170, 1800), outcomes: []outcome{
			{got: seconds(560, 1800)},
			{got: seconds(560, 1200, 1380, 1800), err: resolves},
		}},
		{name: "absent", alert: "ClusterAbsent", cluster: eu, fault: "agent-dead", healed: 1800, condition: seconds(1240, 1815), outcomes: []outcome{
			{got: seconds(1316, 1831)},
			{got: seconds(1317, 1815), err: missing},
			{got: seconds(1300, 1832), err: excess},
		}},
		{name: "pause without up", alert: "QueueDrops", fault: "backlog", healed: 1180, condition: seconds(500, 1800), outcomes: []outcome{
			{got: seconds(560, 1100, 1250, 1800)},
			{got: seconds(560, 1050, 1250, 1800), err: resolves},
			{got: seconds(560, 1800), err: excess},
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := historyWithFault(c.fault, seconds(1000, c.healed)[0])
			want := referenceAlert{labels: labels.FromStrings("cluster", c.cluster), forDuration: time.Minute, condition: c.condition}
			j := newJudge(h, want.labels, ruleInputs()[c.alert])

			for _, o := range c.outcomes {
				err := j.check(o.got, want)
				if o.err == "" {
					require.NoError(t, err, "%v", o.got)
				} else {
					require.ErrorContains(t, err, o.err, "%v", o.got)
				}
			}
		})
	}
}

func TestMutationsFindAlertThatAnOutageHides(t *testing.T) {
	h := historyWithFault("no-quorum", seconds(1000, 1200)[0])
	want := referenceAlert{condition: seconds(300, 600, 1100, 1230)}
	j := newJudge(h, want.labels, input{source: scrapes})

	score := mutate(t, j, seconds(300, 600, 1210, 1230), want)
	require.Equal(t, missCount{Missed: 1, Total: 2}, score.Removals)
	require.Equal(t, missCount{Missed: 1, Total: 2}, score.Resolutions)
}
