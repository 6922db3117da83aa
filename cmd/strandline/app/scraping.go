package app

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/alertmanagersd"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/promconfig"
	"github.com/strandline-db/strandline/cmd/strandline/internal/providers"
	"github.com/strandline-db/strandline/cmd/strandline/internal/scraper"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/config"
)

// loadScrapeConfig reads config.file or scrape-config, and adds the targets of the scrape setting.
func loadScrapeConfig(c *config.Config) (*promconfig.Config, error) {
	return promconfig.Load(promconfig.Sources{File: cmp.Or(c.ConfigFile, c.ScrapeConfig), Whole: c.ConfigFile != "", RemoteWrite: c.RemoteWrite,
		Targets: c.ScrapeTargets, MaxBodyBytes: c.MaxBodyBytes, Clustered: c.ClusterNode != ""})
}

// Warnings returns the warnings that Run would log about settings that pass Check, such as sections
// of the scrape configuration that have no effect.
func Warnings(c *config.Config) []string {
	scrape, err := loadScrapeConfig(c)
	if err != nil {
		return nil
	}
	return append(c.WithPrometheusFile(scrape.Settings).Warnings(), scrape.Warnings...)
}

// scrapeFeature scrapes targets. It has no jobs until the workload sets them. Its routes are part of the Prometheus API.
type scrapeFeature struct {
	featureDefaults
	*scraper.Scraper
}

func (f *scrapeFeature) start(s *services) error {
	env, store := s.env, s.store
	o := scraper.Options{Appender: s.front.ingest, Storage: s.query.Queryable(), Node: env.cfg.ClusterNode,
		UserAgent: "Strandline/" + env.version, MemoryBytes: env.memory().scrape, Budget: env.budget, Logger: env.log, Registerer: env.reg,
		DiscoveryFailures: s.workload.failureTexts, StateFile: filepath.Join(env.cfg.Data, "scrape-targets.json"),
		OtherPending: func() []providers.Pending { return s.alertmanagers.Pending() },
		StoredKey:    s.front.ingest.KeyAfterRelabeling}
	if store.cluster != nil {
		o.Cluster = scrapeCluster{s.assignment.Work(assign.Targets), store.cluster}
		o.Now = store.cluster.Now
		o.Unavailable = store.cluster.UnavailableSeries
	}
	f.Scraper = scraper.New(o)
	s.alertmanagers.Discovery = alertmanagersd.New(f.Providers(), env.log, func(groups []alertmanager.Group) { s.rules.sender.Set(groups) })
	return nil
}

// scrapeCluster implements scraper.Cluster.
type scrapeCluster struct {
	*assign.Work
	node *cluster.Node
}

// OfferUnits implements scraper.Cluster.
func (c scrapeCluster) OfferUnits(versions map[uint64]uint64, sources map[uint64][]uint64, incomplete map[uint64]bool) {
	converted := make(map[uint64]assign.Source, len(sources))
	for id, units := range sources {
		converted[id] = assign.Source{Units: units, Incomplete: incomplete[id]}
	}
	c.OfferWithSources(versions, converted)
}

// Leads implements scraper.Cluster.
func (c scrapeCluster) Leads() bool { return c.node.LeadsMetadata() }

// ConfigWarnings implements scraper.Cluster.
func (c scrapeCluster) ConfigWarnings() (warnings []string) {
	for _, d := range c.node.SettingDifferences() {
		if d.Setting == "scrape" || d.Setting == "scrape-config" {
			warnings = append(warnings, differenceText(d))
		}
	}
	return warnings
}

// AskMetadataLeader implements scraper.Cluster.
func (c scrapeCluster) AskMetadataLeader(ctx context.Context, path, query string) (int, []byte, error) {
	return c.node.AskMetadataLeader(ctx, path, query)
}
