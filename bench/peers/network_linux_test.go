package peers

import (
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestNetworkFaults checks that each fault affects its flows, and only those.
//
//tier:faults
func TestNetworkFaults(t *testing.T) {
	n, err := NewNetwork(2)
	if err != nil && os.Getenv("CI") != "true" {
		t.Skip("requires root and iproute2: ", err)
	}
	require.NoError(t, err, "creating network namespaces requires root and iproute2")
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	listen := func(host, port int) {
		require.NoError(t, n.onHost(host, func() error {
			l, err := net.Listen("tcp", fmt.Sprint(":", port))
			if err == nil {
				t.Cleanup(func() { l.Close() })
			}
			return err
		}))
	}
	connect := func(f Flow, timeout time.Duration) error {
		return n.onHost(f.From, func() error {
			conn, err := net.DialTimeout("tcp", net.JoinHostPort(n.Addr(f.To), fmt.Sprint(f.Port)), timeout)
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	blocked, otherPort, reverse := Flow{1, 2, 80}, Flow{1, 2, 81}, Flow{2, 1, 80}
	for _, f := range []Flow{blocked, otherPort, reverse} {
		listen(f.To, f.Port)
	}

	restore, err := n.Drop(blocked)
	require.NoError(t, err)
	require.ErrorContains(t, connect(blocked, 100*time.Millisecond), "timeout")
	require.NoError(t, connect(otherPort, time.Minute))
	require.NoError(t, connect(reverse, time.Minute))
	require.NoError(t, restore())
	require.NoError(t, connect(blocked, time.Minute))

	restore, err = n.Delay(300*time.Millisecond, 1, 2)
	require.NoError(t, err)
	require.ErrorContains(t, connect(reverse, 100*time.Millisecond), "timeout")
	require.NoError(t, connect(reverse, time.Minute))
	require.NoError(t, restore())
	require.NoError(t, connect(reverse, time.Minute))
}
