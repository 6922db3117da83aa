package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// restorePrimary restores the stopped cluster to the time of stopWriting. The standby has later samples, so the cluster must
// not accept writes, and both sides must recommend the promotion of the standby. It is the last scene, because refilling the
// cluster would only repeat the initial copy.
func (r *rehearsal) restorePrimary() {
	r.logf("restoring the primary")
	for _, n := range r.nodes {
		r.restoreNode(n, r.samples.stoppedAt)
	}
	for _, n := range r.nodes {
		r.launch(n)
	}

	// The requests start before the nodes are ready, because a restored cluster must not accept even its first write.
	body, _ := newLedger().request(probeWriter, senderSeries, time.Now().UnixMilli())
	r.await("the readiness of the restored cluster", func() (unready error) {
		for _, n := range r.nodes {
			if err := checkReady(r.t.Context(), n.base); err != nil {
				unready = err
			}
			status, _, _ := post(r.t.Context(), http.DefaultClient, n.base, v1, body)
			require.NotEqual(r.t, 2, status/100, "%v has accepted a write", n)
			require.False(r.t, r.passesPrimaryCheck(n), "%v passes /-/primary", n)
		}
		return unready
	})
	r.awaitRemedy("neither side accepts writes; run `strandline promote` on STANDBY")

	other := &r.standby.rehearsalNode
	strand(r.t, "promote", "--server", other.base)
	r.samples.awaitWritesAndReads([]*rehearsalNode{other})
	require.True(r.t, r.passesPrimaryCheck(other))
	r.awaitRemedy("restart CLUSTER with an empty data directory")
	r.samples.written.check(r.t, other.base, r.started.UnixMilli(), time.Now().UnixMilli())
	r.logf("the promoted standby has all %d acknowledged samples", r.samples.written.acked())
}

// restoreNode replaces the data of a stopped node with its part of the continuous backup.
func (d *deployment) restoreNode(n *rehearsalNode, at time.Time) {
	require.NoError(d.t, os.RemoveAll(n.dataDir()))

	flags := d.nodeFlags(n)
	members := flags[slices.Index(flags, "--cluster-peers")+1]
	cmd := exec.Command(program, "restore", "--from", s3test.URL(backupPrefix), "--time", at.Format(time.RFC3339Nano),
		"--data", n.dataDir(), "--cluster-node", n.name, "--cluster-peers", members)
	cmd.Env = append(os.Environ(), d.bucket.Env()...)
	out, err := cmd.CombinedOutput()
	require.NoError(d.t, err, "%s", out)
}

func (d *deployment) passesPrimaryCheck(n *rehearsalNode) bool {
	text, _ := get(d.t.Context(), n.base+"/-/primary")
	return text == "ready\n"
}

// awaitRemedy waits until all nodes and the standby report the same problem, which contains a remedy. The remedy calls
// the two sides CLUSTER and STANDBY.
func (d *deployment) awaitRemedy(remedy string) {
	onCluster := strings.NewReplacer("this side", "CLUSTER", "the other side", "STANDBY")
	onStandby := strings.NewReplacer("this side", "STANDBY", "the other side", "CLUSTER")
	problemOf := func(n *rehearsalNode, names *strings.Replacer) (string, error) {
		var status standby.Status
		if err := getJSON(d.t.Context(), n.base+standby.StatusPath, &status); err != nil || len(status.Problems) == 0 {
			return "", err
		}
		return names.Replace(status.Problems[0]), nil
	}

	d.await("the same remedy on both sides", func() error {
		want, err := problemOf(&d.standby.rehearsalNode, onStandby)
		if err != nil || !strings.Contains(want, remedy) {
			return fmt.Errorf("the standby reports %q: %v", want, err)
		}
		for _, n := range d.nodes {
			if got, err := problemOf(n, onCluster); got != want {
				return fmt.Errorf("%v reports %q, but the standby reports %q: %v", n, got, want, err)
			}
		}
		return nil
	})
}
