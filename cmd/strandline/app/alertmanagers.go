package app

import (
	"github.com/strandline-db/strandline/cmd/strandline/internal/alertmanagersd"
	"github.com/strandline-db/strandline/server/alertmanager"
)

// alertmanagerFeature discovers the Alertmanagers to which rules send alerts, and manages their silences.
type alertmanagerFeature struct {
	featureDefaults
	*alertmanagersd.Discovery
	*alertmanager.SilenceAPI
}

func (f *alertmanagerFeature) start(s *services) error {
	f.SilenceAPI = alertmanager.NewSilenceAPI(s.rules.sender, s.env.externalLabels)
	f.Alerts = s.rules.api.AlertLabels
	return nil
}

func (f *alertmanagerFeature) reload(s *services, c *settings) {
	static := alertmanager.StaticGroup(c.Alertmanagers, c.AlertmanagerUser, c.AlertmanagerPasswordFile)
	if err := f.Apply(c.scrape.Alerting, static); err != nil {
		s.env.log.Error("failed to start the discovery of Alertmanagers", "err", err)
	}
}
