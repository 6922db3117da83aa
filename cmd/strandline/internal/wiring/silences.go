package wiring

import "github.com/strandline-db/strandline/server/alertmanager"

// silenceFeature manages the silences of the Alertmanagers to which rules send alerts.
type silenceFeature struct {
	FeatureDefaults
	*alertmanager.SilenceAPI
}

func (f *silenceFeature) Start(c *Core) error {
	f.SilenceAPI = alertmanager.NewSilenceAPI(c.Rules.Sender, c.o.ExternalLabels)
	f.Alerts = c.Rules.API.AlertLabels
	return nil
}
