package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// downstreamServer is the remote_write destination of both the cluster and its standby.
type downstreamServer struct {
	*strandline
	writeURL    string // as the nodes reach it
	unreachable atomic.Bool
}

func startDownstream(d *deployment) *downstreamServer {
	s := &downstreamServer{strandline: serve(d.t, d.t.TempDir(), "--self-scrape-interval=0")}
	proxy := forwardTo(d.t, s.base, http.DefaultTransport)
	s.writeURL = d.publish(failWhile(&s.unreachable, proxy)).URL + "/api/v1/write"
	return s
}

// checkDownstream checks that the destination has the samples that either side acknowledged before stopWriting.
func (l *sampleLedger) checkDownstream() {
	// The margin exceeds the age of a metric, which a node updates every second unless a change of the records is slow.
	const margin = 15 * time.Second
	for _, n := range l.nodes {
		l.await(fmt.Sprint("remote write, as seen by ", n), func() error {
			elapsed := time.Since(l.stoppedAt) - margin
			lag, err := strconv.ParseFloat(metric(l.t, &n.strandline, `strandline_remote_write_lag_seconds{destination="downstream"}`), 64)
			if err == nil && lag >= elapsed.Seconds() {
				return fmt.Errorf("the lag is %.0f seconds", lag)
			}
			return err
		})
	}
	l.written.check(l.t, l.downstream.base, l.started.UnixMilli(), l.stoppedAt.UnixMilli())
	l.checkCounters(l.downstream.base)
}
