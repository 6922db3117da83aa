package socket_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/socket"
)

func TestWatcherReportsOnlyClosedConnections(t *testing.T) {
	w := socket.NewWatcher(time.Millisecond)
	for range 3 { // the timer stops between the rounds
		open, _ := pair(t)
		stopped, stoppedPeer := pair(t)
		closed, closedPeer := pair(t)
		gone := make(chan string, 3)
		stopOpen := w.Watch(open, func() { gone <- "open" })
		w.Watch(stopped, func() { gone <- "stopped" })()
		stopClosed := w.Watch(closed, func() { gone <- "closed" })

		require.NoError(t, stoppedPeer.Close())
		require.NoError(t, closedPeer.Close())
		require.Equal(t, "closed", <-gone)
		time.Sleep(3 * time.Millisecond)
		stopOpen()
		stopClosed()
		require.Empty(t, gone, "a disconnect is reported once, and only while the connection is watched")
		time.Sleep(3 * time.Millisecond)
	}
}
