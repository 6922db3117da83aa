package wiring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

func TestGraceNotificationNamesTheSetting(t *testing.T) {
	require.Contains(t, graceNotification(&engine.Withheld{Incomplete: true}, false), "an unknown number of samples")
	require.Contains(t, graceNotification(&engine.Withheld{Samples: 5, Downsampled: 5}, true), "remove or increase downsample-after")
	require.Contains(t, graceNotification(&engine.Withheld{Samples: 5, Downsampled: 2}, true), "restore the previous retention and retention-rules")
	require.Contains(t, graceNotification(&engine.Withheld{Samples: 5}, false), "set a longer retention")
	require.Contains(t, graceNotification(&engine.Withheld{Samples: 5, OverLimit: true}, false), "exceeds retention-bytes")
	require.Contains(t, graceNotification(&engine.Withheld{Samples: 5, NodeDown: true}, false), "as soon as every node is running")
}
