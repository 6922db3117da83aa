package engine

import (
	"math/rand/v2"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

// A pass takes about 4 hours, and the server restarts every 90 minutes. The last block of the pass is corrupt.
//
//tier:long
func TestScrubResumesAfterRestart(t *testing.T) {
	for _, restart := range []string{"shutdown", "power cut"} {
		t.Run(restart, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				rng := rand.New(rand.NewPCG(1, 1))
				db := openWithBlocks(t, memOptions(mem), 5)
				last := path.Join("data/shards/001", db.shards()[1].Blocks()[0].Name)
				require.NoError(t, db.Close())
				flip(t, mem, last, rng)

				var status ScrubStatus
				for runs := 0; status.Completed.IsZero(); runs++ {
					o := memOptions(mem)
					o.ScrubRate = 300
					db = openWithBlocks(t, o, 0)
					time.Sleep(90 * time.Minute)
					previous := status
					status = db.Stats().Scrub
					if status.Completed.IsZero() {
						require.Greater(t, status.Progress, previous.Progress)
					} else {
						require.Positive(t, runs, "the pass must span a restart")
						require.Equal(t, 1, db.shards()[1].Quarantined())
					}
					if restart == "power cut" {
						mem = mem.CrashClone(rng, 0)
					}
					require.NoError(t, db.Close())
				}
				require.True(t, start.Equal(openWithBlocks(t, memOptions(mem), 0).Stats().Scrub.Completed))
			})
		})
	}
}

func TestScrubContinuesAfterReadError(t *testing.T) {
	var failing atomic.Bool
	o := memOptions(vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
		if failing.Load() && strings.HasSuffix(op.Path, "000/0000000000000001.blk") {
			return syscall.EACCES
		}
		return nil
	}))
	db := openWithBlocks(t, o, 2)
	flip(t, o.FS, "data/shards/000/0000000000000000.blk", rand.New(rand.NewPCG(1, 1)))
	db.scrubber.throttle = newThrottle(1 << 40)
	failing.Store(true)
	db.scrubber.finishPass(t.Context())
	require.Equal(t, 1, db.shards()[0].Quarantined())
	require.Zero(t, db.Stats().Scrub.Completed)

	failing.Store(false)
	db.scrubber.finishPass(t.Context())
	require.True(t, start.Equal(db.Stats().Scrub.Completed))
}

func TestScrubPositionPowerCut(t *testing.T) {
	mem := vfs.NewMem()
	rng := rand.New(rand.NewPCG(1, 1))
	positions := []scrubPosition{{Shard: 1, Block: "000000000000000a.blk", Skipped: true, Completed: 1700000000000}, {Shard: 2}}
	require.NoError(t, vfs.WriteFile(mem, scrubPositionName, vfs.AddChecksum([]byte(scrubPositionV1))))
	require.NoError(t, writeScrubPosition(vfs.NewFault(mem, func(vfs.Op) error {
		got, err := readScrubPosition(mem.CrashClone(rng, 50), scrubPositionName)
		require.Contains(t, positions, got)
		return err
	}), scrubPositionName, positions[1]))
}

const scrubPositionV1 = `{"version":1,"shard":1,"block":"000000000000000a.blk","skipped":true,"completed":1700000000000}`

func FuzzScrubPosition(f *testing.F) {
	f.Add(vfs.AddChecksum([]byte(scrubPositionV1)))
	f.Add([]byte(`{"version":1,"shard":-1}`))
	f.Add([]byte(`{"version":2,"shard":1}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		mem := vfs.NewMem()
		require.NoError(t, vfs.WriteFile(mem, scrubPositionName, raw))
		p, err := readScrubPosition(mem, scrubPositionName)
		if err != nil {
			require.Zero(t, p)
		}
		require.GreaterOrEqual(t, p.Shard, 0)
		require.NoError(t, writeScrubPosition(mem, scrubPositionName, p))
		again, err := readScrubPosition(mem, scrubPositionName)
		require.NoError(t, err)
		require.Equal(t, p, again)
	})
}
