package app

import "github.com/strandline-db/strandline/server/alertmanager"

// silenceFeature manages the silences of the Alertmanagers to which rules send alerts.
type silenceFeature struct {
	featureDefaults
	*alertmanager.SilenceAPI
}

func (f *silenceFeature) start(s *services) error {
	f.SilenceAPI = alertmanager.NewSilenceAPI(s.rules.sender, s.env.externalLabels)
	f.Alerts = s.rules.api.AlertLabels
	return nil
}
