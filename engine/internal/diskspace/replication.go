package diskspace

import (
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard"
)

// TierBytes has a size in bytes for each shard.Tier.
type TierBytes = [3]int64

// reservations are the bytes that replication has been allowed to write, and has not written yet.
type reservations struct {
	entries atomic.Int64
	// unreserved is Spare minus all entries since the last Update. While it is positive, an entry is accepted
	// without a system call.
	unreserved atomic.Int64
	transfers  struct {
		sync.Mutex
		bytes TierBytes
	}
}

// CheckEntries returns shard.ErrNoSpace unless log entries of this size leave half of MinFreeBytes free.
func (m *Monitor) CheckEntries(bytes int64) error { return m.Check(bytes + m.MinFreeBytes/2) }

// ReserveEntries reserves space for log entries from another node. It fails like CheckEntries, unless the entries
// are essential. Those may use the ballast and half of the headroom. The caller must call release once they are written.
func (m *Monitor) ReserveEntries(bytes int64, essential bool) (release func(), err error) {
	r := &m.reservations
	inFlight := r.entries.Load()
	switch {
	case r.unreserved.Add(-bytes) >= inFlight:
	case essential:
		err = m.Claim(inFlight + bytes - m.Headroom()/2)
	default:
		err = m.CheckEntries(inFlight + bytes)
	}
	if err != nil {
		return nil, err
	}
	r.entries.Add(bytes)
	return func() { r.entries.Add(-bytes) }, nil
}

// CheckTransfer returns shard.ErrNoSpace unless files from another node leave a quarter of MinFreeBytes free in
// the data directory and in the directories that receive them. That is the limit of a flush, because a snapshot
// also replaces a part of the WAL.
func (m *Monitor) CheckTransfer(bytes TierBytes) error {
	if m.MinFreeBytes < 0 {
		return nil
	}
	byDir := map[string]int64{}
	for tier, dir := range m.Dirs {
		byDir[dir] += bytes[tier]
	}
	for tier, dir := range m.Dirs {
		if shard.Tier(tier) != shard.Hot && bytes[tier] == 0 {
			continue
		}
		if err := shard.CheckSpace(m.FS, dir, byDir[dir]+m.MinFreeBytes/4+m.Headroom()); err != nil {
			return err
		}
	}
	return nil
}

// ReserveTransfer is like CheckTransfer, but also counts the transfers in progress. Transfers that fit only
// individually would otherwise all start, and all fail. The caller must call release when the transfer has ended.
func (m *Monitor) ReserveTransfer(bytes TierBytes) (release func(), err error) {
	t := &m.reservations.transfers
	t.Lock()
	defer t.Unlock()
	total := t.bytes
	for tier := range total {
		total[tier] += bytes[tier]
	}
	if err := m.CheckTransfer(total); err != nil {
		return nil, err
	}
	t.bytes = total
	return func() {
		t.Lock()
		defer t.Unlock()
		for tier := range bytes {
			t.bytes[tier] -= bytes[tier]
		}
	}, nil
}
