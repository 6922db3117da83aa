package metastore

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Reported returns the metadata that a client can read. It returns one entry per metric if metric is "", and otherwise each
// distinct description of the metric. For temporality.DeltaKey and metaowner.OwnedKey, it returns entries as they are stored.
func (m *Store) Reported(metric string, client metaowner.Client) []model.Metadata {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := view{&m.mu.state, client}

	switch {
	case metric == "":
		return v.onePerMetric()
	case metric == metaowner.OwnedKey:
		return v.stored(slices.Sorted(maps.Keys(v.owners))...)
	case metric == temporality.DeltaKey(""):
		return slices.DeleteFunc(v.stored(v.metrics()...), func(md model.Metadata) bool { return !temporality.IsDeltaKey(md.Metric) })
	case temporality.IsDeltaKey(metric):
		return v.stored(temporality.Metric(metric))
	}
	list, _ := v.descriptions(metric)
	return list
}

// view is the metadata that one client can read.
type view struct {
	*state
	client metaowner.Client
}

// metrics returns the sorted names of the metrics that have any entry.
func (v view) metrics() []string {
	names := make([]string, 0, len(v.metadata))
	for name := range v.metadata {
		names = append(names, temporality.Metric(name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// readableOwners returns the owners whose entries of a metric the client can read, the highest rank first.
func (v view) readableOwners(metric string) []metaowner.Owner {
	owners := []metaowner.Owner{{}}
	for o := range v.owners[metric] {
		if v.client.CanRead(o) {
			owners = append(owners, o)
		}
	}

	slices.SortFunc(owners, func(a, b metaowner.Owner) int {
		return cmp.Or(v.client.Rank(b)-v.client.Rank(a), strings.Compare(a.Team, b.Team), strings.Compare(a.Tenant, b.Tenant))
	})
	return owners
}

// stored returns all readable entries of some metrics.
func (v view) stored(metrics ...string) (list []model.Metadata) {
	for _, metric := range metrics {
		for _, o := range v.readableOwners(metric) {
			list = append(list, v.entriesOf(metric, o)...)
		}
	}
	return list
}

// entriesOf returns the entries that an owner has for a metric.
func (s *state) entriesOf(metric string, o metaowner.Owner) (list []model.Metadata) {
	name := metric + o.Suffix()

	// A client could otherwise request the entry of another owner, as the shared one of a metric with that name.
	if temporality.Metric(name) != metric {
		return nil
	}

	for _, key := range []string{name, temporality.DeltaKey(name), temporality.UntypedKey(name)} {
		if md, ok := s.metadata[key]; ok {
			list = append(list, md)
		}
	}
	return list
}

// descriptions returns the distinct entries of a metric that have the highest rank, under the name of the metric.
func (v view) descriptions(metric string) (list []model.Metadata, rank int) {
	for _, o := range v.readableOwners(metric) {
		if v.client.Rank(o) < rank {
			break
		}

		entries := slices.DeleteFunc(v.entriesOf(metric, o), func(md model.Metadata) bool { return temporality.IsUntypedKey(md.Metric) })
		if len(entries) == 0 {
			continue
		}

		// The engine writes this shared entry for the deltas of any sender, so it must not hide the sender's own.
		placeholder := model.Metadata{Metric: temporality.DeltaKey(metric), Type: temporality.UnknownType}
		if entries[0] == placeholder && v.hasReadableOwner(metric) {
			continue
		}

		rank = v.client.Rank(o)
		for _, md := range entries {
			md.Metric = metric
			if !slices.Contains(list, md) {
				list = append(list, md)
			}
		}
	}
	return list, rank
}

// hasReadableOwner reports whether the client can read an entry of a metric that is not shared.
func (v view) hasReadableOwner(metric string) bool { return len(v.readableOwners(metric)) > 1 }

// onePerMetric returns one description of each metric, sorted by name.
func (v view) onePerMetric() []model.Metadata {
	metrics := v.metrics()
	all := make([]model.Metadata, 0, len(metrics))
	for _, metric := range metrics {
		list, rank := v.descriptions(metric)
		if len(list) == 0 || v.hasReadableOwner(metric) && v.familyRank(metric) > rank {
			continue
		}

		// Otherwise, one team could choose the type that the operator sees for the metric of another.
		md := list[0]
		contradicts := func(other model.Metadata) bool { return other.Type != md.Type && other.Type != temporality.UnknownType }
		if slices.ContainsFunc(list, contradicts) {
			md.Type = temporality.UnknownType
		}
		all = append(all, md)
	}
	return all
}

// familyRank returns the rank of the family that a metric is a part of, or 0. Clients prefer an entry for x_total
// to that of the counter x, so such an entry must be omitted if its owner has a lower rank.
func (v view) familyRank(metric string) int {
	family, suffix, found := strings.CutLast(metric, "_")
	if !found {
		return 0
	}

	list, rank := v.descriptions(family)
	if len(list) == 0 || !slices.Contains(temporality.FamilySuffixes(list[0].Type), "_"+suffix) {
		return 0
	}
	return rank
}
