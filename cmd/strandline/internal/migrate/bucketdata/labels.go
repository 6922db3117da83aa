package bucketdata

import (
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Labels with which Mimir and Cortex describe a block.
const (
	tenantIDLabel = "__org_id__"
	shardLabel    = "__compactor_shard_id__" // such as 2_of_4
)

func isInternalLabel(name string) bool {
	switch name {
	case tenantIDLabel, shardLabel, "__ingester_id__", "__shard_id__", "__out_of_order__":
		return true
	}
	return false
}

func (o *Options) isReplicaLabel(name string) bool {
	if o.ReplicaLabels != nil {
		return slices.Contains(o.ReplicaLabels, name)
	}
	switch name {
	case model.OperatorReplicaLabel, "replica", "__replica__", "receive_replica", "rule_replica", "ruler_replica", "thanos_ruler_replica":
		return true
	}
	return false
}

// blockLabels are the labels of meta.json, classified by their purpose.
type blockLabels struct {
	external  labels.Labels // they identify the source of the series, and exclude replica and internal labels
	replica   labels.Labels
	overrides labels.Labels // they replace the series' own labels before matchers are applied
	shard     string        // empty if the block is not split
	// seriesReplicaLabels are the names of the replica labels that the series themselves can have.
	seriesReplicaLabels []string
}

func classifyLabels(all map[string]string, o *Options) blockLabels {
	external, replica, overrides := map[string]string{}, map[string]string{}, map[string]string{}
	for name, value := range all {
		if value == "" || isInternalLabel(name) {
			continue
		}
		if o.isReplicaLabel(name) {
			replica[name] = value
		} else {
			external[name] = value
		}
		if !o.OmitExternalLabels {
			overrides[name] = value
		}
	}
	l := blockLabels{
		external: labels.FromMap(external), replica: labels.FromMap(replica), overrides: labels.FromMap(overrides),
		shard: all[shardLabel], seriesReplicaLabels: o.ReplicaLabels,
	}
	// Thanos requires external labels. A block without any is from Mimir, whose queries do not deduplicate.
	if o.ReplicaLabels == nil && len(external)+len(replica) > 0 {
		// Thanos Receive stores this label in the series. There, a name such as "replica" can describe the monitored system.
		l.seriesReplicaLabels = []string{model.OperatorReplicaLabel}
	}
	return l
}

// identity describes which series an index entry belongs to.
type identity struct {
	key        []byte // the final labels
	replica    string // distinguishes the replicas of the series
	overridden string // the entry's own labels that external labels have replaced with another value
}

// identify returns the identity of a series of the block, and whether the options select it.
func (b *block) identify(own labels.Labels, o *Options) (id identity, selected bool, err error) {
	builder := labels.NewBuilder(own)
	b.overrides.Range(func(l labels.Label) {
		if value := own.Get(l.Name); value != "" && value != l.Value {
			id.overridden += fmt.Sprintf("%q=%q,", l.Name, value)
		}
		builder.Set(l.Name, l.Value)
	})
	if o.TenantLabel != "" {
		if value := builder.Get(o.TenantLabel); value != "" && value != b.tenant {
			return id, false, fmt.Errorf("the series %s of tenant %s already has the label %s=%q; specify another --tenant-label", own, b.tenant, o.TenantLabel, value)
		}
		builder.Set(o.TenantLabel, b.tenant)
	}
	o.Labels.Range(func(l labels.Label) {
		if builder.Get(l.Name) == "" {
			builder.Set(l.Name, l.Value)
		}
	})
	for _, m := range o.Match {
		if !m.Matches(builder.Get(m.Name)) {
			return id, false, nil
		}
	}
	b.replica.Range(func(l labels.Label) {
		id.replica += l.Name + "=" + l.Value + "\xff"
		if b.overrides.Has(l.Name) {
			builder.Del(l.Name)
		}
	})
	for _, name := range b.seriesReplicaLabels {
		id.replica += builder.Get(name) + "\xff"
		builder.Del(name)
	}
	id.replica += id.overridden
	id.key = model.AppendKey(nil, builder.Labels())
	return id, true, nil
}
