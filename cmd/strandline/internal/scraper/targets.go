package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/scrape"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/cmd/strandline/internal/redact"
	"github.com/strandline-db/strandline/server/api"
)

var _ api.Scraper = (*Scraper)(nil)

// Pools implements api.Scraper.
func (s *Scraper) Pools() []string { return s.config.Load().jobNames() }

// Notifications returns the scraping problems of this node.
func (s *Scraper) Notifications() []api.Notification { return s.failures.list(time.Now()) }

// Targets implements api.Scraper.
func (s *Scraper) Targets(ctx context.Context, q api.TargetQuery) (*api.Targets, error) {
	report, err := onLeader(ctx, s, pathTargets, q, s.localTargets)
	if err != nil {
		return nil, err
	}
	if report.Warnings = report.Problems; s.o.Cluster != nil {
		report.Warnings = append(report.Warnings, s.o.Cluster.ConfigWarnings()...)
	}
	return &report.Targets, nil
}

// targetReport is the response of the node that scrapes. The previous release sends only Targets.
type targetReport struct {
	api.Targets
	Problems []string
	Jobs     map[string]uint64 // Config.digests; only read by releases that do not compare settings
}

// TargetMetadata implements api.Scraper.
func (s *Scraper) TargetMetadata(ctx context.Context, q api.TargetMetadataQuery) ([]api.TargetMetadata, error) {
	return onLeader(ctx, s, pathMetadata, q, s.localMetadata)
}

func (s *Scraper) localTargets(q api.TargetQuery) (targetReport, error) {
	out, t := targetReport{Targets: api.Targets{DroppedCounts: map[string]int{}}, Jobs: s.config.Load().digests}, s.term.Load()
	if s.isTakingOver(t) {
		out.Problems = []string{fmt.Sprintf("Scraping is moving to or from node %s, so targets may be missing. Retry in a few seconds.", s.o.Node)}
	}
	for _, n := range s.failures.list(time.Now()) {
		out.Problems = append(out.Problems, n.Text)
	}
	if t == nil {
		return out, nil
	}
	b := labels.NewBuilder(labels.EmptyLabels())
	if q.Active {
		for pool, targets := range s.manager.TargetsActive() {
			if q.Pool == "" || q.Pool == pool {
				for _, target := range targets {
					out.Active = append(out.Active, s.describe(t, pool, target, b))
				}
			}
		}
		slices.SortFunc(out.Active, func(x, y api.Target) int {
			return cmp.Or(cmp.Compare(x.ScrapePool, y.ScrapePool), labels.Compare(x.Labels, y.Labels), cmp.Compare(x.ScrapeURL, y.ScrapeURL))
		})
	}
	if q.Dropped {
		out.DroppedCounts = s.manager.TargetsDroppedCounts()
		dropped := s.manager.TargetsDropped()
		for _, pool := range slices.Sorted(maps.Keys(dropped)) {
			if q.Pool == "" || q.Pool == pool {
				for _, target := range dropped[pool] {
					out.Dropped = append(out.Dropped, api.DroppedTarget{DiscoveredLabels: redactLabels(target.DiscoveredLabels(b), labels.EmptyLabels(), s.rulesOf(pool)), ScrapePool: pool})
				}
			}
		}
	}
	return out, nil
}

// takeoverTime limits how long a new term can lack its targets. Discovery delivers them every 5 seconds.
const takeoverTime = 10 * time.Second

// isTakingOver reports whether the scrape manager may not have received the targets of term t yet.
func (s *Scraper) isTakingOver(t *term) bool {
	jobs := s.Pools()
	if s.o.Cluster == nil || len(jobs) == 0 || t != nil && time.Since(t.started) > takeoverTime {
		return false
	}
	active, dropped := s.manager.TargetsActive(), s.manager.TargetsDroppedCounts()
	return t == nil || slices.ContainsFunc(jobs, func(job string) bool { return len(active[job])+dropped[job] == 0 })
}

func (s *Scraper) describe(t *term, pool string, target *scrape.Target, b *labels.Builder) api.Target {
	address := redact.Value(withoutProxyParams(*target.URL()).String())
	stored := target.Labels(b)
	out := api.Target{
		DiscoveredLabels: redactLabels(target.DiscoveredLabels(b), stored, s.rulesOf(pool)), Labels: redactLabels(stored, stored, nil),
		ScrapePool: pool, ScrapeURL: address, GlobalURL: address, Node: s.o.Node,
		Health: string(target.Health()), LastScrape: target.LastScrape(), LastScrapeDuration: target.LastScrapeDuration().Seconds(),
		ScrapeInterval: target.GetValue(commonmodel.ScrapeIntervalLabel), ScrapeTimeout: target.GetValue(commonmodel.ScrapeTimeoutLabel),
	}
	if err := cmp.Or(target.LastError(), t.storeError(target)); err != nil {
		out.LastError = redact.Text(fmt.Sprintf("%.*v", maxErrorLength, err))
	}
	return out
}

func (s *Scraper) localMetadata(q api.TargetMetadataQuery) (out []api.TargetMetadata, _ error) {
	var matchers []*labels.Matcher
	for _, m := range q.Matchers { // compiled again, because a forwarded matcher has only its exported fields
		if m == nil || m.Type < labels.MatchEqual || m.Type > labels.MatchNotRegexp {
			return nil, errors.New("invalid label matcher")
		}
		compiled, err := labels.NewMatcher(m.Type, m.Name, m.Value)
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, compiled)
	}
	if s.term.Load() == nil {
		return nil, nil
	}
	b, active := labels.NewBuilder(labels.EmptyLabels()), s.manager.TargetsActive()
	for _, pool := range slices.Sorted(maps.Keys(active)) {
		for _, target := range active[pool] {
			if len(out) >= q.Limit {
				return out, nil
			}
			stored := target.Labels(b)
			ls := redactLabels(stored, stored, nil)
			if !labels.Selector(matchers).Matches(ls) {
				continue
			}
			var list []scrape.MetricMetadata
			if q.Metric == "" {
				list = target.ListMetadata()
				slices.SortFunc(list, func(x, y scrape.MetricMetadata) int { return cmp.Compare(x.MetricFamily, y.MetricFamily) })
			} else if m, ok := target.GetMetadata(q.Metric); ok {
				m.MetricFamily = "" // Prometheus omits the name that was requested
				list = append(list, m)
			}
			for _, m := range list {
				out = append(out, api.TargetMetadata{Target: ls, Metric: m.MetricFamily, Type: string(m.Type), Help: m.Help, Unit: m.Unit})
			}
		}
	}
	return out, nil
}

// rulesOf returns the relabeling rules of a job, or nil if a reload has removed it.
func (s *Scraper) rulesOf(pool string) []*relabel.Config {
	return cmp.Or(s.config.Load().jobs[pool], &config.ScrapeConfig{}).RelabelConfigs
}

// redactedJob returns a copy of a job with redacted relabeling rules.
func (s *Scraper) redactedJob(pool string) (*config.ScrapeConfig, error) {
	original := s.config.Load().jobs[pool]
	if original == nil {
		return nil, fmt.Errorf("scrape pool %q not found", pool)
	}
	job := *original
	job.RelabelConfigs = slices.Clone(job.RelabelConfigs)
	for i, rule := range original.RelabelConfigs {
		rule := *rule
		if rule.Replacement != relabel.DefaultRelabelConfig.Replacement {
			rule.Replacement = redactLabel(rule.TargetLabel, rule.Replacement, original.RelabelConfigs[i+1:])
		}
		job.RelabelConfigs[i] = &rule
	}
	return &job, nil
}

// PoolConfig implements api.Scraper.
func (s *Scraper) PoolConfig(pool string) (string, error) {
	job, err := s.redactedJob(pool)
	if err != nil {
		return "", err
	}
	text, err := yaml.Marshal(job) // hides the fields that are declared as secrets
	if err != nil {
		return "", err
	}
	return redactJob(text, s.rulesOf(pool))
}

// RelabelRules implements api.Scraper.
func (s *Scraper) RelabelRules(pool string) ([]*relabel.Config, error) {
	job, err := s.redactedJob(pool)
	if err != nil {
		return nil, err
	}
	return job.RelabelConfigs, nil
}
