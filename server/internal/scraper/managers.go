package scraper

import (
	"log/slog"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"

	"github.com/strandline-db/strandline/server/internal/promconfig"
)

// forScrapeManager returns the configuration in the form that scrape.Manager requires.
func forScrapeManager(c *promconfig.Config) (*config.Config, error) {
	out, err := config.Load("", slog.New(slog.DiscardHandler)) // the manager rejects a Config from any other source
	if err != nil {
		return nil, err
	}
	out.GlobalConfig = c.Global
	for _, job := range c.Jobs {
		job := *job
		job.ServiceDiscoveryConfigs = nil // so that adding one target does not restart the others
		useProxy(&job)
		if job.TrackTimestampsStaleness {
			job.RelabelConfigs = append(job.RelabelConfigs, replaceRule(trackTimestampsLabel, "true"))
		}
		out.ScrapeConfigs = append(out.ScrapeConfigs, &job)
	}
	return out, nil
}

// discoveryConfigs returns the discovery configurations by job.
func discoveryConfigs(c *promconfig.Config) map[string]discovery.Configs {
	out := map[string]discovery.Configs{}
	for name, job := range c.Jobs {
		out[name] = job.ServiceDiscoveryConfigs
	}
	return out
}
