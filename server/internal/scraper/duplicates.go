package scraper

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/redact"
)

// maxDuplicateReports limits the sets of jobs that are reported. The metric counts the endpoints of all.
const maxDuplicateReports = 20

// endpointUses has the distinct targets of each endpoint.
type endpointUses map[endpoint]map[endpointUse]bool

// endpointUse is one scrape loop. Package scrapeloop merges the targets of a job that have the same labels.
type endpointUse struct {
	job  string
	unit uint64
}

// add adds the targets of a job, except those whose endpoints are in covering.
func (uses endpointUses) add(name string, j *jobEndpoints, covering map[endpoint]string) {
	for _, targets := range j.kept {
		for _, t := range targets {
			if _, covered := covering[t.endpoint]; covered {
				continue
			}
			if uses[t.endpoint] == nil {
				uses[t.endpoint] = map[endpointUse]bool{}
			}
			uses[t.endpoint][endpointUse{name, t.unit}] = true
		}
	}
}

// units returns the units of all targets.
func (uses endpointUses) units() map[uint64]bool {
	units := make(map[uint64]bool, len(uses))
	for _, targets := range uses {
		for use := range targets {
			units[use.unit] = true
		}
	}
	return units
}

// duplicate describes the endpoints that one set of jobs scrapes more than once.
type duplicate struct {
	jobs      string // such as `jobs "a" and "b"`
	endpoints int
	example   string // the first URL in sorted order, so that all nodes report the same one
	since     time.Time
}

// duplicates returns the endpoints with several targets, sorted by their jobs.
func (uses endpointUses) duplicates() (list []duplicate) {
	byJobs := map[string]duplicate{}
	for e, targets := range uses {
		if len(targets) < 2 {
			continue
		}
		var names []string
		for use := range targets {
			names = append(names, strconv.Quote(use.job))
		}
		slices.Sort(names)
		names = slices.Compact(names)
		jobs := english.PluralWord(len(names), "job", "") + " " + english.WordSeries(names, "and")
		d := byJobs[jobs]
		if d.endpoints == 0 || e.url < d.example {
			d.example = e.url
		}
		d.jobs = jobs
		d.endpoints++
		byJobs[jobs] = d
	}
	return slices.SortedFunc(maps.Values(byJobs), func(a, b duplicate) int { return strings.Compare(a.jobs, b.jobs) })
}

func (d duplicate) text() string {
	return fmt.Sprintf("Scraping: %s scraped more than once by %.500s, such as %.500s. Sums over their series can be too high. Remove a job, or drop the extra targets.",
		english.Plural(d.endpoints, "endpoint is", "endpoints are"), d.jobs, redact.Value(d.example))
}

// dateDuplicates sets the time since which each duplicate exists, and logs the new ones.
func (s *Scraper) dateDuplicates(current, previous []duplicate) {
	since := map[string]time.Time{}
	for _, d := range previous {
		since[d.jobs] = d.since
	}
	for i := range current {
		d := &current[i]
		d.since = since[d.jobs]
		if !d.since.IsZero() {
			continue
		}
		d.since = time.Now()
		if i < maxDuplicateReports {
			s.o.Logger.Warn(d.text())
		}
	}
}

func (index *endpointIndex) notifications() (list []api.Notification) {
	for _, d := range index.duplicates[:min(len(index.duplicates), maxDuplicateReports)] {
		list = append(list, api.Notification{Text: d.text(), Date: d.since.UTC(), Active: true})
	}
	return list
}

// duplicateEndpoints returns the value of the metric.
func (s *Scraper) duplicateEndpoints() float64 {
	n := 0
	for _, d := range s.endpoints.Load().duplicates {
		n += d.endpoints
	}
	return float64(n)
}
