package diskspace

import (
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"path"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// BallastName is a preallocated file without contents in the data directory.
const (
	BallastName = "BALLAST"
	maxBallast  = 16 << 20
)

// Monitor tracks the free disk space. The exported fields must be set before its first use.
type Monitor struct {
	FS           vfs.FS
	Dirs         [3]string // by shard.Tier; the first is the data directory
	MinFreeBytes int64     // negative: free space is not checked
	Logger       *slog.Logger

	readOnly, critical atomic.Bool
	spare              atomic.Int64
	tierFull           [3]atomic.Bool
	reservations       reservations
	ballast            struct {
		sync.Mutex
		allocated bool // or the allocation failed and is not retried
	}
}

// Cache is a disk cache that can release space.
type Cache interface{ ShrinkCache() }

// ReadOnly reports whether the last Update found less than MinFreeBytes free.
func (m *Monitor) ReadOnly() bool { return m.readOnly.Load() }

// Critical reports whether the last Update found less than half of MinFreeBytes free.
func (m *Monitor) Critical() bool { return m.critical.Load() }

// Spare returns the free bytes above MinFreeBytes at the last Update. It is unlimited if space is not checked.
func (m *Monitor) Spare() int64 {
	if m.MinFreeBytes < 0 {
		return math.MaxInt64
	}
	return m.spare.Load()
}

// TierFull returns the result of the last UpdateTiers for a tier.
func (m *Monitor) TierFull(tier int) bool { return m.tierFull[tier].Load() }

// Headroom is the space for the small writes that must not fail: manifests, FORMAT and meta.db.
func (m *Monitor) Headroom() int64 { return m.ballastBytes() / 16 }

// ballastBytes is 0 if free space is not checked.
func (m *Monitor) ballastBytes() int64 { return min(max(0, m.MinFreeBytes)/4, maxBallast) }

// Update switches read-only mode on or off, and restores the ballast once there is space for it.
func (m *Monitor) Update(cache Cache) {
	if m.MinFreeBytes < 0 {
		return
	}
	cache.ShrinkCache()
	free, err := m.FS.Free(m.Dirs[shard.Hot])
	if err != nil {
		m.Logger.Warn("failed to read the free disk space", "err", err)
		return
	}
	m.spare.Store(int64(min(free, math.MaxInt64)) - m.MinFreeBytes)
	m.reservations.unreserved.Store(m.spare.Load())
	m.critical.Store(free < uint64(m.MinFreeBytes)/2)
	full := free < uint64(m.MinFreeBytes)
	if was := m.readOnly.Swap(full); was != full {
		log := m.Logger.With("read_only", full, "free_bytes", free, "wanted_bytes", m.MinFreeBytes)
		if full {
			log.Warn("free disk space is below min-free-bytes; rejecting writes")
		} else {
			log.Warn("free disk space is above min-free-bytes again; accepting writes")
		}
	}
	if free >= uint64(m.MinFreeBytes+m.ballastBytes()) {
		m.allocateBallast()
	}
}

func (m *Monitor) allocateBallast() {
	m.ballast.Lock()
	defer m.ballast.Unlock()
	if m.ballast.allocated || m.ballastBytes() == 0 {
		return
	}
	m.ballast.allocated = true
	f, err := m.FS.Create(path.Join(m.Dirs[shard.Hot], BallastName))
	if err == nil {
		err = errors.Join(f.Preallocate(m.ballastBytes()), f.Close())
	}
	if err != nil {
		m.Logger.Warn("failed to allocate the ballast file; deletes and retention need other free space if the disk fills up", "err", err)
	}
}

// ReleaseBallast deletes the ballast file if the data disk is below MinFreeBytes.
func (m *Monitor) ReleaseBallast() {
	m.ballast.Lock()
	defer m.ballast.Unlock()
	if shard.CheckSpace(m.FS, m.Dirs[shard.Hot], m.MinFreeBytes) == nil {
		return
	}
	m.ballast.allocated = false
	if err := m.FS.Remove(path.Join(m.Dirs[shard.Hot], BallastName)); err == nil {
		m.Logger.Warn("the disk is full; deleted the ballast file to make space for recovery")
	} else if !errors.Is(err, fs.ErrNotExist) {
		m.Logger.Warn("failed to delete the ballast file", "err", err)
	}
}

// Check returns shard.ErrNoSpace unless the data disk has bytes free in addition to the headroom.
func (m *Monitor) Check(bytes int64) error {
	if m.MinFreeBytes < 0 {
		return nil
	}
	return shard.CheckSpace(m.FS, m.Dirs[shard.Hot], bytes+m.Headroom())
}

// Claim is like Check, but releases the ballast if necessary. It is for operations that free disk space.
func (m *Monitor) Claim(bytes int64) error {
	if m.Check(bytes) == nil {
		return nil
	}
	m.ReleaseBallast()
	return m.Check(bytes)
}

// CanFlush reports whether a flush of this size leaves a quarter of MinFreeBytes free.
func (m *Monitor) CanFlush(bytes int64) bool { return m.Check(bytes+m.MinFreeBytes/4) == nil }

// UpdateTiers records which tiers are full, and logs changes. A tier is full if it has less than
// MinFreeBytes free, or if background work is waiting for space in it.
func (m *Monitor) UpdateTiers(shards []*shard.Shard) {
	for t, dir := range m.Dirs {
		need := m.MinFreeBytes
		for _, s := range shards {
			need = max(need, s.SpaceNeeded(shard.Tier(t)))
		}
		err := shard.CheckSpace(m.FS, dir, need)
		switch was := m.tierFull[t].Swap(err != nil); {
		case !was && err != nil:
			m.Logger.Warn("tier is full; compactions into it are paused", "tier", shard.Tier(t).String(), "err", err)
		case was && err == nil:
			m.Logger.Info("tier has free space again", "tier", shard.Tier(t).String(), "dir", dir)
		}
	}
}
