package e2e

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// TestReleasedSlowDisk slows the disk of n1 while n3 runs 0.7.0. That node does not know that the disk is slow,
// and must still not return the leaderships that it receives.
//
//tier:released
func TestReleasedSlowDisk(t *testing.T) {
	t.Parallel()
	needRelease(t, *beforeRollups)
	c := &trio{dir: t.TempDir(), programs: [3]string{2: *beforeRollups}}
	c.more = func(string) []string { return []string{"--shards=8", "--flush-interval=2h", "--head-bytes=256MiB"} }
	c.place(t)
	c.form(t)
	slow := c.nodes[0]
	awaitClusterStatus(t, slow, "balanced leaders", func(s *cluster.Status) bool { return len(ledGroups(s)) == 3 })

	l := newLedger()
	first := time.Now().Add(-time.Hour).UnixMilli()
	stop := startWriters(t, c.addrs[:], l, first, &gaps{})
	strace := start(t, needStrace(t), "-f", "-p", fmt.Sprint(slow.cmd.Process.Pid), "-o", os.DevNull,
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=300ms")
	awaitClusterStatus(t, c.nodes[1], "the slow disk", func(s *cluster.Status) bool { return s.Nodes[0].Health.Has("slow-disk") })
	awaitClusterStatus(t, slow, "the end of its leaderships", func(s *cluster.Status) bool { return len(ledGroups(s)) == 0 })

	// A node transfers a group for balance every second, once its destination has caught up and has been steady for
	// 10 seconds.
	last := stop()
	for range 150 {
		var status cluster.Status
		require.NoError(t, getJSON(t.Context(), slow.base+"/api/v1/cluster/status", &status))
		require.Empty(t, ledGroups(&status))
		time.Sleep(100 * time.Millisecond)
	}

	strace.signal(syscall.SIGTERM)
	l.check(t, c.nodes[2].base, first, last+1)
}

// ledGroups returns the groups that the responding node leads.
func ledGroups(s *cluster.Status) []cluster.GroupStatus {
	return slices.DeleteFunc(slices.Clone(s.Groups), func(g cluster.GroupStatus) bool { return !g.Leads })
}
