package wiring

import (
	"context"

	"github.com/strandline-db/strandline/server/auth"
)

// sessionFeature enables login to the web UI, and closes the live connections of sessions that end.
type sessionFeature struct{ FeatureDefaults }

func (sessionFeature) StartTasks(c *Core) (stop func()) {
	sessions := auth.NewSessions(c.DB, nil)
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
	return func() {
		stopWatch()
		sessions.Close()
	}
}
