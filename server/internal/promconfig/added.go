package promconfig

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
)

const (
	// addedInterval is the default scrape interval of added jobs if there is no configuration file. It is
	// the default of the Prometheus operator.
	addedInterval = 30 * time.Second
	// addedDroppedTargets is the default keep_dropped_targets of added jobs. Each of them drops nearly all
	// targets of the namespaces that it watches.
	addedDroppedTargets = 100
)

// Precedence determines which job scrapes an endpoint that several jobs have discovered.
type Precedence int

const (
	// Independent jobs scrape all their targets, and do not affect other jobs.
	Independent Precedence = iota
	// Covering jobs scrape all their targets, and take their endpoints over from the Fallback jobs that they can replace.
	Covering
	// Fallback jobs scrape only the endpoints that no Covering job has.
	Fallback
)

// stateMetricsJob is the name of a built-in job. A job of the scrape configuration with this name is a Fallback job too,
// so that the Helm chart can define it in a form that older servers also accept.
const stateMetricsJob = "kubernetes/kube-state-metrics"

// LoadAdded validates jobs that do not come from the server's administrator, takes ownership of them, and applies the
// global settings of c to them. The result has only these jobs; pass it to With. They cannot scrape Unix
// sockets, but the caller must check the files that they refer to.
func (c *Config) LoadAdded(jobs []*config.ScrapeConfig) (*Config, error) {
	added := &Config{Global: c.Global, Jobs: map[string]*config.ScrapeConfig{}, Digests: map[string]uint64{}, Clients: map[string]*http.Client{},
		VersionLimits: map[string]Limits{}, DefaultProtocols: map[string]bool{}, dial: c.dial}
	if c.sources.File == "" {
		added.Global.ScrapeInterval = model.Duration(addedInterval)
	}
	added.Global.KeepDroppedTargets = cmp.Or(c.Global.KeepDroppedTargets, addedDroppedTargets)
	added.Global.ScrapeFailureLogFile = ""
	for _, job := range jobs {
		if err := added.addJob(job); err != nil {
			return nil, redactError(err)
		}
		if c.Jobs[job.JobName] != nil {
			return nil, fmt.Errorf("the job name %q is used more than once; rename the job in the scrape configuration", job.JobName)
		}
		if err := added.finishJob(job, c.sources); err != nil {
			return nil, err
		}
	}
	return added, nil
}

// With returns a copy of c that also has the jobs that c.LoadAdded returned. Their names must be distinct.
func (c *Config) With(added ...*Config) *Config {
	out := *c
	out.Jobs = maps.Clone(c.Jobs)
	out.Digests = maps.Clone(c.Digests)
	out.Clients = maps.Clone(c.Clients)
	out.VersionLimits = maps.Clone(c.VersionLimits)
	out.DefaultProtocols = maps.Clone(c.DefaultProtocols)
	out.Added = map[string]bool{}
	out.JobPrecedence = map[string]Precedence{stateMetricsJob: Fallback}
	for _, a := range added {
		for name, job := range a.Jobs {
			out.Jobs[name] = job
			out.Digests[name] = a.Digests[name]
			out.VersionLimits[name] = a.VersionLimits[name]
			out.DefaultProtocols[name] = a.DefaultProtocols[name]
			out.Clients[name] = a.Clients[name]
			out.Added[name] = true
			out.JobPrecedence[name] = a.Precedence
		}
	}
	return &out
}

// IsConfined reports whether a job belongs to an object whose author must not affect other jobs or the node.
func (c *Config) IsConfined(job string) bool {
	return c.Added[job] && c.JobPrecedence[job] == Independent
}
