package app

import (
	"context"
	"errors"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
)

var errIdle = errors.New("this node was removed from the cluster and is idle; to rejoin, restart it with an empty data directory")

// idle serves only the health checks until the server is stopped. See cluster-idle-when-removed.
func idle(ctx context.Context, env *environment, front *frontend, requests lifecycleRequests) error {
	reason := errIdle.Error()
	env.health.waiting.Store(&reason)
	env.log.Warn(reason)

	_, err := serveHealthDuring(ctx, front, requests, errIdle, func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
	return err
}

// serveHealthDuring serves only the health checks while a task runs, and rejects reloads with the error busy. If the task
// fails or the server is stopped first, it cancels the task, shuts the HTTP server down and returns false.
func serveHealthDuring(ctx context.Context, front *frontend, requests lifecycleRequests, busy error, task func(context.Context) error) (completed bool, _ error) {
	done := make(chan error, 1)
	defer wiring.Background(func(ctx context.Context) { done <- task(ctx) })()

	for {
		select {
		case err := <-done:
			if err != nil {
				return false, errors.Join(err, front.ShutdownServer())
			}
			return true, nil
		case <-ctx.Done():
			return false, front.ShutdownServer()
		case err := <-front.Served:
			return false, err
		case r := <-requests:
			if r.quit {
				r.done <- nil
				return false, front.ShutdownServer()
			}
			r.done <- busy
		}
	}
}
