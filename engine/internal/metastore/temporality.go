package metastore

import (
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// copiedType replaces the type unknown between Copied and toEntries. It is never stored.
const copiedType = "copied unknown"

// Copied returns the metadata to append so that the entries of another store are stored exactly. Otherwise, an entry
// from a release that did not record temporality would count as that of an untyped sender.
func Copied(entries []model.Metadata) []model.Metadata {
	mds := slices.Clone(entries)
	for i, md := range mds {
		if isUntyped(md) {
			mds[i].Type = copiedType
		}
	}
	return mds
}

// toEntries converts appended metadata to the entries that package temporality describes. Each element
// of mds keeps its index.
func toEntries(mds []model.Metadata) []model.Metadata {
	if !slices.ContainsFunc(mds, func(md model.Metadata) bool { return isDelta(md) || isUntyped(md) || md.Type == copiedType }) {
		return mds
	}
	entries := slices.Clone(mds)
	for i, md := range mds {
		switch {
		case md.Type == copiedType:
			entries[i].Type = temporality.UnknownType
		case isDelta(md):
			entries[i].Metric = temporality.DeltaKey(md.Metric)
			entries[i].Type = temporality.UnknownType
		case isUntyped(md) && md.Check() == nil:
			marker := model.Metadata{Metric: temporality.UntypedKey(md.Metric), Type: temporality.UnknownType}
			if marker.Check() == nil {
				entries = append(entries, marker)
			}
		}
	}
	return entries
}

// Has reports whether appending mds would change nothing.
func (m *Store) Has(mds []model.Metadata) bool {
	return len(m.Changed(toEntries(mds), func(int, *model.Metadata) error { return nil })) == 0
}

// DeclaresDeltas reports whether a metric has the shared entry that records deltas.
func (m *Store) DeclaresDeltas(metric string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()

	_, found := m.mu.metadata[temporality.DeltaKey(metric)]
	return found
}

func isDelta(md model.Metadata) bool { return md.Type == temporality.DeltaType && md.Metric != "" }

func isUntyped(md model.Metadata) bool {
	return md.Type == temporality.UnknownType && md.Metric != "" && !recordsTemporality(md) && md != Tombstone(md.Metric)
}

func recordsTemporality(md model.Metadata) bool {
	return temporality.IsDeltaKey(md.Metric) || temporality.IsUntypedKey(md.Metric)
}
