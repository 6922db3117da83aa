package app

import (
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	qlive "github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/live"
)

// liveFeature applies the settings to live queries.
type liveFeature struct {
	wiring.Live
	env *environment
}

// Start implements wiring.Feature.
func (f *liveFeature) Start(core *wiring.Core) error {
	c := f.env.cfg
	f.HubOptions = qlive.Options{
		Delay:          orNegative(c.LiveDelay),
		Horizon:        orNegative(c.LiveHorizon),
		MaxBackfill:    c.LiveMaxBackfill,
		MaxSeries:      c.LiveMaxSeries,
		MaxQueries:     c.LiveMaxQueries,
		MaxSubscribers: c.LiveMaxConnections * c.LiveMaxSubscriptions,
	}
	f.ServerOptions = live.Options{
		MaxConns:     min(c.LiveMaxConnections, c.MaxConnections),
		MaxSubs:      c.LiveMaxSubscriptions,
		MaxSeries:    c.LiveMaxSeries,
		MaxMessage:   int(c.LiveMaxMessageBytes),
		WriteTimeout: c.LiveWriteTimeout,
		Origins:      liveOrigins(c, c),
		Compression:  c.LiveCompression,
	}
	return f.Live.Start(core)
}

// Reload implements wiring.Feature.
func (f *liveFeature) Reload(*wiring.Core) {
	f.SetOrigins(liveOrigins(f.env.settings.Config, f.env.cfg))
	f.Recheck() // disconnects clients whose user or token was removed
}

// liveOrigins returns the origins that may open live queries: live-origins, live-client-origins, and the origin of
// the external-url at startup, which a reverse proxy may hide from the server.
func liveOrigins(c, initial *config.Config) []string {
	origins := slices.Concat(c.LiveOrigins, c.LiveClientOrigins)
	if u := externalURL(initial); u != nil {
		origins = append(origins, auth.CanonicalOrigin(u))
	}
	return origins
}
