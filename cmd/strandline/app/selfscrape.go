package app

import "github.com/strandline-db/strandline/server"

// extendScrape is wiring.Extensions.Scrape.
func (s *services) extendScrape(scrape *server.SelfScrape) {
	// Without Node, cluster nodes that listen on 0.0.0.0 would write to the same series.
	scrape.Node = s.env.cfg.ClusterNode
	if isHostScrape := scrape.Job != ""; isHostScrape {
		return
	}

	scrape.Appender = s.ownSeries.Observing(scrape.Appender)
	scrape.Replaced = func() bool { return s.standby.CheckWrite() != nil }
	if node := s.store.cluster; node != nil {
		scrape.Down = node.Down
		scrape.Members = node.Members
	}
}

// warnAboutUnusedGatherer logs that the settings keep the program's metrics from being stored.
func (e *environment) warnAboutUnusedGatherer() {
	if e.host.Gatherer != nil && e.cfg.SelfScrapeInterval == 0 && !e.cfg.Isolated {
		e.logWarning("the metrics of Config.Gatherer are not stored, because self-scrape-interval is 0")
	}
}
