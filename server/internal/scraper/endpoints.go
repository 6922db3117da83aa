package scraper

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/providers"
)

// coverWait limits how long Fallback jobs wait, after the start, for the discovery of Covering jobs. Without the wait,
// each restart would store some scrapes twice.
const coverWait = 30 * time.Second

// endpoint identifies where the requests of a target are sent.
type endpoint struct{ url, proxy, socket string }

func endpointOf(job *config.ScrapeConfig, target *scrape.Target, ls labels.Labels) endpoint {
	u := target.URL()
	defaultPort := ":80"
	if u.Scheme == "https" {
		defaultPort = ":443"
	}
	u.Host = strings.TrimSuffix(u.Host, defaultPort)
	e := endpoint{url: u.String(), socket: ls.Get(scrape.UnixSocketLabel)}
	if proxy := job.HTTPClientConfig.ProxyURL.URL; proxy != nil {
		e.proxy = proxy.Host
	}
	return e
}

// endpointIndex has the endpoints of all discovered targets, including those that other nodes scrape. It is immutable.
type endpointIndex struct {
	jobs       map[string]*jobEndpoints
	duplicates []duplicate
	units      map[uint64]bool // of the targets that are scraped; see unitOf
	withheld   bool            // units lacks those of Fallback jobs
}

type jobEndpoints struct {
	job    *config.ScrapeConfig
	groups []*targetgroup.Group
	// kept omits the groups whose targets are all dropped, which are nearly all groups of a ServiceMonitor.
	kept         map[*targetgroup.Group][]endpointTarget
	synchronized bool           // groups is complete
	coveredBy    map[string]int // number of its targets that each Covering job has taken over
	// dropped is computed only on request, because it relabels all targets again.
	dropped func() Dropped
}

// endpointTarget is a target that relabeling does not drop.
type endpointTarget struct {
	index    int    // in its group
	unit     uint64 // see unitOf
	endpoint endpoint
}

// selectEndpoints replaces the index, and returns the discovered targets without those that must not be
// scraped. With withhold, Fallback jobs get no targets. synchronized has the jobs whose targets are complete.
func (s *Scraper) selectEndpoints(c *promconfig.Config, discovered map[string][]*targetgroup.Group, synchronized map[string]bool, withhold bool) map[string][]*targetgroup.Group {
	previous := s.endpoints.Load()
	index := &endpointIndex{jobs: map[string]*jobEndpoints{}, withheld: withhold}
	for name, job := range c.Jobs {
		index.jobs[name] = newJobEndpoints(job, discovered[name], previous.jobs[name])
		index.jobs[name].synchronized = synchronized[name]
	}
	selected := maps.Clone(discovered)
	scraped := endpointUses{}
	for name, j := range index.jobs {
		switch {
		case c.JobPrecedence[name] != promconfig.Fallback:
			var skipped map[endpoint]string
			if c.Added[name] { // The jobs of the scrape configuration behave as in Prometheus.
				skipped = j.secondAddresses()
			}
			if len(skipped) > 0 {
				selected[name], _ = j.without(skipped)
			}
			scraped.add(name, j, skipped)
		case withhold:
			selected[name] = nil
		default:
			covering := index.coveringJobs(c, j.job)
			selected[name], j.coveredBy = j.without(covering)
			scraped.add(name, j, covering)
		}
	}
	index.units = scraped.units()
	index.duplicates = scraped.duplicates()
	s.dateDuplicates(index.duplicates, previous.duplicates)
	s.endpoints.Store(index)
	return selected
}

// newJobEndpoints relabels only the groups that are not in previous, which may be nil.
func newJobEndpoints(job *config.ScrapeConfig, groups []*targetgroup.Group, previous *jobEndpoints) *jobEndpoints {
	j := &jobEndpoints{job: job, groups: groups, kept: map[*targetgroup.Group][]endpointTarget{}}
	j.dropped = sync.OnceValue(func() Dropped { return findDropped(job, groups) })
	known := map[*targetgroup.Group]bool{}
	if previous != nil && previous.job == job {
		for _, group := range previous.groups {
			known[group] = true
		}
	}
	for _, group := range groups {
		var kept []endpointTarget
		if known[group] {
			kept = previous.kept[group]
		} else {
			kept = endpointTargets(job, group)
		}
		if len(kept) > 0 {
			j.kept[group] = kept
		}
	}
	return j
}

func endpointTargets(job *config.ScrapeConfig, group *targetgroup.Group) (kept []endpointTarget) {
	b := labels.NewBuilder(labels.EmptyLabels())
	for i, discovered := range group.Targets {
		if ls, err := scrape.PopulateLabels(b, job, discovered, group.Labels); err == nil && !ls.IsEmpty() {
			target := scrape.NewTarget(ls, job, nil, nil)
			kept = append(kept, endpointTarget{index: i, unit: unitOf(target), endpoint: endpointOf(job, target, ls)})
		}
	}
	return kept
}

// coveringJobs returns the endpoints of the Covering jobs that can replace fallback, each with the name of one such job.
func (index *endpointIndex) coveringJobs(c *promconfig.Config, fallback *config.ScrapeConfig) map[endpoint]string {
	covering := map[endpoint]string{}
	for _, name := range c.JobNames() {
		if c.JobPrecedence[name] != promconfig.Covering || !canReplace(c.Jobs[name], fallback) {
			continue
		}
		for _, targets := range index.jobs[name].kept {
			for _, t := range targets {
				covering[t.endpoint] = name
			}
		}
	}
	return covering
}

// canReplace reports whether a job can store the series that fallback would store. Without honor_labels, the series of
// kube-state-metrics would get the namespace of its own pod. Without credentials, a kubelet rejects the scrape.
func canReplace(job, fallback *config.ScrapeConfig) bool {
	if fallback.HonorLabels && !job.HonorLabels {
		return false
	}
	return hasCredentials(job) || !hasCredentials(fallback)
}

// hasCredentials requires a validated job, in which a bearer token has become an authorization.
func hasCredentials(job *config.ScrapeConfig) bool {
	c := &job.HTTPClientConfig
	return c.Authorization != nil || c.BasicAuth != nil || c.OAuth2 != nil || c.TLSConfig.Cert != "" || c.TLSConfig.CertFile != ""
}

// without returns the job's groups without the targets whose endpoints are covered, and their number by covering job.
func (j *jobEndpoints) without(covering map[endpoint]string) (groups []*targetgroup.Group, coveredBy map[string]int) {
	coveredBy = map[string]int{}
	for _, group := range j.groups {
		rest := group // An unchanged group keeps its identity, so that unitIndex does not relabel it again.
		for _, t := range slices.Backward(j.kept[group]) {
			name, covered := covering[t.endpoint]
			if !covered {
				continue
			}
			coveredBy[name]++
			if rest == group {
				rest = &targetgroup.Group{Source: group.Source, Labels: group.Labels, Targets: slices.Clone(group.Targets)}
			}
			rest.Targets = slices.Delete(rest.Targets, t.index, t.index+1)
		}
		if len(rest.Targets) > 0 {
			groups = append(groups, rest)
		}
	}
	return groups, coveredBy
}

// awaitsCovering reports whether Covering jobs or their targets may still arrive.
func awaitsCovering(c *promconfig.Config, synchronized map[string]bool) bool {
	for name, precedence := range c.JobPrecedence {
		if precedence == promconfig.Covering && !synchronized[name] {
			return true
		}
	}
	return slices.ContainsFunc(c.PendingObjects, func(p providers.Pending) bool { return !p.Failed })
}
