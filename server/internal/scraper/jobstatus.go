package scraper

import (
	"maps"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/promconfig"
)

// maxDroppedValues limits Dropped.Values.
const maxDroppedValues = 10

// JobStatus describes the discovered targets of a job that are not scraped. Callers must not modify it.
type JobStatus struct {
	// Dropped is set if discovery has synchronized and the job has no target.
	Dropped *Dropped
	// CoveredBy has the number of targets of a Fallback job that each Covering job scrapes instead.
	CoveredBy map[string]int
}

// Dropped describes the targets of a job that passed the most relabeling rules.
type Dropped struct {
	// Rule is the index of the rule that drops them. It is -1 if discovery has found nothing, and the number
	// of rules if they are invalid.
	Rule int
	// Values has some of their values for the last source label of that rule, sorted. They are not redacted.
	Values []string
}

// JobStatus returns the status of a job of c, as discovered by this node. It is empty unless that version of the job
// is in effect, so that it always refers to the caller's relabeling rules.
func (s *Scraper) JobStatus(c *promconfig.Config, name string) JobStatus {
	j := s.endpoints.Load().jobs[name]
	if j == nil || j.job != c.Jobs[name] {
		return JobStatus{}
	}
	status := JobStatus{CoveredBy: j.coveredBy}
	if j.synchronized && len(j.kept) == 0 {
		status.Dropped = new(j.dropped())
	}
	return status
}

// HasTargetWithLabel reports whether any job keeps a target that was discovered with this label.
func (s *Scraper) HasTargetWithLabel(name model.LabelName, value model.LabelValue) bool {
	for _, j := range s.endpoints.Load().jobs {
		for group, kept := range j.kept {
			hasLabel := func(t endpointTarget) bool { return group.Targets[t.index][name] == value }
			if group.Labels[name] == value || slices.ContainsFunc(kept, hasLabel) {
				return true
			}
		}
	}
	return false
}

// findDropped relabels the targets of a job that has no valid target.
func findDropped(job *config.ScrapeConfig, groups []*targetgroup.Group) Dropped {
	last := -1
	values := map[string]bool{}
	b := labels.NewBuilder(labels.EmptyLabels())
	for _, group := range groups {
		for _, target := range group.Targets {
			scrape.PopulateDiscoveredLabels(b, job, target, group.Labels)
			rule, value := droppingRule(b, job.RelabelConfigs)
			if rule > last {
				last = rule
				clear(values)
			}
			if rule == last && value != "" {
				values[value] = true
			}
		}
	}
	sorted := slices.Sorted(maps.Keys(values))
	return Dropped{Rule: last, Values: sorted[:min(len(sorted), maxDroppedValues)]}
}

// droppingRule returns the index of the rule that drops a target, and the value of its last source label. The index
// is len(rules) if no rule drops it.
func droppingRule(b *labels.Builder, rules []*relabel.Config) (index int, value string) {
	for i, rule := range rules {
		if relabel.ProcessBuilder(b, rule) {
			continue
		}
		if n := len(rule.SourceLabels); n > 0 {
			value = b.Get(string(rule.SourceLabels[n-1]))
		}
		return i, value
	}
	return len(rules), ""
}
