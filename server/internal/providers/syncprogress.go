package providers

import (
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/dns"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"
)

const (
	// syncCheckInterval is how often a provider is checked until it has synchronized.
	syncCheckInterval = 50 * time.Millisecond
	// kubernetesIdleChecks is the number of consecutive checks in which Kubernetes discovery must be idle. Its
	// informers report that they have synchronized shortly before they have queued the last object.
	kubernetesIdleChecks = 10
	// consulQuietTime is how long Consul discovery must report no further service, if their number is unknown.
	consulQuietTime = 2 * time.Second
)

// syncProgress determines when a provider has delivered all its initial targets. Prometheus does not report that.
type syncProgress struct {
	updates    int
	sources    map[string]bool
	lastSource time.Time // when sources last grew
	idleChecks int
}

func (p *syncProgress) record(groups []*targetgroup.Group) {
	p.updates++
	for _, group := range groups {
		if group != nil && !p.sources[group.Source] {
			p.sources[group.Source] = true
			p.lastSource = time.Now()
		}
	}
}

// complete must be called once per syncCheckInterval.
func (p *syncProgress) complete(r *providerRunner) bool {
	switch c := r.Config.(type) {
	case *file.SDConfig: // sends one update per valid file
		var paths []string
		for _, pattern := range c.Files {
			matches, _ := filepath.Glob(pattern) // an invalid pattern matches nothing
			paths = append(paths, matches...)
		}
		return p.updates >= len(paths) && !r.set.failures.has(r.provider, func(path string) bool { return slices.Contains(paths, path) })
	case *dns.SDConfig: // omits the names whose lookup fails
		return p.hasSources(c.Names)
	case *consul.SDConfig: // sends one update per service
		if len(c.Services) > 0 && p.hasSources(c.Services) {
			return true
		}
		if len(c.Services) > 0 && len(c.ServiceTags) == 0 && c.Filter == "" {
			return false
		}
		return p.updates > 0 && time.Since(p.lastSource) >= consulQuietTime
	case *kubernetes.SDConfig: // sends one update per object, and none if there are no objects
		p.idleChecks++
		if !kubernetesIsIdle(r.inner.(*kubernetes.Discovery)) {
			p.idleChecks = 0
		}
		return p.idleChecks >= kubernetesIdleChecks
	}
	return p.updates > 0
}

func (p *syncProgress) hasSources(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !p.sources[name] })
}

// kubernetesIsIdle reports whether the informers of all namespaces have listed their objects, and no object is
// waiting to be sent. The informers and queues are not exported. TestKubernetesSynchronization fails if a new
// version of Prometheus changes them.
func kubernetesIsIdle(d *kubernetes.Discovery) bool {
	d.RLock()
	defer d.RUnlock()
	discoverers := reflect.ValueOf(d).Elem().FieldByName("discoverers")
	for i := range discoverers.Len() {
		for _, field := range discoverers.Index(i).Elem().Elem().Fields() {
			switch part := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface().(type) {
			case interface{ HasSynced() bool }:
				if !part.HasSynced() {
					return false
				}
			case interface{ Len() int }:
				if part.Len() > 0 {
					return false
				}
			}
		}
	}
	return discoverers.Len() > 0 // Run creates them
}
