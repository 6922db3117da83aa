package collect

import (
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/kube"
)

// Routes returns the route that lists the Kubernetes objects. It can be called on a nil Collector, to build a route
// table before Start. See server.Feature.
func (c *Collector) Routes() []api.Route {
	status := kube.StatusAPI{Objects: func() []kube.ObjectStatus { return c.workload.status() }}
	return status.Routes()
}

// Scraper returns the source of the targets endpoints of the Prometheus API, for [api.Options].
func (c *Collector) Scraper() api.Scraper { return c.scraper }

// Calls returns the handlers for the requests of the other nodes of a cluster.
func (c *Collector) Calls() []httpjson.CallHandler { return c.scraper.Calls() }

// Starting reports whether it is still worth waiting for the first results of service discovery. It becomes false
// permanently when every source has synchronized or failed, and at the latest two minutes after Start. It does not block.
func (c *Collector) Starting() bool { return c.scraper.Starting() }

// Synchronized reports whether this node knows all targets, Alertmanagers and Kubernetes objects, so that the absence
// of one is meaningful. It ignores the incomplete sources of its offer that have failed. It does not block.
func (c *Collector) Synchronized() bool { return c.scraper.Synchronized() }

// DiscoveryProblem names a source of service discovery that should have synchronized and has not, or returns "". It
// does not block.
func (c *Collector) DiscoveryProblem() string { return c.scraper.DiscoveryProblem() }

// SkippedTargets returns the job and instance labels of the targets whose scrapes some node currently cannot perform or store.
// The absence of their series is no evidence about them. A target remains until two further scrapes are stored. After a restart, the
// result includes the previous targets that no node scrapes because discovery has not finished. It does not block.
func (c *Collector) SkippedTargets() []labels.Labels { return c.scraper.SkippedTargets() }

// Memory lets a memory pool observe and limit the scraper. All sizes are in bytes.
type Memory interface {
	// WriteBytes returns the memory of the scrapes that are being stored.
	WriteBytes() int64
	// TargetBytes returns the memory that the targets retain between scrapes.
	TargetBytes() int64
	// MaxTargetBytes returns the limit for targets that follows from [Options.ScrapeMemoryBytes].
	MaxTargetBytes() int64
	// LimitTargetBytes sets a limit of at most MaxTargetBytes. New or growing targets that exceed it are skipped.
	LimitTargetBytes(bytes int64)
}

// Memory returns the memory accounting of the scraper, which is safe for concurrent use.
func (c *Collector) Memory() Memory { return c.scraper }
