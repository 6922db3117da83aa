package topology

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// switchedRole is a Role that the test promotes and demotes.
type switchedRole struct {
	Primary
	isActive atomic.Bool
	changed  chan struct{}
}

func (r *switchedRole) Active() bool                 { return r.isActive.Load() }
func (r *switchedRole) WatchActive() <-chan struct{} { return r.changed }

func (r *switchedRole) set(isActive bool) {
	r.isActive.Store(isActive)
	r.changed <- struct{}{}
	synctest.Wait()
}

func TestWhileActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		role := &switchedRole{changed: make(chan struct{})}
		var running atomic.Int32
		ctx, cancel := context.WithCancel(t.Context())
		go WhileActive(ctx, role, func(ctx context.Context) {
			running.Add(1)
			defer running.Add(-1)
			<-ctx.Done()
		})
		synctest.Wait()
		require.Zero(t, running.Load(), "on a standby")

		for range 2 {
			role.set(true)
			require.EqualValues(t, 1, running.Load(), "after a promotion")
			role.set(false)
			require.Zero(t, running.Load(), "after a demotion")
		}

		role.set(true)
		cancel()
		synctest.Wait()
		require.Zero(t, running.Load(), "after the cancellation")
	})
}
