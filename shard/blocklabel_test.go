package shard

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

func TestDueDedupReadsEachBlockOnlyOnce(t *testing.T) {
	now := time.Unix(1e9, 0)
	fsys := &meter{FS: vfs.NewMem(), of: blockSuffix}
	s := openOn(t, fsys)
	require.NoError(t, turnOver(t, s, 10))
	_, due := s.DueDedup(now, "replica")
	require.False(t, due)
	require.NoError(t, turnOver(t, s, 0, 1)) // writes the manifest

	s = openOn(t, fsys)
	fsys.read = 0
	_, due = s.DueDedup(now, "replica")
	require.False(t, due)
	require.False(t, s.hasPairs("replica", now.UnixMilli()))
	require.Zero(t, fsys.read, "bytes read from blocks after a restart")
	_, due = s.DueDedup(now, "id")
	require.True(t, due, "with a label that the block has")
}

func TestUsageIncludesUnloadedBlocks(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, turnOver(t, openOn(t, fsys), 10))
	s := openOn(t, fsys)
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}
	usage, err := s.Usage(t.Context(), [][]*labels.Matcher{selector}, time.Unix(1e9, 0))
	require.NoError(t, err)
	require.Equal(t, s.Blocks()[0].Bytes, usage.Bytes)
}
