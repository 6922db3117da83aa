package e2e

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/workload"
)

func (n *rehearsalNode) dataDir() string { return filepath.Join(n.disk.dir, "data") }

// writeHistory gives the first node the data directory of a standalone server that has run for two years.
// Its due deduplication and compactions run during the faults.
func (d *deployment) writeHistory() {
	d.history = workload.NewAged(workload.AgedOptions{End: time.Now(), ActiveSeries: 640, EndedSeries: 100_000, DedupSeries: 5000, ColdSeries: 10_000})
	require.NoError(d.t, d.history.Write(d.t.Context(), d.nodes[0].dataDir()))
}

func (d *deployment) checkHistory(base string) {
	for _, namespace := range []int{0, workload.AgedDeletedNamespace} {
		require.NoError(d.t, load.VerifyAged(d.t.Context(), base, d.history, namespace, time.Unix(0, 0)))
	}
}

// clusterCommand repeats a subcommand of `strandline cluster` until it succeeds.
func (d *deployment) clusterCommand(args ...string) {
	d.await(fmt.Sprint("the command ", args), func() error {
		out, err := run(d.t, append([]string{"cluster", "--server", d.ingress.url(operator)}, args...)...)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// rebalance gives every node its share of the replicas.
func (d *deployment) rebalance() {
	for _, n := range d.nodes {
		d.awaitReady(n)
	}
	d.clusterCommand("rebalance", "--yes")
}
