package app

import (
	"context"
	"errors"
)

var errIdle = errors.New("this node was removed from the cluster and is idle; to rejoin, restart it with an empty data directory")

// idle serves only the health checks until the server is stopped. See cluster-idle-when-removed.
func idle(ctx context.Context, env *environment, front *frontend, requests lifecycleRequests) error {
	reason := errIdle.Error()
	env.health.waiting.Store(&reason)
	env.log.Warn(reason)
	for {
		select {
		case <-ctx.Done():
			return front.ShutdownServer()
		case err := <-front.Served:
			return err
		case r := <-requests:
			if r.quit {
				r.done <- nil
				return front.ShutdownServer()
			}
			r.done <- errIdle
		}
	}
}
