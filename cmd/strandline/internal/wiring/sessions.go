package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/auth"
)

// Sessions enables login to the web UI, and closes the live connections of sessions that end. It should be early in
// the list, so that users can log in while other tasks take time to stop.
type Sessions struct{ FeatureDefaults }

// StartTasks implements Feature.
func (Sessions) StartTasks(c *Core) (stop func()) {
	sessions := auth.NewSessions(c.DB, c.Node.NodeName(), nil)
	c.HTTP.SetSessions(sessions)
	hasUsers := c.HTTP.Authenticator() != nil
	stopWatch := Background(func(ctx context.Context) {
		if hasUsers {
			if err := sessions.Prepare(ctx); err != nil {
				c.o.Log.Warn("failed to prepare the login store; the first login will be slower", "err", err)
			}
		}
		sessions.Watch(ctx, c.Live.Recheck)
	})
	stopStoring := Background(func(ctx context.Context) { sessions.StoreCredentials(ctx, c.o.Log) })

	return func() {
		stopStoring()
		stopWatch()
		sessions.Close()
	}
}
