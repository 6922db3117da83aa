package cache

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/wal/clock"
)

func acquire(c *Cache, key Key) Lease[exec.Prepared] { return Acquire[exec.Prepared](c, key) }

func TestPreparedOnlyIfRepeated(t *testing.T) {
	c := New(Options{Bytes: 1 << 20, Clock: clock.Real{}})
	key := Key{Text: "up"}
	require.Nil(t, acquire(c, key).Work, "a query that is seen for the first time")
	require.Nil(t, acquire(c, Key{Text: "up", Scope: "team"}).Work, "the same text in another scope")
	for i := range recentQueries - 2 {
		require.Nil(t, acquire(c, Key{Text: fmt.Sprint(i)}).Work)
	}
	require.Zero(t, c.mu.prepared.bytes, "queries that run once")

	lease := acquire(c, key)
	require.NotNil(t, lease.Work)
	require.EqualValues(t, (1<<20)/preparedShare, lease.MaxBytes)
	require.Nil(t, acquire(c, key).Work, "an entry that is in use")
	lease.Release()
	require.Same(t, lease.Work, acquire(c, key).Work)
}

func TestPreparedQueriesShareTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 64 << 10
		c := New(Options{Bytes: size, Clock: clock.Real{}})
		evaluate := func(text string) *exec.Prepared {
			lease := acquire(c, Key{Text: text})
			lease.Release()
			return lease.Work
		}
		cycle := func() (entries []*exec.Prepared) {
			for i := range 500 {
				entries = append(entries, evaluate(fmt.Sprint("rule", i)))
			}
			return entries
		}
		cycle()
		second, third := cycle(), cycle()
		require.NotNil(t, second[0])
		require.Same(t, second[0], third[0], "later rules have displaced the first")
		require.Nil(t, third[499])
		require.InDelta(t, size/allPreparedShare-512, c.Stats().Bytes, 512)

		inUse := acquire(c, Key{Text: "rule0"})
		c.Limit(0)
		inUse.Release()
		require.Zero(t, c.Stats().Bytes)

		c.Limit(size)
		cycle()
		time.Sleep(2 * preparedIdleTime)
		require.NotNil(t, evaluate("rule499"), "idle entries make room")
		require.Len(t, c.mu.prepared.entries, 1)
	})
}
