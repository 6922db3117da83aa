package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// standbyServer is a standalone server to which the cluster forwards its samples.
type standbyServer struct {
	*strandline
	writeURL    string // as the nodes reach it
	unreachable atomic.Bool
}

func startStandby(d *deployment) *standbyServer {
	s := &standbyServer{strandline: serve(d.t, d.t.TempDir(), "--self-scrape-interval=0")}
	proxy := forwardTo(d.t, s.base, http.DefaultTransport)
	s.writeURL = d.publish(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.unreachable.Load() {
			http.Error(w, "the standby is unreachable", http.StatusBadGateway)
			return
		}
		proxy.ServeHTTP(w, r)
	})).URL + "/api/v1/write"
	return s
}

// checkStandby checks that the standby has the samples that were written before stopWriting.
func (l *sampleLedger) checkStandby() {
	// The margin exceeds the age of a metric, which a node updates every second unless a change of the records is slow.
	const margin = 15 * time.Second
	for _, n := range l.nodes {
		l.await(fmt.Sprint("remote write, as seen by ", n), func() error {
			elapsed := time.Since(l.stoppedAt) - margin
			lag, err := strconv.ParseFloat(metric(l.t, &n.strandline, `strandline_remote_write_lag_seconds{destination="standby"}`), 64)
			if err == nil && lag >= elapsed.Seconds() {
				return fmt.Errorf("the lag is %.0f seconds", lag)
			}
			return err
		})
	}
	l.written.check(l.t, l.standby.base, l.started.UnixMilli(), l.stoppedAt.UnixMilli())
	l.checkCounters(l.standby.base)
}
