package providers

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/http"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/watchguard"
)

// Set holds the discovery providers of all jobs, and their targets. Prometheus' discovery manager runs
// the providers, but its results do not distinguish a provider without targets from one that has not responded yet.
// It is safe for concurrent use.
type Set struct {
	failures      discoveryFailures
	responseLimit *responseLimit
	watches       *watchguard.Guard
	changed       chan struct{} // receives a value after a reload, and when a provider has synchronized

	mu struct {
		sync.Mutex
		providers []*provider
		jobs      map[string][]*subscription
		lastID    int
		saved     map[position][]*targetgroup.Group // see Load; until a job adopts them
	}
}

// subscription is the use of a provider by a job.
type subscription struct {
	*provider
	// inherited has the targets of the providers that this one has replaced. They remain until it has synchronized.
	inherited map[*targetgroup.Group]bool
	saved     []*targetgroup.Group // see Set.Load
	published bool                 // the consumer has received the targets of the synchronized provider
}

// provider is a discovery configuration, which all jobs with an equal one share.
type provider struct {
	id int // is first, so that the manager's reflect.DeepEqual reads no other field
	discovery.Config
	set     *Set
	created time.Time

	// These are guarded by set.mu.
	groups       map[string]*targetgroup.Group // by source
	synchronized bool
	stalled      bool // it has failed or was slow before it synchronized
	invalid      bool // its discoverer could not be created
}

// Pending is a source of targets, Alertmanagers or Kubernetes objects that has not delivered all of them yet.
type Pending struct {
	Source     string // such as `http discovery of job "web"`
	Failed     bool   // it has reported an error, so it may never synchronize
	Since      time.Time
	Job        string // of a provider of scrape targets
	Kubernetes bool   // it reads from the Kubernetes API server
}

// Changed receives a value after Apply, and when a provider has synchronized.
func (s *Set) Changed() <-chan struct{} { return s.changed }

// Failures returns a notification for each error of a provider that is current at the given time.
func (s *Set) Failures(now time.Time) []api.Notification { return s.failures.list(now) }

// Groups returns the current targets of a job. Unlike Publish, it does not affect Pending.
func (s *Set) Groups(job string) (groups []*targetgroup.Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.mu.jobs[job] {
		groups = append(groups, sub.groupsLocked()...)
	}
	return groups
}

// Apply replaces the jobs, and returns the configuration for the discovery manager. A job inherits the targets
// of the previous job with its name, or with the name in previousNames.
func (s *Set) Apply(jobs map[string]discovery.Configs, previousNames map[string]string) map[string]discovery.Configs {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.mu.jobs
	s.mu.jobs = map[string][]*subscription{}
	managed := map[string]discovery.Configs{}
	used := map[*provider]bool{}
	for job, configs := range jobs {
		var providers []*provider
		managed[job] = nil
		for _, c := range configs {
			if p := s.providerLocked(c); !slices.Contains(providers, p) {
				used[p] = true
				providers = append(providers, p)
				managed[job] = append(managed[job], p)
			}
		}
		old := previous[job]
		if name, ok := previousNames[job]; ok {
			old = previous[name]
		}
		s.mu.jobs[job] = resubscribe(old, providers)
		s.adoptSavedLocked(job)
	}
	s.mu.providers = slices.DeleteFunc(s.mu.providers, func(p *provider) bool { return !used[p] })
	s.notify()
	return managed
}

// providerLocked returns the provider of a configuration, which it adds if necessary.
func (s *Set) providerLocked(c discovery.Config) *provider {
	for _, p := range s.mu.providers {
		if reflect.DeepEqual(p.Config, c) {
			return p
		}
	}
	s.mu.lastID++
	p := &provider{id: s.mu.lastID, Config: c, set: s, created: time.Now(), groups: map[string]*targetgroup.Group{}}
	if static, ok := c.(discovery.StaticConfig); ok {
		p.storeLocked(static)
		p.synchronized = true
	}
	s.mu.providers = append(s.mu.providers, p)
	return p
}

// resubscribe returns the subscriptions of a job after a reload. The providers that it adds inherit the targets
// of those that it removes.
func resubscribe(old []*subscription, providers []*provider) (subscriptions []*subscription) {
	kept := map[*provider]*subscription{}
	orphans := map[*targetgroup.Group]bool{}
	for _, sub := range old {
		if slices.Contains(providers, sub.provider) {
			kept[sub.provider] = sub
			continue
		}
		for _, group := range sub.groupsLocked() {
			orphans[group] = true
		}
	}
	for _, p := range providers {
		sub := kept[p]
		if sub == nil {
			sub = &subscription{provider: p, inherited: orphans}
		}
		subscriptions = append(subscriptions, sub)
	}
	return subscriptions
}

func (sub *subscription) groupsLocked() []*targetgroup.Group {
	saved := sub.savedLocked()
	if !sub.stalled {
		return sub.discoveredLocked()
	}
	return append(sub.discoveredLocked(), saved...)
}

// discoveredLocked returns the targets that this process has discovered.
func (sub *subscription) discoveredLocked() []*targetgroup.Group {
	if sub.synchronized {
		sub.inherited = nil
	}
	return slices.AppendSeq(slices.Collect(maps.Values(sub.groups)), maps.Keys(sub.inherited))
}

func (s *Set) notify() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Publish passes the current targets of all jobs to consume. A provider is pending until consume has
// returned from a call with its complete targets.
func (s *Set) Publish(consume func(map[string][]*targetgroup.Group)) {
	targets := map[string][]*targetgroup.Group{}
	var complete []*subscription
	s.mu.Lock()
	for job, subscriptions := range s.mu.jobs {
		targets[job] = nil
		for _, sub := range subscriptions {
			targets[job] = append(targets[job], sub.groupsLocked()...)
			if sub.synchronized {
				complete = append(complete, sub)
			}
		}
	}
	s.mu.Unlock()

	consume(targets)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range complete {
		sub.published = true
	}
}

// Pending returns the providers that have not synchronized. The errors of Kubernetes discovery cannot be
// attributed to a provider, so it never counts as failed.
func (s *Set) Pending() (list []Pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for job, subscriptions := range s.mu.jobs {
		for _, sub := range subscriptions {
			if sub.published {
				continue
			}
			owner := fmt.Sprintf("job %q", job)
			if s.failures.alerting {
				job = ""
				owner = "the Alertmanagers"
			}
			list = append(list, Pending{Source: fmt.Sprintf("%s discovery of %s", sub.Name(), owner), Failed: sub.failingLocked(),
				Since: sub.created, Job: job, Kubernetes: sub.Name() == "kubernetes"})
		}
	}
	return list
}

// FailingJobs returns the jobs that have a provider with a current error. Like Pending, it ignores Kubernetes discovery.
func (s *Set) FailingJobs() (jobs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for job, subscriptions := range s.mu.jobs {
		if slices.ContainsFunc(subscriptions, (*subscription).failingLocked) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

func (p *provider) failingLocked() bool {
	return p.invalid || p.set.failures.has(p, func(string) bool { return true })
}

func (p *provider) storeLocked(groups []*targetgroup.Group) {
	for _, group := range groups {
		switch {
		case group == nil:
		case len(group.Targets) == 0:
			delete(p.groups, group.Source)
		default:
			p.groups[group.Source] = group
		}
	}
}

// NewDiscoverer implements discovery.Config.
func (p *provider) NewDiscoverer(o discovery.DiscovererOptions) (discovery.Discoverer, error) {
	if _, ok := p.Config.(discovery.StaticConfig); ok {
		return p.Config.NewDiscoverer(o)
	}
	if refreshInterval(p.Config) > 0 {
		o.Logger = slog.New(failureHandler{o.Logger.Handler(), p, o.SetName})
	}
	if _, ok := p.Config.(*http.SDConfig); ok {
		o.HTTPClientOptions = slices.Concat(o.HTTPClientOptions, p.set.responseLimit.clientOptions())
	}
	inner, err := p.Config.NewDiscoverer(o)
	if d, ok := inner.(*kubernetes.Discovery); ok && err == nil {
		p.set.watches.WrapDiscovery(d, o.Logger)
	}
	p.set.mu.Lock()
	defer p.set.mu.Unlock()
	p.invalid = err != nil
	return &providerRunner{p, inner}, err
}

// providerRunner runs the discoverer of a provider, and records its targets.
type providerRunner struct {
	*provider
	inner discovery.Discoverer
}

// Run implements discovery.Discoverer.
func (r *providerRunner) Run(ctx context.Context, up chan<- []*targetgroup.Group) {
	failures := &r.set.failures
	defer failures.remove(func(s failureSource, _ failure) bool { return s.provider == r.provider })
	updates := make(chan []*targetgroup.Group) // never closed, because Consul discovery can send after Run has returned
	go r.inner.Run(ctx, updates)
	ticker := time.NewTicker(syncCheckInterval)
	defer ticker.Stop()
	progress := &syncProgress{sources: map[string]bool{}}
	for {
		select {
		case <-ctx.Done():
			return
		case groups := <-updates:
			failures.remove(func(s failureSource, _ failure) bool { return s.provider == r.provider && r.resolves(groups, s.path) })
			r.set.mu.Lock()
			r.storeLocked(groups)
			r.set.mu.Unlock()
			if progress != nil {
				progress.record(groups)
			}
			select {
			case up <- groups: // the manager counts them, and limits the rate of its notifications
			case <-ctx.Done():
			}
		case <-ticker.C:
			if progress == nil {
				continue
			}
			if !progress.complete(r) {
				r.checkStalled()
				continue
			}
			progress = nil
			ticker.Stop()
			r.set.mu.Lock()
			r.synchronized = true
			r.set.mu.Unlock()
			r.set.notify()
		}
	}
}

// SynchronizedJobs returns the jobs whose providers have all delivered their initial targets.
func (s *Set) SynchronizedJobs() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	jobs := map[string]bool{}
	for job, subscriptions := range s.mu.jobs {
		jobs[job] = !slices.ContainsFunc(subscriptions, func(sub *subscription) bool { return !sub.synchronized })
	}
	return jobs
}

// StartFailures describes the kinds of discovery whose providers could not be created, such as Kubernetes discovery
// without a service account. Prometheus only logs that.
func (s *Set) StartFailures() (problems []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.mu.providers {
		if p.invalid {
			problems = append(problems, fmt.Sprintf("Scraping: %s discovery failed to start, so targets are missing. The server log has the cause.", p.Name()))
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}
