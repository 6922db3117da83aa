package serversim

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

var inOwnProcess = flag.Bool("own-process", false, "the process runs only one test, so that test need not start another process")

// All nodes restart during a spike, and discover their targets during the next one. No sample shows the pause.
// The test runs in its own process for the same reason as the seeds of TestSimulation.
func TestWaitForDiscoveryDoesNotCountTowardFor(t *testing.T) {
	if !*inOwnProcess {
		runInProcess(t, t.Name(), "-own-process")
		return
	}
	var fired []string
	inBubble(t, func(t *testing.T, dir, logs string) {
		tr := &truth{start: time.Now()}
		killed := tr.start.Add(warmUp)
		discovered := killed.Add(slowDiscovery)
		end := discovered.Add(3 * time.Minute)
		for i := range tr.targets {
			// The shorter spikes can be scraped, but not evaluated, before the restart.
			first := period{killed.Add(-spike - time.Duration(i)*time.Second), killed.Add(time.Second)}
			second := period{discovered, discovered.Add(spike)}
			tr.targets[i].saturated = signal{first, second}
		}
		tr.targets[0].saturated = signal{{killed.Add(-spike), end}}

		d := deploy(t, rand.New(rand.NewPCG(1, 2)), tr, userRules(), dir, logs)
		defer d.shutDown()
		time.Sleep(time.Until(killed))
		restart := restartWithSlowDiscovery(d, d.nodes)
		restart()
		time.Sleep(time.Until(end))
		for _, a := range d.alertmanager.history() {
			if a.labels.Get(labels.AlertName) == "Saturated" {
				fired = append(fired, a.labels.Get("instance"))
			}
		}
	})
	require.Equal(t, []string{"service-0"}, fired)
}
