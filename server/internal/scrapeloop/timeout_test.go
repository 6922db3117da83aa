package scrapeloop

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimeoutCountsOnlyWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		start, timer := time.Now(), newTimeout(10*time.Second, cancel)
		time.Sleep(4 * time.Second)
		timer.stop()
		time.Sleep(time.Minute)
		require.NoError(t, timer.resume())
		<-ctx.Done()
		require.Equal(t, 70*time.Second, time.Since(start))
		require.ErrorIs(t, context.Cause(ctx), context.DeadlineExceeded)
	})
}

func TestPauseIsNotATimeoutOfTheTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		timer := newTimeout(10*time.Second, cancel)
		timer.timer.Reset(20 * time.Second) // as if the process were stopped until then
		<-ctx.Done()
		require.ErrorIs(t, context.Cause(ctx), ErrPaused)
		timer.stop()
		require.ErrorIs(t, timer.resume(), ErrPaused)
	})
}
