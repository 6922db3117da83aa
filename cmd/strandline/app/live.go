package app

import (
	"context"
	"log/slog"
	"slices"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/live"
	"github.com/strandline-db/strandline/shard/model"
)

// liveFeature applies the settings and the state of the cluster to live queries.
type liveFeature struct{ featureDefaults }

// extendLive is wiring.Extensions.Live.
func (s *services) extendLive(o *wiring.LiveOptions) {
	c := s.env.cfg
	o.Hub.Delay = orNegative(c.LiveDelay)
	o.Hub.Horizon = orNegative(c.LiveHorizon)
	o.Hub.MaxBackfill = c.LiveMaxBackfill
	o.Hub.MaxSeries = c.LiveMaxSeries
	o.Hub.MaxQueries = c.LiveMaxQueries
	o.Hub.MaxSubscribers = c.LiveMaxConnections * c.LiveMaxSubscriptions

	o.Server.MaxConns = min(c.LiveMaxConnections, c.MaxConnections)
	o.Server.MaxSubs = c.LiveMaxSubscriptions
	o.Server.MaxSeries = c.LiveMaxSeries
	o.Server.MaxMessage = int(c.LiveMaxMessageBytes)
	o.Server.WriteTimeout = c.LiveWriteTimeout
	o.Server.Origins = liveOrigins(c, c)
	o.Server.Compression = c.LiveCompression

	if node := s.store.cluster; node != nil {
		o.Feeder = node.Feeder()
		o.Reader = node.FeedReader()
		o.Server.Sync = func(ctx context.Context, a model.Applied) error {
			_, _, err := node.Sync(ctx, cluster.Wanted{Level: cluster.Stale, Applied: a, Held: true})
			return classifySyncError(err)
		}
	}
}

func (liveFeature) startTasks(s *services) (stop func()) {
	return watchRemoval(s.store.cluster, s.Live.Server, s.env.log)
}

func (liveFeature) reload(s *services, c *settings) {
	s.Live.SetOrigins(liveOrigins(c.Config, s.env.cfg))
	s.Live.Recheck() // disconnects clients whose user or token was removed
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

// watchRemoval asks live clients to reconnect elsewhere when this node is removed from its cluster.
func watchRemoval(node *cluster.Node, clients *live.Server, log *slog.Logger) (stop func()) {
	if node == nil {
		return func() {}
	}
	return wiring.Background(func(ctx context.Context) {
		if node.AwaitRemoval(ctx) == nil {
			log.Warn("this node was removed from the cluster: disconnecting live clients so that they use another node")
			clients.Drain("this node was removed from the cluster")
		}
	})
}
