package scraper

import (
	"fmt"
	"os"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// The units that a cluster assigns to its nodes are:
//
//   - All targets with the same labels, because they write the same series.
//   - For each job, the targets that are dropped or invalid, so that one node reports them. If the job exceeds its
//     target_limit, this unit has all its targets, so that they fail as they would on a single server.

// scrapeOverhead is the cost of a scrape without samples, in samples.
const scrapeOverhead = 200

// typicalSampleBytes converts the size of a response that was not parsed to samples.
const typicalSampleBytes = 200

// unitOf returns the ID of a target's unit.
func unitOf(t *scrape.Target) uint64 {
	return labels.StableHash(t.Labels(labels.NewBuilder(labels.EmptyLabels())))
}

// scheduleHost returns the name from which the times of the scrapes are derived. All nodes of a cluster scrape a target at
// the same times, so that a move leaves no gap.
func (s *Scraper) scheduleHost() string {
	if s.o.inCluster() {
		return "cluster"
	}
	host, _ := os.Hostname() // an empty name also works
	return host
}

// unitIndex maps the discovered targets to units. It is immutable.
type unitIndex struct {
	config  *promconfig.Config
	jobs    map[string]*jobUnits
	offers  map[uint64]uint64
	targets map[uint64]int // number of targets in each unit, without the units of jobs
}

type jobUnits struct {
	id, version uint64 // of the job's own unit
	overLimit   bool
	groups      []*targetgroup.Group
	kept        map[*targetgroup.Group][]keptTarget
}

// keptTarget is a target that relabeling does not drop.
type keptTarget struct {
	index       int // in its group
	id, version uint64
}

// offer replaces the index, and offers its units to the cluster.
func (s *Scraper) offer(discovered map[string][]*targetgroup.Group, synchronized map[string]bool) {
	index := newUnitIndex(s.config.Load(), discovered, s.units.Load())
	s.units.Store(index)
	s.o.lease().Offer(index.offers, index.sources(synchronized))
}

// sources returns a source for each confined job, because Scraper.Synchronized does not wait for those that fail.
func (index *unitIndex) sources(synchronized map[string]bool) map[uint64]topology.Source {
	sources := map[uint64]topology.Source{}
	for name, j := range index.jobs {
		if index.config.IsConfined(name) {
			sources[j.id] = topology.Source{Units: index.offeredUnits(j), Incomplete: !synchronized[name]}
		}
	}
	return sources
}

// offeredUnits returns the sorted IDs of the offered units that have targets of a job.
func (index *unitIndex) offeredUnits(j *jobUnits) []uint64 {
	ids := []uint64{j.id}
	for _, targets := range j.kept {
		for _, t := range targets {
			ids = append(ids, t.id)
		}
	}
	ids = slices.DeleteFunc(ids, func(id uint64) bool {
		_, offered := index.offers[id]
		return !offered
	})
	slices.Sort(ids)
	return slices.Compact(ids)
}

// newUnitIndex relabels only the groups that have changed since the previous index, which may be nil.
func newUnitIndex(c *promconfig.Config, discovered map[string][]*targetgroup.Group, previous *unitIndex) *unitIndex {
	index := &unitIndex{config: c, jobs: map[string]*jobUnits{}, offers: map[uint64]uint64{}, targets: map[uint64]int{}}
	for name, job := range c.Jobs {
		j := &jobUnits{id: xxhash.Sum64String(name), groups: discovered[name], kept: map[*targetgroup.Group][]keptTarget{}}
		old := &jobUnits{}
		if previous != nil && previous.jobs[name] != nil {
			old = previous.jobs[name]
		}
		j.version = old.version
		if previous == nil || previous.config.Jobs[name] != job {
			j.version = jobVersion(job, c.VersionLimits[name])
		}
		active, dropped := map[keptTarget]bool{}, 0
		for _, group := range j.groups {
			kept, ok := old.kept[group]
			if !ok || old.version != j.version {
				kept = keptTargets(job, j.version, group)
			}
			j.kept[group] = kept
			dropped += len(group.Targets) - len(kept)
			for _, t := range kept {
				active[keptTarget{id: t.id, version: t.version}] = true
			}
		}
		j.overLimit = job.TargetLimit > 0 && uint(len(active)) > job.TargetLimit
		if j.overLimit || dropped > 0 {
			index.offers[j.id] = j.version
		}
		index.jobs[name] = j
		for t := range active {
			index.targets[t.id]++
			if !j.overLimit {
				index.offers[t.id] += t.version
			}
		}
	}
	return index
}

// jobVersion returns a digest of how a job scrapes. It omits discovery, so that adding a target does not affect the others.
func jobVersion(job *config.ScrapeConfig, limits promconfig.Limits) uint64 {
	withoutDiscovery, hash := *job, xxhash.New()
	withoutDiscovery.ServiceDiscoveryConfigs = nil
	withoutDiscovery.BodySizeLimit = limits.BodySize
	withoutDiscovery.SampleLimit = limits.Samples
	err := yaml.NewEncoder(hash).Encode(&withoutDiscovery)
	_, _ = fmt.Fprintf(hash, "%q %v", promconfig.InlineCredentials(&job.HTTPClientConfig), err) // never fails
	return hash.Sum64()
}

func keptTargets(job *config.ScrapeConfig, jobVersion uint64, group *targetgroup.Group) (kept []keptTarget) {
	b := labels.NewBuilder(labels.EmptyLabels())
	for i, discovered := range group.Targets {
		if ls, err := scrape.PopulateLabels(b, job, discovered, group.Labels); err == nil && !ls.IsEmpty() {
			kept = append(kept, keptTarget{i, unitOf(scrape.NewTarget(ls, job, nil, nil)), labels.StableHash(ls) ^ jobVersion})
		}
	}
	return kept
}

// grantedTargets returns the discovered targets whose units are granted to this node, by job.
func (s *Scraper) grantedTargets(index *unitIndex) map[string][]*targetgroup.Group {
	granted := map[uint64]bool{}
	for id := range index.offers {
		if s.o.lease().Grant(id) != 0 {
			granted[id] = true
		}
	}
	s.owned.Store(int64(len(granted)))
	selected := map[string][]*targetgroup.Group{}
	for name, j := range index.jobs {
		for _, group := range j.groups {
			part, kept, ownsJob := &targetgroup.Group{Source: group.Source, Labels: group.Labels}, j.kept[group], granted[j.id]
			for i, target := range group.Targets {
				owned := ownsJob
				if !j.overLimit && len(kept) > 0 && kept[0].index == i {
					owned, kept = granted[kept[0].id], kept[1:]
				}
				if owned {
					part.Targets = append(part.Targets, target)
				}
			}
			if len(part.Targets) > 0 {
				selected[name] = append(selected[name], part)
			}
		}
	}
	return selected
}

// costs returns the samples per second of the units that this node has measured.
func (t *term) costs() map[uint64]float64 {
	costs := map[uint64]float64{}
	if index := t.scraper.units.Load(); index != nil {
		for _, j := range index.jobs {
			costs[j.id] = 1
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, state := range t.mu.targets {
		costs[state.unit] += state.cost
	}
	return costs
}
