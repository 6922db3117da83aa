package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/shard/model"
)

// TestReadFromPeerAfterPowerFailure reads from a node whose power failure has left an idle connection half open.
func TestReadFromPeerAfterPowerFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		defer func() {
			for _, name := range s.names() {
				s.stop(name, true)
			}
			s.wg.Wait()
		}()
		readFromN2 := func() {
			t.Helper()
			for _, name := range s.names() {
				<-s.run(name).opened
			}
			require.NoError(t, s.mended())
			r, series := s.run("n3"), 0
			p := &reading{n: r.node, wanted: Wanted{Level: Linearizable}, layout: r.node.replicas.Layout(), here: map[int]*group{}}
			p.fail("n1", nil)
			for err := model.ErrUnavailable; err != nil; s.step(peers.RetryWait) {
				_, err = p.askSync(t.Context(), "n2", []int{0, 1})
			}
			require.NoError(t, r.read(context.WithValue(t.Context(), readingKey{}, p), "m", func(labels.Labels, *model.Columns) { series++ }))
			require.GreaterOrEqual(t, series, simSeries)
			require.Same(t, r.node.peers.Bulk("n2"), r.node.peers.Bulk("n2"))
		}
		readFromN2()
		s.step(2 * time.Second) // until the selection is closed
		s.stop("n2", false)
		s.start("n2")
		readFromN2()
	})
}
