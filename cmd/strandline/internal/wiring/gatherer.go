package wiring

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// gatherTimeout limits a call of Options.Gatherer. It equals the default scrape timeout of Prometheus.
const gatherTimeout = 10 * time.Second

var errGatherTimeout = fmt.Errorf("the Gatherer option has not returned within %v; look for a blocked collector in the goroutine profile", gatherTimeout)

// timedGatherer fails instead of waiting for a blocked collector, so that the scrape stores an up sample of 0, and the server
// can stop. It is not safe for concurrent use.
type timedGatherer struct {
	next    prometheus.Gatherer
	overdue <-chan gathered // of a call that has timed out, or nil
}

type gathered struct {
	families []*dto.MetricFamily
	err      error
}

// Gather implements prometheus.Gatherer. A call cannot be canceled, so it starts no further one until that has returned.
func (g *timedGatherer) Gather() ([]*dto.MetricFamily, error) {
	if g.overdue != nil && len(g.overdue) == 0 {
		return nil, errGatherTimeout
	}
	g.overdue = nil
	result := make(chan gathered, 1)
	go func() {
		families, err := g.next.Gather()
		result <- gathered{families, err}
	}()
	select {
	case r := <-result:
		return r.families, r.err
	case <-time.After(gatherTimeout):
		g.overdue = result
		return nil, errGatherTimeout
	}
}

// withoutProcessMetrics omits the Go runtime and process metrics that own also has, so that a sum does not count the
// process twice. The built-in dashboards and alerts need the server's copy.
func withoutProcessMetrics(host, own prometheus.Gatherer) prometheus.Gatherer {
	duplicates := map[string]bool{}
	families, _ := own.Gather() // The self-scrape logs the errors.
	for _, f := range families {
		if name := f.GetName(); strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
			duplicates[name] = true
		}
	}
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := host.Gather()
		return slices.DeleteFunc(slices.Clone(families), func(f *dto.MetricFamily) bool { return duplicates[f.GetName()] }), err
	})
}
