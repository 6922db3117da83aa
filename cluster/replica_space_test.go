package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// limitedDisk is a directory whose files cannot outgrow a capacity.
type limitedDisk struct {
	unsyncedOS
	dir        string
	capacity   atomic.Int64
	overflowed atomic.Bool // a write has failed
}

func (d *limitedDisk) used() (bytes int64) {
	_ = filepath.WalkDir(d.dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil // files disappear concurrently
		}
		if info, err := e.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// leave sets the capacity so that this many bytes are free.
func (d *limitedDisk) leave(free int64) { d.capacity.Store(d.used() + free) }

func (d *limitedDisk) free() int64 { return max(0, d.capacity.Load()-d.used()) }

func (d *limitedDisk) Free(string) (uint64, error) { return uint64(d.free()), nil }

func (d *limitedDisk) Create(name string) (vfs.File, error) {
	f, err := d.unsyncedOS.Create(name)
	return limitedFile{f, d}, err
}

func (d *limitedDisk) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.unsyncedOS.OpenReadWrite(name)
	return limitedFile{f, d}, err
}

type limitedFile struct {
	vfs.File
	disk *limitedDisk
}

func (f limitedFile) fits(end int64) bool {
	size, err := f.Size()
	return err != nil || end <= size || end-size <= f.disk.free()
}

func (f limitedFile) WriteAt(b []byte, off int64) (int, error) {
	if !f.fits(off + int64(len(b))) {
		f.disk.overflowed.Store(true)
		return 0, syscall.ENOSPC
	}
	return f.File.WriteAt(b, off)
}

func (f limitedFile) Preallocate(size int64) error {
	if !f.fits(size) {
		return syscall.ENOSPC
	}
	return f.File.Preallocate(size)
}

const (
	testMinFree  = 256 << 10
	testTrailing = 4
	fillSamples  = 500 // per series and write
)

// smallDiskTrio is a trio in which the test limits the disk space of each node.
type smallDiskTrio struct {
	*trio
	disks   map[string]*limitedDisk
	written int64 // samples per series
}

func newSmallDiskTrio(t *testing.T, o Options) *smallDiskTrio {
	c := &smallDiskTrio{disks: map[string]*limitedDisk{}}
	c.trio = emptyTrio(t, o, func(name string) vfs.FS { return c.disks[name] })
	for _, name := range []string{"n1", "n2", "n3", "n4"} {
		c.disks[name] = &limitedDisk{dir: filepath.Join(c.dir, name)}
		c.disks[name].capacity.Store(1 << 40)
	}
	c.engine = func(_ string, o *engine.Options) {
		o.MinFreeBytes = testMinFree
		o.SegmentBytes = 64 << 10
	}
	c.startAll()
	c.settle()
	t.Cleanup(func() {
		for name, d := range c.disks {
			require.False(t, d.overflowed.Load(), "the disk of %s was completely full", name)
		}
	})
	return c
}

// writeMore writes incompressible samples of the trio's ten series through n1.
func (c *smallDiskTrio) writeMore() error {
	random := rand.New(rand.NewPCG(1, uint64(c.written)))
	b := &model.Batch{}
	for s := range 10 {
		key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "s", fmt.Sprint(s)))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: len(b.T), To: len(b.T) + fillSamples})
		for i := range int64(fillSamples) {
			b.T = append(b.T, (c.written+i)*1000)
			b.V = append(b.V, random.NormFloat64())
		}
	}
	c.written += fillSamples
	c.note(c.sent, b)
	if _, err := c.nodes["n1"].db.Append(c.t.Context(), b); err != nil {
		return err
	}
	c.note(c.acked, b)
	return nil
}

// overfill writes through n1 until the samples need about twice the free space of n3.
func (c *smallDiskTrio) overfill() {
	c.t.Helper()
	c.disks["n3"].leave(2 * testMinFree)
	for range 25 {
		require.NoError(c.t, c.writeMore())
		time.Sleep(500 * time.Millisecond)
	}
	c.flush("n1")
	c.flush("n2")
	require.NoError(c.t, c.writeMore())
	time.Sleep(15 * time.Second) // the leaders retry
	require.True(c.t, c.nodes["n3"].node.replicas.Disk().ReadOnly)
	require.Error(c.t, c.nodes["n3"].node.Ready())
}

func (c *smallDiskTrio) awaitCaughtUp(name string) {
	c.t.Helper()
	time.Sleep(time.Minute) // each shard may wait for a retry of its leader
	c.await(name+" catches up", c.nodes[name].node.Ready)
	c.sameHashes()
	c.checkAll()
}

//tier:long
func TestFullFollowerStaysUp(t *testing.T) {
	for name, trailing := range map[string]uint64{"entries": 1024, "snapshots": testTrailing} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newSmallDiskTrio(t, Options{TrailingLogs: trailing})
				c.overfill()
				for range 3 {
					c.checkRead("n3", Wanted{Level: Leader})
					c.checkRead("n3", Wanted{})
					c.stop("n3")
					c.start("n3")
					require.NoError(t, c.writeMore())
					time.Sleep(15 * time.Second)
				}
				require.Contains(t, fmt.Sprint(c.nodes["n1"].node.Status(t.Context()).Groups), "catches up when there is disk space")

				c.flush("n1")
				log := c.nodes["n1"].node.replicas.Log()
				for id := range wal.StreamID(4) {
					require.LessOrEqual(t, log.Last(id)-log.Base(id), trailing, "the full node must not pin the WAL of others")
				}

				c.delete("n3", "1", math.MinInt64, math.MaxInt64) // raises the feature level
				c.disks["n3"].leave(1 << 30)
				c.awaitCaughtUp("n3")
			})
		})
	}
}

// The leaders' logs are too short to be truncated, and replaying them would fill the disk again.
//
//tier:long
func TestDeleteFreesFullFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSmallDiskTrio(t, Options{})
		c.overfill()
		for s := range 9 {
			c.delete("n1", fmt.Sprint(s), math.MinInt64, math.MaxInt64)
		}
		c.await("a purge", func() error { return errors.Join(c.purge("n1"), c.purge("n2")) })
		c.awaitCaughtUp("n3")
	})
}

//tier:long
func TestFullFollowerKeepsOnlyIntactCopy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSmallDiskTrio(t, Options{})
		c.overfill()
		supersededShards := func() (shards []uint64) {
			for _, r := range (&spaceReclaimer{n: c.nodes["n3"].node}).outdatedReplicas() {
				shards = append(shards, r.shard)
			}
			return shards
		}
		before := supersededShards()
		require.NotEmpty(t, before)

		for _, name := range []string{"n1", "n2"} {
			c.stop(name)
		}
		for _, name := range []string{"n1", "n2"} {
			for _, file := range c.blocksOf(name) {
				if strings.Contains(file, fmt.Sprintf("/shards/%03d/", before[0])) {
					require.NoError(t, os.Truncate(file, 1))
				}
			}
			c.start(name)
		}
		time.Sleep(time.Minute)
		require.Equal(t, before[1:], supersededShards(), "a replica must not be discarded while the others have corrupt blocks")
	})
}

//tier:long
func TestShorterRetentionFreesFullFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSmallDiskTrio(t, Options{TrailingLogs: testTrailing})
		c.overfill()
		for _, m := range c.nodes {
			require.NoError(t, m.db.SetRetention(t.Context(), engine.RetentionSettings{Retention: time.Hour}))
		}
		c.confirmRetention("n3")
		clear(c.acked)
		time.Sleep(2 * time.Minute)
		c.awaitCaughtUp("n3")
		require.Equal(t, [3]int{}, c.nodes["n3"].db.Stats().Blocks)
	})
}

//tier:long
func TestDrainFullFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSmallDiskTrio(t, Options{TrailingLogs: testTrailing})
		c.overfill()
		c.join("n4", "n1")
		c.await("the drain", func() error { _, err := c.nodes["n3"].node.DrainNode(t.Context(), "n3", ""); return err })
		c.planEnds(placement.PlanDone)
		c.await("free space", func() error { return c.hostsOnly("n3") })
		c.awaitCaughtUp("n3")
	})
}

// The check of the disk and the transfer of leaderships can run at the same virtual time, in either order. The test
// repeats until the write has found the full node still leading.
func TestForwardedWriteOutlastsFullLeader(t *testing.T) {
	t.Parallel()
	for attempt, stillLeading := 0, false; !stillLeading && !t.Failed(); attempt++ {
		require.Less(t, attempt, 50, "the leaderships were always transferred before the write")
		synctest.Test(t, func(t *testing.T) {
			c := newSmallDiskTrio(t, Options{})
			c.leads("n3", true)
			c.disks["n3"].leave(testMinFree / 3)
			for !c.nodes["n3"].node.replicas.Disk().Critical {
				time.Sleep(time.Millisecond)
			}
			stillLeading = c.leading("n3") > 0
			require.NoError(t, c.writeMore(), "a write must wait for the leadership transfer")
		})
	}
}

// If a quorum is full, writes must fail without blocking the delete that follows them in the Raft log.
//
//tier:long
func TestDeleteWithFullQuorum(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSmallDiskTrio(t, Options{CommitTimeout: 5 * time.Second})
		require.NoError(t, c.writeMore())
		full := []string{"n2", "n3"}
		for _, name := range full {
			c.disks[name].leave(testMinFree - 1)
			c.leads(name, false)
		}
		for _, name := range full {
			c.disks[name].leave(testMinFree / 8)
		}
		time.Sleep(time.Second)
		for range 20 {
			_ = c.writeMore() // the first ones reach the Raft logs
			time.Sleep(time.Second)
		}
		err := c.writeMore()
		require.ErrorIs(t, err, model.ErrReadOnly)
		require.ErrorContains(t, err, "the disk is full on n2, n3")
		require.ErrorIs(t, c.nodes["n1"].node.CheckDiskQuorums(), model.ErrReadOnly, "the node with space must detect the outage")
		c.delete("n1", "1", math.MinInt64, math.MaxInt64)

		for _, name := range full {
			c.disks[name].leave(1 << 30)
		}
		c.await("a write", c.writeMore)
		c.awaitCaughtUp("n3")
		require.NoError(t, c.nodes["n1"].node.CheckDiskQuorums())
	})
}

//tier:long
func TestStartWithoutAnySpace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSmallDiskTrio(t, Options{})
		require.NoError(t, c.writeMore())
		c.stop("n3")
		disk := c.disks["n3"]
		disk.capacity.Store(0)
		_, err := c.open("n3")
		require.ErrorContains(t, err, "enlarge the volume")
		require.ErrorContains(t, err, "empty this node's data and tier directories")

		disk.overflowed.Store(false)
		disk.leave(1 << 30)
		c.start("n3")
		c.awaitCaughtUp("n3")
	})
}

func TestChooseDiscard(t *testing.T) {
	replica := func(shard uint64, bytes, leaderBytes int64, discardable bool) outdatedReplica {
		return outdatedReplica{shard: shard, bytes: bytes, leaderBytes: leaderBytes, discardable: discardable}
	}
	const none = -1
	for name, tc := range map[string]struct {
		spare    int64
		replicas []outdatedReplica
		want     int
	}{
		"the leaders have more data":        {-10, []outdatedReplica{replica(0, 100, 120, true)}, none},
		"the largest saving first":          {-10, []outdatedReplica{replica(0, 100, 95, true), replica(1, 50, 40, true)}, 1},
		"only some of the shards would fit": {-10, []outdatedReplica{replica(0, 100, 50, true), replica(1, 50, 100, true)}, none},
		"fits only in place of the old one": {30, []outdatedReplica{replica(0, 100, 120, true)}, 0},
		"no replica waits":                  {30, []outdatedReplica{replica(0, 100, 50, false)}, none},
	} {
		got := none
		if r := chooseDiscard(tc.spare, tc.replicas); r != nil {
			got = int(r.shard)
		}
		require.Equal(t, tc.want, got, name)
	}
}

func TestAppliedByOthers(t *testing.T) {
	voter := func(name string, applied uint64) Member { return Member{Address: name, Voter: true, Applied: applied} }
	for name, tc := range map[string]struct {
		from    string
		members []Member
		want    uint64
	}{
		"healthy":                 {"n1", []Member{voter("n1", 9), voter("n2", 8), voter("n3", 2)}, 8},
		"a voter is down":         {"n1", []Member{voter("n1", 9), voter("n2", 0), voter("n3", 2)}, 0},
		"the others lack quorum":  {"n1", []Member{voter("n1", 9), {Address: "n2", Applied: 9}, voter("n3", 2)}, 0},
		"not the leader's status": {"n2", []Member{voter("n1", 9), voter("n2", 8), voter("n3", 2)}, 0},
	} {
		require.Equal(t, tc.want, appliedByOthers(&GroupStatus{From: tc.from, Leader: "n1@1", Members: tc.members}, "n3"), name)
	}
}
