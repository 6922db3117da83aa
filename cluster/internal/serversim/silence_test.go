package serversim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A sender must be named within maxSilence after it has stopped, but not before minSilence. Its last write precedes the stop
// by up to an interval.
const (
	minSilence = 4*time.Minute - interval - agentLag
	maxSilence = 5 * time.Minute
)

// silentPage returns the alert that names the paused agent.
func silentPage() page {
	return page{name: "StrandlineSenderSilent", sender: fmt.Sprintf("{cluster=%q}", pausingCluster)}
}

// requiredPages returns the built-in alerts of which a scene must raise one. A long pause cannot be distinguished from a death.
func (s *scene) requiredPages() []page {
	if s.fault.impact.pausesAgent() && s.healed.Sub(s.began) > maxSilence {
		return []page{silentPage()}
	}
	return s.fault.pages
}

// startHarmlessSenders starts senders that stop without stale markers, and must not raise any alert. No rule reads their series.
func (d *deployment) startHarmlessSenders(start time.Time) {
	startAgent := func(name string, target func(age time.Duration) map[string]string) {
		samples := func(at time.Time) []sample {
			if ls := target(at.Sub(start)); ls != nil {
				return appendSamples(nil, ls, map[string]float64{"up": 1})
			}
			return nil
		}
		d.startSender(name, start, samples, func() time.Duration { return agentLag })
	}

	startAgent("pods", func(age time.Duration) map[string]string {
		return map[string]string{"cluster": "pods", "job": "sidecar", "instance": "localhost:8080", "pod": fmt.Sprint("web-", int(age.Minutes()))}
	})
	for replica, lifetime := range map[string]time.Duration{"a": 10 * time.Minute, "b": 24 * time.Hour} {
		startAgent("replica-"+replica, func(age time.Duration) map[string]string {
			if age > lifetime {
				return nil
			}
			return map[string]string{"job": "paired", "instance": "db:9187", "cluster": "pair", "__replica__": replica}
		})
	}
}

// There are more recording rules than an alerting rule follows to their input.
func TestPauseResolvesNoAlertBehindManyRecordingRules(t *testing.T) {
	const services = 300
	if !*inOwnProcess {
		runInProcess(t, t.Name(), "-own-process")
		return
	}

	var rules strings.Builder
	rules.WriteString("groups:\n- name: services\n  interval: 30s\n  rules:\n")
	for i := range services {
		fmt.Fprintf(&rules, "  - {record: 'service:failing', expr: 'max(last_over_time(failing{service=\"%d\"}[1m]))', labels: {service: '%[1]d'}}\n", i)
	}
	rules.WriteString("  - {alert: Failing, expr: 'service:failing == 1'}\n")

	samples := func(time.Time) (list []sample) {
		for i := range services {
			target := map[string]string{"cluster": pausingCluster, "job": "service", "instance": fmt.Sprint(i), "service": fmt.Sprint(i)}
			list = appendSamples(list, target, map[string]float64{"up": 1, "failing": 1})
		}
		return list
	}

	inBubble(t, func(t *testing.T, dir, logs string) {
		tr := &truth{start: time.Now()}
		d := deploy(t, rand.New(rand.NewPCG(1, 2)), tr, rules.String(), dir, logs)
		defer d.shutDown()
		d.pausingAgent = d.startSender(pausingCluster, tr.start, samples, func() time.Duration { return agentLag })
		time.Sleep(warmUp)

		began := time.Now()
		heal := cutOffAgent(d, nil)
		time.Sleep(2 * time.Minute)
		heal()
		time.Sleep(time.Minute)

		firing := 0
		for _, a := range d.alertmanager.history() {
			require.Equal(t, "Failing", a.labels.Get("alertname"))
			require.True(t, a.active.covers(period{began, time.Now()}), "%v has fired during %v", a.labels, a.active)
			firing++
		}
		require.Equal(t, services, firing)
	})
}
