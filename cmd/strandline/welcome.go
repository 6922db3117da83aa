package main

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"

	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/server/config"
)

// welcomeWhenReady makes a server print its address, its data directory and the next step once it is ready.
func welcomeWhenReady(c *app.Config, w io.Writer) {
	var initial *config.Config
	load := c.Settings
	c.Settings = func() (*config.Config, error) {
		settings, err := load()
		initial = cmp.Or(initial, settings)
		return settings, err
	}
	c.OnReady = func(addr string) { fmt.Fprint(w, welcomeText(initial, addr)) }
}

func welcomeText(c *config.Config, addr string) string {
	dir, err := filepath.Abs(c.Data)
	if err != nil {
		dir = c.Data
	}
	next := "To monitor this host, run node_exporter and restart with --scrape localhost:9100."
	if len(c.ScrapeTargets) > 0 || c.ScrapeConfig != "" || c.ConfigFile != "" {
		next = "Open the web UI to check your scrape targets and graph their metrics."
	} else if c.ClusterNode != "" { // The target localhost would be a different host after each takeover.
		next = "Open the Cluster page of the web UI to check that all nodes have joined."
	}
	return fmt.Sprintf(`
Strandline %s is ready. Press Ctrl-C to stop it.

  Web UI and API:  %s
  Data directory:  %s

%s
For a tour, run "strandline manual tutorial".

`, release(), c.BrowserURL(addr), dir, next)
}
