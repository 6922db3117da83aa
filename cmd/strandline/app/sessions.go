package app

import (
	"context"

	"github.com/strandline-db/strandline/server/auth"
)

// sessionFeature enables login to the web UI, and closes the live connections of sessions that end.
type sessionFeature struct{ featureDefaults }

func (sessionFeature) startTasks(s *services) (stop func()) {
	sessions := auth.NewSessions(s.store.db, nil)
	s.front.server.SetSessions(sessions)
	stopWatch := background(func(ctx context.Context) {
		if s.env.cfg.AuthOptions() != nil {
			if err := sessions.Prepare(ctx); err != nil {
				s.env.log.Warn("failed to prepare the login store; the first login will be slower", "err", err)
			}
		}
		sessions.Watch(ctx, s.live.Recheck)
	})
	return func() {
		stopWatch()
		sessions.Close()
	}
}
