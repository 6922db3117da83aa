package app

import (
	"context"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/scraper"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/config"
)

// loadScrapeConfig reads scrape-config and adds the targets of the scrape setting.
func loadScrapeConfig(c *config.Config) (*scraper.Config, error) {
	return scraper.Load(scraper.Sources{File: c.ScrapeConfig, Targets: c.ScrapeTargets, MaxBodyBytes: c.MaxBodyBytes, Clustered: c.ClusterNode != ""})
}

// Warnings returns the warnings that Run would log about settings that pass Check, such as sections
// of the scrape configuration that have no effect.
func Warnings(c *config.Config) []string {
	scrape, err := loadScrapeConfig(c)
	if err != nil {
		return nil
	}
	return append(c.Warnings(), scrape.Warnings...)
}

// newScraper returns a scraper that has no jobs until services.apply sets them.
func newScraper(env *environment, front *frontend, store *storage, q *query.Engine) *scraper.Scraper {
	o := scraper.Options{Appender: front.ingest, Storage: q.Queryable(), Node: env.cfg.ClusterNode,
		UserAgent: "Strandline/" + env.version, MemoryBytes: env.memory().scrape, Logger: env.log, Registerer: env.reg}
	if store.cluster != nil {
		o.Cluster = scrapeCluster{store.cluster}
	}
	return scraper.New(o)
}

// scrapeCluster assigns all targets to the leader of the metadata group.
type scrapeCluster struct{ node *cluster.Node }

// Epoch implements scraper.Cluster.
func (c scrapeCluster) Epoch() uint64 { return c.node.MetadataTerm() }

// ConfirmLeadership implements scraper.Cluster. After a linearizable read, a node that has been
// replaced as the leader knows that it has.
func (c scrapeCluster) ConfirmLeadership(ctx context.Context, epoch uint64) error {
	if _, _, err := c.node.Sync(ctx, cluster.Wanted{Level: cluster.Linearizable, Metadata: true}); err != nil {
		return err
	}
	if c.Epoch() != epoch {
		return errNotScraping
	}
	return nil
}

// ConfigWarnings implements scraper.Cluster.
func (c scrapeCluster) ConfigWarnings() (warnings []string) {
	for _, d := range c.node.SettingDifferences() {
		if d.Setting == "scrape" || d.Setting == "scrape-config" {
			warnings = append(warnings, differenceText(d))
		}
	}
	return warnings
}

// RequestLeader implements scraper.Cluster.
func (c scrapeCluster) RequestLeader(ctx context.Context, path, query string) (int, []byte, error) {
	return c.node.AskMetadataLeader(ctx, path, query)
}
