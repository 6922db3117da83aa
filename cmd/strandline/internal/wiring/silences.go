package wiring

import "github.com/strandline-db/strandline/server/alertmanager"

// Silences manages the silences of the Alertmanagers to which rules send alerts. It must follow Rules.
type Silences struct {
	FeatureDefaults
	*alertmanager.SilenceAPI
}

// Start implements Feature.
func (f *Silences) Start(c *Core) error {
	f.SilenceAPI = alertmanager.NewSilenceAPI(c.Rules.Sender, c.o.ExternalLabels)
	f.Alerts = c.Rules.API.AlertLabels
	return nil
}
