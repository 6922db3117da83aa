package engine

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/shardset"
	"github.com/strandline-db/strandline/wal/vfs"
)

// upgrade opens the directory as a server, and as if a release that records nothing about itself had used it last.
func (f *fixture) upgrade() {
	f.t.Helper()
	f.close()
	require.NoError(f.t, os.Remove(filepath.Join(f.dir, datadir.OwnerName)))
	f.opts.RecordCreation = true
	f.open()
}

func TestLevelIsHeldForAWeek(t *testing.T) {
	upgraded := datadir.Release{MaxLevel: 14, UpgradedAt: start.UnixMilli(), PreviousMaxLevel: 12}
	until := start.Add(levelHoldDuration).UTC()
	require.Equal(t, &LevelHold{Level: 12, Until: until}, upgradeHold(upgraded, 0, until.Add(-time.Second)))
	require.Equal(t, &LevelHold{Level: 13, Until: until}, upgradeHold(upgraded, 13, start), "after an explicit action")
	require.Nil(t, upgradeHold(upgraded, 14, start), "at the newest level")
	require.Nil(t, upgradeHold(upgraded, 12, until), "after a week")
	require.Nil(t, upgradeHold(datadir.Release{MaxLevel: 14}, 12, start), "a new directory")
}

func TestFloorIsNotHeld(t *testing.T) {
	f := newFixture(t, Options{})
	f.append(jittered("j", start))
	storeLevel(t, vfs.OS{}, f.dir, 0)
	f.upgrade()

	level, hold, err := f.FeatureLevel(t.Context())
	require.NoError(t, err)
	require.Equal(t, LevelFloor, level)
	require.Nil(t, hold)
}

// heldCluster is a Committer whose nodes support every level.
type heldCluster struct {
	Committer
	hold  *LevelHold
	level int
}

func (c *heldCluster) Peers() Peers { return heldPeers{hold: c.hold} }

func (c *heldCluster) RequireLevel(_ context.Context, level int) error {
	c.level = level
	return nil
}

type heldPeers struct {
	Peers
	hold *LevelHold
}

func (p heldPeers) LevelHold(context.Context) (*LevelHold, error) { return p.hold, nil }

func TestOnlyExplicitActionsRaiseHeldLevel(t *testing.T) {
	cluster := &heldCluster{hold: &LevelHold{Level: LevelNewest, Until: start}}
	db := &DB{set: shardset.New(shardset.Options{}), committer: cluster, calls: t.Context()}
	require.ErrorContains(t, db.requireLevelUnlessHeld(t.Context(), LevelNewest+1), "strandline feature-level raise")
	require.Zero(t, cluster.level)

	require.NoError(t, db.RaiseLevel(t.Context(), LevelNewest+1))
	require.Equal(t, LevelNewest+1, cluster.level)

	cluster.hold = nil
	require.NoError(t, db.requireLevelUnlessHeld(t.Context(), LevelNewest+2))
	require.Equal(t, LevelNewest+2, cluster.level)
}
