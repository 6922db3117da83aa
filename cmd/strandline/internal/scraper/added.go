package scraper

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

// LoadAdded validates jobs that do not come from the server's administrator, takes ownership of them, and applies the
// global settings of c to them. The result has only these jobs; pass it to With. They cannot scrape Unix
// sockets, but the caller must check the files that they refer to.
func (c *Config) LoadAdded(jobs []*config.ScrapeConfig) (*Config, error) {
	added := &Config{global: c.global, jobs: map[string]*config.ScrapeConfig{}, digests: map[string]uint64{}, clients: map[string]*http.Client{}}
	if c.sources.File == "" {
		added.global.ScrapeInterval = model.Duration(addedInterval)
	}
	added.global.KeepDroppedTargets = cmp.Or(c.global.KeepDroppedTargets, addedDroppedTargets)
	added.global.ScrapeFailureLogFile = ""
	for _, job := range jobs {
		if err := added.addJob(job); err != nil {
			return nil, redactError(err)
		}
		if c.jobs[job.JobName] != nil {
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
	out.jobs, out.digests, out.clients, out.added = maps.Clone(c.jobs), maps.Clone(c.digests), maps.Clone(c.clients), map[string]bool{}
	out.precedence = map[string]Precedence{stateMetricsJob: Fallback}
	for _, a := range added {
		for name, job := range a.jobs {
			out.jobs[name], out.digests[name], out.clients[name], out.added[name] = job, a.digests[name], a.clients[name], true
			out.precedence[name] = a.Precedence
		}
	}
	return &out
}

// isConfined reports whether a job belongs to an object whose author must not affect other jobs or the node.
func (c *Config) isConfined(job string) bool { return c.added[job] && c.precedence[job] == Independent }
