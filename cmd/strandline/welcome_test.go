package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/server/config"
)

func TestWelcome(t *testing.T) {
	for want, settings := range map[string]*config.Config{
		"http://localhost:9595\n":   {},
		"https://localhost:9595\n":  {TLSCert: "cert.pem"},
		"https://metrics.example\n": {ExternalURL: "https://metrics.example"},
		"/cmd/strandline/data\n":    {Data: "data"},
		"restart with --scrape":     {},
		"all nodes have joined":     {ClusterNode: "n1"},
		"check your scrape targets": {ConfigFile: "prometheus.yml"},
	} {
		var out strings.Builder
		c := app.Config{Settings: func() (*config.Config, error) { return settings, nil }}
		welcomeWhenReady(&c, &out)
		_, err := c.Settings()
		require.NoError(t, err)
		c.OnReady("[::]:9595")
		require.Contains(t, out.String(), want)
	}
}
