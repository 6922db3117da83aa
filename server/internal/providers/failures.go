package providers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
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

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/redact"
)

// maxFailures limits the failures that are kept, because a pattern can match many invalid files.
const maxFailures = 100

// consulRetryInterval is the pause that Prometheus' Consul discovery adds after a failure.
const consulRetryInterval = 15 * time.Second

// consulRequestTimeout is how long Prometheus' Consul discovery waits for a response, regardless of the refresh interval.
const consulRequestTimeout = 135 * time.Second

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
	provider *provider
	path     string // empty unless the error is about a file or a directory
}

type failure struct {
	text           string
	since, expires time.Time
}

func (f *discoveryFailures) add(source failureSource, text string, now time.Time, lifetime time.Duration) {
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
	if ok || len(f.current) < maxFailures {
		f.current[source] = failure{text, x.since, now.Add(lifetime)}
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

// has reports whether a provider has a current failure whose path matches.
func (f *discoveryFailures) has(p *provider, matches func(path string) bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for source, x := range f.current {
		if source.provider == p && time.Now().Before(x.expires) && matches(source.path) {
			return true
		}
	}
	return false
}

// refreshInterval returns the time between the attempts of a provider, or 0 if it does not repeat its errors.
// For Kubernetes discovery, see kube.ClientLog.
func refreshInterval(c discovery.Config) time.Duration {
	switch sd := c.(type) {
	case *file.SDConfig:
		return time.Duration(sd.RefreshInterval)
	case *http.SDConfig:
		return time.Duration(sd.RefreshInterval)
	case *dns.SDConfig:
		return time.Duration(sd.RefreshInterval)
	case *consul.SDConfig:
		return time.Duration(sd.RefreshInterval) + consulRetryInterval
	case *moby.DockerSDConfig:
		return time.Duration(sd.RefreshInterval)
	case *moby.DockerSwarmSDConfig:
		return time.Duration(sd.RefreshInterval)
	}
	return 0
}

// failureLifetime returns how long an error is reported. That must be until the next attempt has failed too, because
// a gap restarts the timer of the alert.
func failureLifetime(c discovery.Config, err error) time.Duration {
	lifetime := 2*refreshInterval(c) + time.Second // A refresh can take one interval to time out.
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() && c.Name() == "consul" {
		return max(lifetime, consulRequestTimeout+2*consulRetryInterval)
	}
	return lifetime
}

// resolves reports whether an update ends an error about path. DNS and Consul send updates even if a name fails,
// so their errors only expire.
func (p *provider) resolves(groups []*targetgroup.Group, path string) bool {
	return p.Name() == "http" || strings.HasPrefix(p.Name(), "docker") ||
		path != "" && slices.ContainsFunc(groups, func(g *targetgroup.Group) bool { return strings.HasPrefix(g.Source, path) })
}

// failureHandler records the errors that a discoverer logs.
type failureHandler struct {
	slog.Handler
	provider *provider
	job      string
}

// Handle implements slog.Handler.
func (h failureHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		attrs := map[string]string{}
		var err error
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "err" {
				err, _ = a.Value.Any().(error)
			}
			attrs[a.Key] = a.Value.String()
			return true
		})
		cause := strings.TrimPrefix(attrs["path"]+": "+attrs["err"], ": ")
		failures := &h.provider.set.failures
		text := failures.describe(h.provider.Name(), h.job, cause)
		failures.add(failureSource{h.provider, attrs["path"]}, text, time.Now(), failureLifetime(h.provider.Config, err))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs keeps recording errors. Consul discovery derives a new logger when it has found its datacenter.
func (h failureHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}
