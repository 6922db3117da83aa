package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestReleasedSkippedVersion upgrades one node of a cluster from 0.5.0 directly to this version. The node reports the remedy,
// and the cluster can follow it. An old node cannot join the upgraded cluster.
//
//tier:released
func TestReleasedSkippedVersion(t *testing.T) {
	t.Parallel()
	needRelease(t, *beforeJobs)
	const remedy = "upgrade all nodes to 0.7.0 first"
	c := &trio{dir: t.TempDir(), programs: [3]string{*beforeJobs, *beforeJobs, *beforeJobs}, more: func(string) []string { return nil }}
	c.place(t)
	c.form(t)
	l := newLedger()
	at := int64(1000)
	write := func(i int) error {
		body, done := l.request(0, 10, at)
		status, text, err := post(t.Context(), http.DefaultClient, c.nodes[i].base, v1, body)
		if err != nil {
			return err
		}
		if status != http.StatusNoContent {
			return fmt.Errorf("%d %s", status, text)
		}
		done()
		at++
		return nil
	}
	restart := func(i int, binary string) {
		c.nodes[i].terminate(t)
		c.programs[i] = binary
		c.launch(t, i)
	}
	joining := c.launchFourth(t, freeAddr(t), freeAddr(t))
	awaitOutput(t, joining.child, remedy)
	joining.kill(t)

	restart(0, program)
	awaitOutput(t, c.nodes[0].child, remedy)
	awaitReadiness(t, c.nodes[0], http.StatusServiceUnavailable, remedy)
	require.ErrorContains(t, write(0), "503 ")
	await(t, "a write to the remaining quorum", func() error { return write(1) })

	restart(0, *beforeJobs)
	c.await(t, 0)
	await(t, "a write after the rollback", func() error { return write(0) })

	c.replaceAll(t, *beforeRollups)
	c.replaceAll(t, program)
	await(t, "a write after the upgrade", func() error { return write(0) })
	l.check(t, c.nodes[0].base, 1000, at)

	_, seed, _ := strings.Cut(strings.Split(c.peers, ",")[0], "=")
	old := start(t, *beforeJobs, serveArgs(freeAddr(t), t.TempDir(), "--cluster-node", "n4", "--cluster-listen", freeAddr(t), "--cluster-join", seed)...)
	require.Error(t, old.awaitExit(t))
	require.Contains(t, string(old.wrote()), remedy)
}
