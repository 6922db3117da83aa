package serversim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Each pod has its own agent, and is replaced after a minute without stale markers. Some target of the alert is therefore
// always silent, which must not hold the alert permanently.
func TestReplacedAgentsHoldAnAlertOnlyForTheGracePeriod(t *testing.T) {
	const rules = `
groups:
- name: workers
  rules:
  - {alert: JobsFail, expr: 'sum(rate(failed_jobs_total[2m])) > 0'}
`
	if !*inOwnProcess {
		runInProcess(t, t.Name(), "-own-process")
		return
	}

	inBubble(t, func(t *testing.T, dir, logs string) {
		tr := &truth{start: time.Now()}
		failing := period{tr.start.Add(warmUp), tr.start.Add(warmUp + 3*time.Minute)}
		samples := func(at time.Time) []sample {
			created := at.Truncate(time.Minute)
			pod := map[string]string{"job": "worker", "instance": "localhost:8080", "pod": fmt.Sprint("worker-", created.Minute())}
			failed := signal{failing}.within(period{created, at}).counter(at)
			return appendSamples(nil, pod, map[string]float64{"up": 1, "failed_jobs_total": failed})
		}

		d := deploy(t, rand.New(rand.NewPCG(1, 2)), tr, rules, dir, logs)
		defer d.shutDown()
		d.startSender("workers", tr.start, samples, func() time.Duration { return agentLag })

		// In Prometheus, the alert fires with the first increase, and resolves when the last one has left the range.
		expected := period{failing.from.Add(interval), failing.to.Add(rateRange - 2*interval)}
		const delay = interval + agentLag + maxExtraWait
		deadline := expected.to.Add(gracePeriod + delay)
		time.Sleep(time.Until(deadline))

		alert := d.alertmanager.history()[`{alertname="JobsFail"}`]
		require.NotNil(t, alert)
		t.Log("the alert has fired during", alert.active)
		require.Len(t, alert.active, 1, "%v", alert.active)
		require.True(t, alert.active.covers(period{expected.from.Add(delay), expected.to}), "%v must cover %v", alert.active, expected)
		require.False(t, alert.active.at(deadline), "%v must end by %s", alert.active, clockTime(deadline))
	})
}

// Nothing scrapes the targets for longer than the lookback, so a repair of the missed evaluations finds no input.
func TestRepairDoesNotRecordOwnOutageAsDowntime(t *testing.T) {
	if !*inOwnProcess {
		runInProcess(t, t.Name(), "-own-process")
		return
	}

	inBubble(t, func(t *testing.T, dir, logs string) {
		h := &history{start: time.Now()}
		d := deploy(t, rand.New(rand.NewPCG(1, 2)), &truth{start: h.start}, userRules(), dir, logs)
		defer d.shutDown()
		time.Sleep(warmUp)

		restart := killNodes(d, d.nodes)
		time.Sleep(lookback + 3*time.Minute)
		restart()
		restarted := time.Now()
		time.Sleep(coolDown)

		recorded := d.readSamples(h.start, time.Now())["n1"]["services:available"]
		require.Len(t, recorded, 1)
		require.NoError(t, checkAvailable(h, recorded[0]))

		values := recorded[0].Values
		require.True(t, values[len(values)-1].Timestamp.Time().After(restarted), "the rule has no result after the outage")
	})
}
