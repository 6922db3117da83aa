package scraper

import (
	"context"
	"errors"
	"net"
	"net/http"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
)

// loopJobs returns the jobs by name, in the form that package scrapeloop requires.
func loopJobs(c *promconfig.Config) map[string]scrapeloop.Job {
	jobs := make(map[string]scrapeloop.Job, len(c.Jobs))
	for name, job := range c.Jobs {
		client := func(socket string) (*http.Client, error) { return clientFor(c, name, socket) }
		jobs[name] = scrapeloop.Job{Config: job, DefaultProtocols: c.DefaultProtocols[name], Client: client}
	}
	return jobs
}

// clientFor returns the HTTP client of a job. socket is the path of the target's Unix socket, if it has one.
func clientFor(c *promconfig.Config, job, socket string) (*http.Client, error) {
	if socket == "" {
		return c.Clients[job], nil
	}
	if c.Added[job] {
		return nil, errors.New("a Kubernetes object cannot scrape a Unix socket; remove the label " + scrape.UnixSocketLabel)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return commonconfig.NewClientFromConfig(c.Jobs[job].HTTPClientConfig, job, commonconfig.WithDialContextFunc(dial), commonconfig.WithKeepAlivesDisabled())
}

// discoveryConfigs returns the discovery configurations by job.
func discoveryConfigs(c *promconfig.Config) map[string]discovery.Configs {
	out := map[string]discovery.Configs{}
	for name, job := range c.Jobs {
		out[name] = job.ServiceDiscoveryConfigs
	}
	return out
}
