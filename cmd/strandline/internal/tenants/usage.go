package tenants

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/wal/clock"
)

// Usage is what a tenant or team uses in the whole cluster.
type Usage struct {
	Kind             string  `json:"kind"` // tenant or team
	Name             string  `json:"name"`
	Series           int     `json:"series"` // active series
	SamplesPerSecond float64 `json:"estimatedSamplesPerSecond"`
	Bytes            int64   `json:"estimatedBytes"` // in the blocks of one replica
}

const (
	// maxTenants is the number of tenants that a node measures. Clients choose the names, so it must be limited.
	maxTenants = 1000
	// The pause between measurements is pauseFactor times their duration, within these bounds.
	minPause, maxPause = 5 * time.Second, time.Hour
	pauseFactor        = 20
)

// Teams has the selectors of each team. A series belongs to a team if it matches any of them.
type Teams map[string][][]*labels.Matcher

// SetTeams replaces the teams for later measurements. It must be called before Measure.
func (s *Service) SetTeams(teams Teams) { s.teams.Store(&teams) }

// Measure measures the usage repeatedly, until ctx is canceled.
func (s *Service) Measure(ctx context.Context) {
	for pause := time.Duration(0); clock.Sleep(ctx, clock.Real{}, pause); {
		start := time.Now()
		if rows, err := s.measure(ctx); err == nil {
			s.local.Store(&rows)
		} else if s.local.Swap(nil) != nil && ctx.Err() == nil {
			s.Logger.Warn("failed to measure the usage of tenants and teams", "err", err)
		}
		pause = min(max(minPause, pauseFactor*time.Since(start)), maxPause)
	}
}

func (s *Service) measure(ctx context.Context) (rows []Usage, err error) {
	groups := map[string]Teams{"team": *s.teams.Load(), "tenant": {}}
	if s.Label != "" {
		values, err := s.Storage.LargestValues(ctx, s.Label, maxTenants)
		if err != nil {
			return nil, err
		}
		for _, v := range values {
			groups["tenant"][v.Name] = [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, s.Label, v.Name)}}
		}
	}
	for kind, group := range groups {
		for name, selectors := range group {
			u, err := s.Storage.Usage(ctx, selectors)
			if err != nil {
				return nil, err
			}
			rows = append(rows, Usage{Kind: kind, Name: name, Series: u.Series, SamplesPerSecond: u.SamplesPerSecond, Bytes: u.Bytes})
		}
	}
	return rows, nil
}

// Report returns the usage of the whole cluster by descending number of series, with a warning for each
// node that is missing.
func (s *Service) Report(ctx context.Context) (rows []Usage, warnings []string) {
	rows = []Usage{}
	if s.Label == "" && len(*s.teams.Load()) == 0 {
		return rows, nil
	}
	parts, errs := callUsage.OnOthers(ctx, s.Node, httpjson.NoQuery{})
	for _, node := range slices.Sorted(maps.Keys(errs)) {
		warnings = append(warnings, fmt.Sprintf("the usage omits the shards that node %s leads: %v", node, errs[node]))
	}
	if local := s.local.Load(); local != nil {
		parts[""] = *local
	} else {
		warnings = append(warnings, "the usage omits the shards that this node leads: they have not been measured")
	}
	index := map[[2]string]int{}
	for _, u := range slices.Concat(slices.Collect(maps.Values(parts))...) {
		if i, ok := index[[2]string{u.Kind, u.Name}]; ok {
			rows[i].Series += u.Series
			rows[i].SamplesPerSecond += u.SamplesPerSecond
			rows[i].Bytes += u.Bytes
		} else {
			index[[2]string{u.Kind, u.Name}], rows = len(rows), append(rows, u)
		}
	}
	slices.SortFunc(rows, func(a, b Usage) int {
		return cmp.Or(b.Series-a.Series, cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return rows, warnings
}

// usageDescs describes the metrics. Their label is not called tenant or team, because the scopes of clients
// would then include them.
func usageDescs() (series, samples, bytes *prometheus.Desc) {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("strandline_usage_"+name, help+" of a tenant or team, in the shards that this node leads.", []string{"kind", "name"}, nil)
	}
	return desc("series", "Number of active series"), desc("samples_per_second", "Estimated sample rate during the last five minutes"),
		desc("disk_bytes", "Estimated size of the blocks")
}

// Describe implements prometheus.Collector.
func (s *Service) Describe(ch chan<- *prometheus.Desc) {
	series, samples, bytes := usageDescs()
	ch <- series
	ch <- samples
	ch <- bytes
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(ch chan<- prometheus.Metric) {
	local := s.local.Load()
	if local == nil || len(*local) == 0 {
		return
	}
	series, samples, bytes := usageDescs()
	for _, u := range *local {
		ch <- prometheus.MustNewConstMetric(series, prometheus.GaugeValue, float64(u.Series), u.Kind, u.Name)
		ch <- prometheus.MustNewConstMetric(samples, prometheus.GaugeValue, u.SamplesPerSecond, u.Kind, u.Name)
		ch <- prometheus.MustNewConstMetric(bytes, prometheus.GaugeValue, float64(u.Bytes), u.Kind, u.Name)
	}
}
