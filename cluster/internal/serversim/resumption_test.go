package serversim

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// checkResumption checks a rule whose input drops out of its range even in a short outage. It must record no zero, and must not
// wait for its input for longer than the scrapes are disturbed and a rate takes to return.
func checkResumption(h *history, s *model.SampleStream) error {
	if err := checkAvailable(h, s); err != nil {
		return err
	}

	var excused signal
	for _, scene := range h.scenes {
		for _, p := range scene.disturbances() {
			excused = append(excused, period{p.from.Add(-interval), p.to.Add(2 * interval)})
		}
		excused = append(excused, scene.scrapeMissedInMove(s)...)
	}
	return checkGaps(h, s, excused)
}

// All nodes stop for different times. No result may be 0 at any moment, because an SLO would page before a repair.
func TestShortStopsRecordNoZero(t *testing.T) {
	const rules = `
groups:
- name: probes
  rules:
  - {record: "scraped:available", expr: 'count(rate(requests_total[1m])) or vector(0)'}
  - {record: "sent:available", expr: 'count(rate(messages_total[1m])) or vector(0)'}
- name: readers
  interval: 1m
  rules:
  - {record: "derived:available", expr: 'max(last_over_time(scraped:available[1m])) or vector(0)'}
`
	if !*inOwnProcess {
		runInProcess(t, t.Name(), "-own-process")
		return
	}

	inBubble(t, func(t *testing.T, dir, logs string) {
		tr := &truth{start: time.Now()}
		d := deploy(t, rand.New(rand.NewPCG(1, 2)), tr, rules, dir, logs)
		defer d.shutDown()
		queues := d.startSender("queues", tr.start, tr.queueSamples, func() time.Duration { return agentLag })
		time.Sleep(2 * warmUp)

		// lowest returns the minimum of each rule's results since a time.
		lowest := func(since time.Time) map[string]float64 {
			found := map[string]float64{}
			for _, name := range []string{"scraped:available", "sent:available", "derived:available"} {
				query := url.Values{"query": {fmt.Sprintf("min_over_time(%s[%v])", name, model.Duration(time.Since(since).Truncate(time.Second)))}}
				var data struct{ Result model.Vector }
				require.NoError(t, d.call(http.MethodGet, d.nodes[0], "/api/v1/query?"+query.Encode(), &data))
				for _, sample := range data.Result {
					found[name] = float64(sample.Value)
				}
			}
			return found
		}
		want := map[string]float64{"scraped:available": targetCount, "sent:available": queueCount, "derived:available": targetCount}

		for _, duration := range []time.Duration{30 * time.Second, 70 * time.Second, 210 * time.Second} {
			restart := killNodes(d, d.nodes)
			queues.stalled.Store(true)
			time.Sleep(duration)
			restart()
			restarted := time.Now()

			for time.Since(restarted) < warmUp {
				time.Sleep(5 * time.Second)
				queues.stalled.Store(time.Since(restarted) < 30*time.Second) // It reconnects late.
				require.Equal(t, want, lowest(tr.start.Add(warmUp)), "%v after a stop of %v", time.Since(restarted), duration)
			}
			require.Equal(t, want, lowest(restarted), "the rules must resume after a stop of %v", duration)
		}
	})
}
