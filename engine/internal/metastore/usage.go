package metastore

import (
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// usage has the owners and the sizes of the metadata entries. It is derived from them, and is not stored.
type usage struct {
	bytes        int64                              // of all entries; see MetadataBytes
	ownedBytes   int64                              // of the entries that are not shared
	accountBytes map[metaowner.Owner]int64          // by accountOf
	owners       map[string]map[metaowner.Owner]int // the number of entries that are not shared, by metric and owner
}

// accountOf returns the owner whose share of the limit an owner uses. A team has one share, however many tenants it specifies.
func accountOf(o metaowner.Owner) metaowner.Owner {
	if o.Team != "" {
		return metaowner.Owner{Team: o.Team}
	}
	return o
}

// count adds an entry if sign is 1, and subtracts it if sign is -1.
func (u *usage) count(md model.Metadata, sign int) {
	bytes := int64(sign) * MetadataBytes(md)
	u.bytes += bytes

	metric, owner, _ := temporality.Split(md.Metric)
	if owner.IsShared() {
		return
	}

	u.ownedBytes += bytes
	u.accountBytes = addTo(u.accountBytes, accountOf(owner), bytes)

	if u.owners == nil {
		u.owners = map[string]map[metaowner.Owner]int{}
	}
	u.owners[metric] = addTo(u.owners[metric], owner, sign)
	if len(u.owners[metric]) == 0 {
		delete(u.owners, metric)
	}
}

// addTo adds n to the total of an owner, and deletes a total of 0. Like append, it accepts nil and returns the result.
func addTo[N int | int64](totals map[metaowner.Owner]N, o metaowner.Owner, n N) map[metaowner.Owner]N {
	if totals == nil {
		totals = map[metaowner.Owner]N{}
	}

	totals[o] += n
	if totals[o] == 0 {
		delete(totals, o)
	}
	return totals
}

// fits reports whether the entries of an owner can grow, if all growth that is not committed yet is reserved bytes.
func (u *usage) fits(o metaowner.Owner, reserved int64) bool {
	free := MaxMetadataBytes - u.bytes - reserved
	if o.IsShared() {
		return free >= 0
	}

	// A team or tenant must leave as much as it uses, so that it cannot crowd out the others.
	leavesShare := u.accountBytes[accountOf(o)]+reserved <= free
	return leavesShare && u.ownedBytes+reserved <= maxOwnedBytes
}

// Superseded returns tombstones for the shared entries that equal the first entry of any owner for their metric. A release
// without owners has probably stored such an entry for that owner. Otherwise, its source writes it again within minutes.
func (m *Store) Superseded(changed []model.Metadata) (tombstones []model.Metadata) {
	m.mu.RLock()
	defer m.mu.RUnlock()

	for _, md := range changed {
		metric, owner := metaowner.Cut(md.Metric)
		if owner.IsShared() || len(m.mu.owners[metric]) > 0 {
			continue
		}

		// Queries infer the temporality of old samples from entries of the type unknown.
		md.Metric = metric
		if m.mu.metadata[metric] == md && md.Type != temporality.UnknownType {
			tombstones = append(tombstones, Tombstone(metric))
		}
	}
	return tombstones
}
