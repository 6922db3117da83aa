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

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/redact"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The approximate size of the entries of a listing without their labels and texts, in memory and as JSON.
const targetBytes, entryBytes = 512, 96

var _ api.Scraper = (*Scraper)(nil)

// Pools implements api.Scraper.
func (s *Scraper) Pools() []string { return s.config.Load().JobNames() }

// DiscoveryFailures reports the sources of service discovery that fail or hang on this node, except for Kubernetes.
func (s *Scraper) DiscoveryFailures() []api.Notification {
	return slices.Concat(s.targets.Failures(time.Now()), describeHanging(s.hanging(false)))
}

// Duplicates reports the endpoints that are scraped more than once.
func (s *Scraper) Duplicates() []api.Notification { return s.endpoints.Load().notifications() }

// Targets implements api.Scraper.
func (s *Scraper) Targets(ctx context.Context, q api.TargetQuery) (*api.Targets, error) {
	report, err := onLeader(ctx, s, callTargets, q, s.allTargets)
	if err != nil {
		return nil, err
	}
	report.Warnings = slices.Concat(report.Problems, s.o.ConfigWarnings())
	for _, n := range s.Duplicates() {
		report.Duplicates = append(report.Duplicates, n.Text)
	}
	return &report.Targets, nil
}

// targetReport has the targets of one node or of all.
type targetReport struct {
	api.Targets
	Problems []string
	Units    int // number of distinct label sets of the active targets in all pools
}

// TargetMetadata implements api.Scraper.
func (s *Scraper) TargetMetadata(ctx context.Context, q api.TargetMetadataQuery) ([]api.TargetMetadata, error) {
	return onLeader(ctx, s, callMetadata, q, s.allMetadata)
}

// allTargets merges the targets of all nodes.
func (s *Scraper) allTargets(ctx context.Context, q api.TargetQuery) (out targetReport, err error) {
	if out, err = s.localTargets(ctx, q); err != nil || !q.Active && !q.Dropped {
		return out, err
	}
	reports, failed, err := callLocalTargets.OnPeers(ctx, s.o.lease(), q)
	for _, r := range reports {
		out.Active = append(out.Active, r.Active...)
		out.Dropped = append(out.Dropped, r.Dropped...)
		out.Problems = append(out.Problems, r.Problems...)
		out.Units += r.Units
		for pool, n := range r.DroppedCounts {
			out.DroppedCounts[pool] += n
		}
	}
	for _, node := range failed {
		out.Problems = append(out.Problems, fmt.Sprintf("Node %s did not report its targets, so they are missing.", node))
	}
	if index := s.units.Load(); s.o.inCluster() && q.Active && (index == nil && len(s.Pools()) > 0 || index != nil && out.Units < len(index.targets)) {
		out.Problems = append(out.Problems, "Scraping is moving between nodes, so targets may be missing. Retry in a few seconds.")
	}
	order := func(x, y api.Target) int {
		return cmp.Or(cmp.Compare(x.ScrapePool, y.ScrapePool), labels.Compare(x.Labels, y.Labels), cmp.Compare(x.ScrapeURL, y.ScrapeURL))
	}
	slices.SortStableFunc(out.Active, order)
	out.Active = slices.CompactFunc(out.Active, func(x, y api.Target) bool { return x.Node != y.Node && order(x, y) == 0 }) // it is moving
	slices.SortStableFunc(out.Dropped, func(x, y api.DroppedTarget) int { return cmp.Compare(x.ScrapePool, y.ScrapePool) })
	slices.Sort(out.Problems)
	out.Problems = slices.Compact(out.Problems)
	return out, err
}

// allMetadata merges the metadata of all nodes.
func (s *Scraper) allMetadata(ctx context.Context, q api.TargetMetadataQuery) ([]api.TargetMetadata, error) {
	out, err := s.localMetadata(ctx, q)
	if err != nil || len(out) >= q.Limit {
		return out, err
	}
	lists, failed, err := callLocalMetadata.OnPeers(ctx, s.o.lease(), q)
	if len(failed) > 0 {
		return nil, fmt.Errorf("%w: node %s did not report its targets", model.ErrUnavailable, failed[0])
	}
	for _, m := range slices.Concat(lists...) {
		if len(out) >= q.Limit && !labels.Equal(m.Target, out[len(out)-1].Target) {
			break
		}
		out = append(out, m)
	}
	return out, err
}

func (s *Scraper) localTargets(ctx context.Context, q api.TargetQuery) (targetReport, error) {
	out := targetReport{Targets: api.Targets{DroppedCounts: map[string]int{}}}
	t := s.term.Load()
	for _, n := range s.targets.Failures(time.Now()) {
		out.Problems = append(out.Problems, n.Text)
	}
	out.Problems = slices.Concat(out.Problems, s.targets.StartFailures(), s.o.DiscoveryFailures())
	if t == nil {
		return out, nil
	}
	b, memory := labels.NewBuilder(labels.EmptyLabels()), budget.Meter{Read: budget.Of(ctx)}
	if q.Active {
		units := map[uint64]bool{}
		for pool, targets := range s.loops.Active() {
			for _, target := range targets {
				units[unitOf(target.Target)] = true
				if q.Pool == "" || q.Pool == pool {
					d := s.describe(t, pool, target, b)
					if err := memory.Add(targetBytes + int(d.DiscoveredLabels.ByteSize()+d.Labels.ByteSize()) + len(d.ScrapeURL) + len(d.LastError)); err != nil {
						return out, err
					}
					out.Active = append(out.Active, d)
				}
			}
		}
		out.Units = len(units)
	}
	if q.Dropped {
		out.DroppedCounts = s.loops.DroppedCounts()
		dropped := s.loops.Dropped()
		for _, pool := range slices.Sorted(maps.Keys(dropped)) {
			if q.Pool == "" || q.Pool == pool {
				for _, target := range dropped[pool] {
					ls := redactLabels(target.DiscoveredLabels(b), labels.EmptyLabels(), s.rulesOf(pool))
					if err := memory.Add(entryBytes + int(ls.ByteSize())); err != nil {
						return out, err
					}
					out.Dropped = append(out.Dropped, api.DroppedTarget{DiscoveredLabels: ls, ScrapePool: pool})
				}
			}
		}
	}
	return out, nil
}

func (s *Scraper) describe(t *term, pool string, target *scrapeloop.Target, b *labels.Builder) api.Target {
	address := redact.Value(target.String())
	stored := target.Labels(b)
	out := api.Target{
		DiscoveredLabels: redactLabels(target.DiscoveredLabels(b), stored, s.rulesOf(pool)), Labels: redactLabels(stored, stored, nil),
		ScrapePool: pool, ScrapeURL: address, GlobalURL: address, Node: s.o.Node.NodeName(),
		Health: string(target.Health()), LastScrape: target.LastScrape(), LastScrapeDuration: target.LastScrapeDuration().Seconds(),
		ScrapeInterval: target.GetValue(commonmodel.ScrapeIntervalLabel), ScrapeTimeout: target.GetValue(commonmodel.ScrapeTimeoutLabel),
	}
	skipped := s.skips.last(target)
	err := cmp.Or(target.LastError(), skipped.err, t.storeError(target))
	if skipped.incomplete {
		out.Health = string(scrape.HealthUnknown)
		err = skipped.err
	}
	if err != nil {
		out.LastError = redact.Text(fmt.Sprintf("%.*v", scrapeloop.MaxErrorLength, err))
	}
	return out
}

func (s *Scraper) localMetadata(ctx context.Context, q api.TargetMetadataQuery) (out []api.TargetMetadata, _ error) {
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
	b, active := labels.NewBuilder(labels.EmptyLabels()), s.loops.Active()
	memory := budget.Meter{Read: budget.Of(ctx)}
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
				if err := memory.Add(entryBytes + int(ls.ByteSize()) + len(m.MetricFamily) + len(m.Help)); err != nil {
					return nil, err
				}
				out = append(out, api.TargetMetadata{Target: ls, Metric: m.MetricFamily, Type: string(m.Type), Help: m.Help, Unit: m.Unit})
			}
		}
	}
	return out, nil
}

// rulesOf returns the relabeling rules of a job, or nil if a reload has removed it.
func (s *Scraper) rulesOf(pool string) []*relabel.Config {
	return cmp.Or(s.config.Load().Jobs[pool], &config.ScrapeConfig{}).RelabelConfigs
}

// redactedJob returns a copy of a job with redacted relabeling rules.
func (s *Scraper) redactedJob(pool string) (*config.ScrapeConfig, error) {
	original := s.config.Load().Jobs[pool]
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
