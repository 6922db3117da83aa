package cluster

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal"
)

func TestCleanStopReleasesTheRaftLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{TrailingLogs: 4})
		log := c.nodes["n3"].node.replicas.Log()
		for at := int64(0); log.Stats().Bytes < 600_000; at += 100 {
			c.mustWrite("n1", at, 100)
		}
		c.checkAll()
		c.flush("n3")
		c.stop("n3")

		// Not every shard has series.
		stream := slices.MaxFunc([]wal.StreamID{0, 1, 2, 3}, func(a, b wal.StreamID) int {
			return cmp.Compare(log.Last(a), log.Last(b))
		})
		term, _ := log.Value(stream, raftlog.KeyCurrentTerm)

		segments, err := filepath.Glob(filepath.Join(c.dir, "n3", "wal", "*.wal"))
		require.NoError(t, err)
		require.Len(t, segments, 1)
		info, err := os.Stat(segments[0])
		require.NoError(t, err)
		require.Less(t, info.Size(), log.Stats().Bytes/3)

		c.start("n3")
		log = c.nodes["n3"].node.replicas.Log()
		restored, _ := log.Value(stream, raftlog.KeyCurrentTerm)
		require.Len(t, term, 8)
		require.GreaterOrEqual(t, string(restored), string(term))
		require.Positive(t, log.Base(stream))
		require.GreaterOrEqual(t, log.Last(stream)-log.Base(stream), uint64(4), "the trailing entries remain for other replicas")
		require.Zero(t, log.Stats().Damaged)

		c.stop("n1")
		c.mustWrite("n3", 1_000_000, 10)
		c.checkAll()
	})
}

func TestReplicaFlushesByAgeAcrossRestarts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const interval = time.Minute
		c := emptyTrio(t, Options{}, nil)
		c.engine = func(_ string, o *engine.Options) { o.FlushInterval = interval }
		c.startAll()
		c.mustWrite("n1", 0, 10)
		time.Sleep(2 * time.Second)
		c.mustWrite("n1", 10, 10)
		c.checkAll()
		for _, name := range []string{"n1", "n2", "n3"} {
			c.stop(name)
		}

		time.Sleep(interval)
		c.startAll()
		c.checkAll()
		time.Sleep(interval / 10)
		for name, m := range c.nodes {
			require.Zero(t, m.db.Stats().HeadSamples, name)
		}
	})
}
