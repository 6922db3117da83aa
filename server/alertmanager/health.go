package alertmanager

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// With these values, a connection that drops all packets is detected within 14 seconds.
const (
	probeInterval = 5 * time.Second
	probeTimeout  = 4 * time.Second
	probeRetry    = time.Second // the interval after a first failure
	// maxFailures is the number of consecutive failures that indicate a problem.
	maxFailures = 2
	// deliveryMemory is how long failed deliveries count although probes succeed. A node that has lost its
	// rule groups sends no alerts, so no delivery would ever clear them.
	deliveryMemory = 2 * time.Minute
)

// Problem returns "" if every alert from this process can reach an Alertmanager, or if none is configured. Otherwise,
// it returns a short reason that contains no URL or credentials. It does not block.
//
// Groups with the same relabeling rules receive the same alerts, so one working Alertmanager among them is enough.
func (s *Sender) Problem() string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, g := range s.mu.groups {
		problem := g.problem()
		replaces := func(other *activeGroup) bool {
			return len(other.targets) > 0 && other.problem() == "" && reflect.DeepEqual(other.Relabel, g.Relabel)
		}
		if problem != "" && !slices.ContainsFunc(s.mu.groups, replaces) {
			return problem
		}
	}
	return ""
}

// problem returns "" if an Alertmanager of the group accepts alerts, or if the group is intentionally empty.
func (g *activeGroup) problem() string {
	problem := ""
	if g.Discovered {
		problem = "service discovery has found no Alertmanager"
	}
	for _, t := range g.targets {
		err := t.health.err()
		if err == nil {
			return ""
		}
		problem = describe(err)
	}
	return problem
}

// describe summarizes an error of post. The error's own text can contain URLs and responses of other servers.
func describe(err error) string {
	if status, ok := errors.AsType[statusError](err); ok {
		return "Alertmanager responds with HTTP status " + status.Error()
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return "cannot read the credentials for Alertmanager"
	}
	if network, ok := errors.AsType[net.Error](err); ok && network.Timeout() {
		return "requests to Alertmanager time out"
	}
	return "cannot connect to Alertmanager"
}

// probe posts an empty list of alerts periodically until ctx ends. It is independent of the queue, whose
// requests can take much longer to fail.
func (t *target) probe(ctx context.Context) {
	for wait := probeInterval; clock.Sleep(ctx, clock.Real{}, wait); {
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		err := t.post(limited, []byte("[]"))
		cancel()
		if ctx.Err() != nil {
			return
		}
		failures := t.health.observeProbe(err)
		if failures == maxFailures {
			t.s.o.Logger.Warn("Alertmanager is unreachable or rejects requests", "alertmanager", t.url, "err", err)
		}
		wait = probeInterval
		if failures > 0 && failures < maxFailures {
			wait = probeRetry
		}
	}
}

// failures is a sequence of failed requests.
type failures struct {
	count int
	last  error
	at    time.Time
}

func (f *failures) observe(err error) {
	// Status 400 concerns the content of a request, which would be the same from any other node.
	if err == nil || errors.Is(err, statusError(http.StatusBadRequest)) {
		*f = failures{}
		return
	}
	*f = failures{count: f.count + 1, last: err, at: time.Now()}
}

// health records whether one Alertmanager accepts requests. It is safe for concurrent use.
type health struct {
	mu struct {
		sync.Mutex
		probes     failures
		deliveries failures // can fail although probes succeed, for example if a link drops large packets
	}
}

// observeProbe returns the number of consecutive failed probes.
func (h *health) observeProbe(err error) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	failed := h.mu.probes.count > 0
	h.mu.probes.observe(err)
	if failed { // the deliveries failed for the same reason, so they recover together
		h.mu.deliveries = failures{}
	}
	return h.mu.probes.count
}

func (h *health) observeDelivery(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.deliveries.observe(err)
	if err == nil {
		h.mu.probes = failures{}
	}
}

func (h *health) err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.probes.count >= maxFailures {
		return h.mu.probes.last
	}
	if h.mu.deliveries.count >= maxFailures && time.Since(h.mu.deliveries.at) < deliveryMemory {
		return h.mu.deliveries.last
	}
	return nil
}
