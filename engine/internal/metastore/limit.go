package metastore

import (
	"log/slog"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// MaxMetadataBytes is enforced before the Raft log, so that replicas of any release apply the same entries.
const MaxMetadataBytes = 32 << 20

// maxOwnedBytes limits all teams and tenants together, so that a part remains for the shared entries.
const maxOwnedBytes = MaxMetadataBytes / 4 * 3

// MetadataBytes estimates the memory of an entry. It is 0 for the zero value.
func MetadataBytes(md model.Metadata) int64 { return int64(200*min(1, len(md.Metric)) + md.Size()) }

// Tombstone returns the entry that removes a metric's metadata. Older releases store it like any other.
func Tombstone(metric string) model.Metadata {
	return model.Metadata{Metric: metric, Type: "unknown", Help: "The metadata of this metric has expired."}
}

// WithoutTombstones returns mds with empty entries in place of tombstones. A sender must not remove
// metadata, because the queries of other teams depend on it.
func WithoutTombstones(mds []model.Metadata) []model.Metadata {
	isTombstone := func(md model.Metadata) bool { return md == Tombstone(md.Metric) }
	if !slices.ContainsFunc(mds, isTombstone) {
		return mds
	}
	mds = slices.Clone(mds)
	for i, md := range mds {
		if isTombstone(md) {
			mds[i] = model.Metadata{}
		}
	}
	return mds
}

// Reserve returns the new and changed entries of mds that fit in the limits, and the invalid entries. The
// caller must pass reserved to Release when it has committed the entries, or has failed to.
func (m *Store) Reserve(mds []model.Metadata, logger *slog.Logger) (changed []model.Metadata, invalid []model.MetadataRejection, reserved int64) {
	changed = m.Changed(toEntries(mds), func(i int, md *model.Metadata) error { // called with m.mu held
		if err := md.Check(); err != nil {
			invalid = append(invalid, model.MetadataRejection{Metadata: i, Err: err})
			return err
		}

		growth := MetadataBytes(*md) - MetadataBytes(m.mu.metadata[md.Metric])
		if growth <= 0 || *md == Tombstone(md.Metric) {
			return nil
		}

		_, owner, _ := temporality.Split(md.Metric)
		if m.mu.fits(owner, m.Reserved.Add(growth)) {
			reserved += growth
			return nil
		}
		m.Reserved.Add(-growth)

		if n := m.Dropped.Add(1); n&(n-1) == 0 { // each time the count doubles
			logger.Warn("metric metadata limit reached; new metadata is dropped, but samples are stored", "dropped", n, "team", owner.Team, "tenant", owner.Tenant)
		}
		return model.ErrBadMetadata
	})
	return changed, invalid, reserved
}

// Release ends a reservation.
func (m *Store) Release(reserved int64) { m.Reserved.Add(-reserved) }

// Trimmed reports whether Open has discarded metadata above the limit, and returns the number of entries.
func (m *Store) Trimmed() (entries int, trimmed bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.mu.metadata), m.mu.trimmed
}

// Expired returns tombstones for the candidates whose metric family has no series. names are the sorted
// names of all stored metrics.
func Expired(candidates []model.Metadata, names []string) (expired []model.Metadata) {
	for _, md := range candidates {
		family := temporality.Metric(md.Metric)
		stored := func(suffix string) bool {
			_, ok := slices.BinarySearch(names, family+suffix)
			return ok
		}
		if !slices.ContainsFunc([]string{"", "_total", "_bucket", "_count", "_sum", "_gcount", "_gsum", "_info"}, stored) {
			expired = append(expired, Tombstone(md.Metric))
		}
	}
	return expired
}
