package scraper

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/dns"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/http"
	"github.com/prometheus/prometheus/discovery/moby"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/strandline-db/strandline/cmd/strandline/internal/redact"
	"github.com/strandline-db/strandline/server/api"
)

// maxFailures limits the failures that are kept, because a pattern can match many invalid files.
const maxFailures = 100

// consulRetryInterval is the pause that Prometheus' Consul discovery adds after a failure.
const consulRetryInterval = 15 * time.Second

// discoveryFailures holds the current errors of service discovery, which Prometheus only logs. An error
// ends when its source delivers targets, or when the next refreshes do not repeat it.
type discoveryFailures struct {
	alerting bool // the targets are Alertmanagers

	mu      sync.Mutex
	current map[failureSource]failure
}

// describe returns the notification for a failure of a discovery mechanism.
func (f *discoveryFailures) describe(mechanism, job, cause string) string {
	if f.alerting {
		return fmt.Sprintf("Alerting: %s_sd_configs failed, so Alertmanagers may be missing or outdated: %.500s", mechanism, redact.Text(cause))
	}
	return fmt.Sprintf("Scraping: %s_sd_configs of job %q failed, so its targets may be missing or outdated: %.500s", mechanism, job, redact.Text(cause))
}

type failureSource struct {
	discoverer *watchedDiscoverer
	path       string // empty unless the error is about a file or a directory
}

type failure struct {
	text           string
	since, expires time.Time
}

func (f *discoveryFailures) add(source failureSource, text string, now time.Time) {
	f.remove(func(_ failureSource, x failure) bool { return now.After(x.expires) })
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == nil {
		f.current = map[failureSource]failure{}
	}
	x, ok := f.current[source]
	if !ok {
		x.since = now
	}
	if ok || len(f.current) < maxFailures { // A refresh can take one interval to time out.
		f.current[source] = failure{text, x.since, now.Add(2*source.discoverer.interval + time.Second)}
	}
}

func (f *discoveryFailures) remove(ended func(failureSource, failure) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.current, ended)
}

func (f *discoveryFailures) list(now time.Time) (list []api.Notification) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.current {
		if now.Before(x.expires) {
			list = append(list, api.Notification{Text: x.text, Date: x.since.UTC(), Active: true})
		}
	}
	slices.SortFunc(list, func(x, y api.Notification) int { return strings.Compare(x.Text, y.Text) })
	return list
}

// watch returns a configuration whose discoverers report their errors to f. For Kubernetes
// discovery, see kube.ClientLog.
func (f *discoveryFailures) watch(c discovery.Config) discovery.Config {
	switch sd := c.(type) {
	case *file.SDConfig:
		return watchedConfig{c, f, time.Duration(sd.RefreshInterval)}
	case *http.SDConfig:
		return watchedConfig{c, f, time.Duration(sd.RefreshInterval)}
	case *dns.SDConfig:
		return watchedConfig{c, f, time.Duration(sd.RefreshInterval)}
	case *consul.SDConfig:
		return watchedConfig{c, f, time.Duration(sd.RefreshInterval) + consulRetryInterval}
	case *moby.DockerSDConfig:
		return watchedConfig{c, f, time.Duration(sd.RefreshInterval)}
	case *moby.DockerSwarmSDConfig:
		return watchedConfig{c, f, time.Duration(sd.RefreshInterval)}
	}
	return c
}

type watchedConfig struct {
	discovery.Config
	failures *discoveryFailures
	interval time.Duration // between refreshes
}

// NewDiscoverer implements discovery.Config.
func (c watchedConfig) NewDiscoverer(o discovery.DiscovererOptions) (_ discovery.Discoverer, err error) {
	d := &watchedDiscoverer{watchedConfig: c, job: o.SetName}
	o.Logger = slog.New(failureHandler{o.Logger.Handler(), d})
	if d.inner, err = c.Config.NewDiscoverer(o); c.Name() == "consul" {
		return d.inner, err // It can send updates after Run has returned, so its errors only expire.
	}
	return d, err
}

type watchedDiscoverer struct {
	watchedConfig
	job   string
	inner discovery.Discoverer
}

// Run implements discovery.Discoverer.
func (d *watchedDiscoverer) Run(ctx context.Context, up chan<- []*targetgroup.Group) {
	updates := make(chan []*targetgroup.Group)
	go func() { d.inner.Run(ctx, updates); close(updates) }()
	for groups := range updates {
		d.failures.remove(func(s failureSource, _ failure) bool { return s.discoverer == d && d.resolves(groups, s.path) })
		select {
		case up <- groups:
		case <-ctx.Done():
		}
	}
	<-ctx.Done() // A discoverer that failed to start has already returned.
	d.failures.remove(func(s failureSource, _ failure) bool { return s.discoverer == d })
}

// resolves reports whether an update ends an error about path. DNS sends updates even if a name fails.
func (d *watchedDiscoverer) resolves(groups []*targetgroup.Group, path string) bool {
	return d.Name() == "http" || strings.HasPrefix(d.Name(), "docker") ||
		path != "" && slices.ContainsFunc(groups, func(g *targetgroup.Group) bool { return strings.HasPrefix(g.Source, path) })
}

// failureHandler records the errors that a discoverer logs.
type failureHandler struct {
	slog.Handler
	d *watchedDiscoverer
}

// Handle implements slog.Handler.
func (h failureHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		attrs := map[string]string{}
		r.Attrs(func(a slog.Attr) bool {
			attrs[a.Key] = a.Value.String()
			return true
		})
		cause := strings.TrimPrefix(attrs["path"]+": "+attrs["err"], ": ")
		h.d.failures.add(failureSource{h.d, attrs["path"]}, h.d.failures.describe(h.d.Name(), h.d.job, cause), time.Now())
	}
	return h.Handler.Handle(ctx, r)
}
