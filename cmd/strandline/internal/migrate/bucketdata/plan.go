package bucketdata

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
)

// skipReason is why a block is not imported.
type skipReason int

const (
	markedForDeletion skipReason = iota
	partialUpload
	replacedByCompaction
	finerResolution
	otherTenant
	notSelected
	skipReasons // the number of reasons
)

// plan records what happens to each block.
type plan struct {
	blocks  []*block // to import
	skipped [skipReasons]int
	nested  []string // directories of blocks that are deeper than those of the bucket
	faults  []error  // of blocks that are required and cannot be read
}

// selectBlocks decides which of the blocks are imported. Their meta.json must have been read.
func (p *plan) selectBlocks(blocks []*block, o *Options) error {
	var valid []*block
	for _, b := range blocks {
		if b.metaErr != nil {
			p.addFault(b, b.metaErr)
			continue
		}
		b.blockLabels = classifyLabels(b.metaLabels, o)
		b.shard = cmp.Or(b.shard, b.partition)
		valid = append(valid, b)
	}
	valid, err := p.selectTenants(valid, o)
	if err != nil {
		return err
	}
	for _, family := range groupBy(valid, (*block).family) {
		for _, b := range family {
			switch {
			case b.maxT <= o.MinT || b.minT > o.MaxT || !b.canMatch(o.Match):
				p.skipped[notSelected]++
			case b.isReplaced(family):
				p.skipped[replacedByCompaction]++
			case b.hasFinerCopy(family):
				p.skipped[finerResolution]++
			case b.filesErr != nil:
				p.addFault(b, b.filesErr)
			default:
				p.blocks = append(p.blocks, b)
			}
		}
	}
	return p.checkMerges(o)
}

func (p *plan) addFault(b *block, err error) {
	p.faults = append(p.faults, fmt.Errorf("%w block %s: %w", transfer.ErrDamaged, b.dir, err))
}

// selectTenants returns the blocks of the selected tenants. A block outside a tenant's directory gets its
// tenant from meta.json. Only earlier releases of Mimir store it there, so a single value applies to all blocks.
func (p *plan) selectTenants(blocks []*block, o *Options) ([]*block, error) {
	ids := distinct(blocks, func(b *block) string { return b.metaLabels[tenantIDLabel] })
	var selected []*block
	for _, b := range blocks {
		if b.tenant == "" && len(ids) == 1 {
			b.tenant = ids[0]
		} else if b.tenant == "" {
			b.tenant = b.metaLabels[tenantIDLabel]
		}
		if b.tenant == "" && (o.TenantLabel != "" || len(o.Tenants) > 0 || len(ids) > 1) {
			return nil, fmt.Errorf("the tenant of block %s is unknown; specify the prefix that contains the directories of the tenants, "+
				"or add a label with --label instead of --tenant and --tenant-label", b.dir)
		}
		if len(o.Tenants) > 0 && !slices.Contains(o.Tenants, b.tenant) {
			p.skipped[otherTenant]++
			continue
		}
		selected = append(selected, b)
	}
	found := tenantsOf(selected)
	for _, tenant := range o.Tenants {
		if !slices.Contains(found, tenant) {
			err := fmt.Errorf("--tenant %s: the tenant has no valid blocks, or is marked for deletion", tenant)
			return nil, errors.Join(err, errors.Join(p.faults...))
		}
	}
	return selected, nil
}

// checkMerges returns an error if unrelated series would get the same labels.
func (p *plan) checkMerges(o *Options) error {
	if tenants := tenantsOf(p.blocks); len(tenants) > 1 && o.TenantLabel == "" {
		return fmt.Errorf("the series of several tenants would be merged (%s); "+
			"store the tenant in a label with --tenant-label NAME, or select one with --tenant", abbreviate(tenants))
	}
	if !o.OmitExternalLabels {
		return nil
	}
	for _, blocks := range groupBy(p.blocks, func(b *block) string { return b.tenant }) {
		if sets := distinct(blocks, func(b *block) string { return b.external.String() }); len(sets) > 1 {
			return fmt.Errorf("the series of several sets of external labels would be merged (%s); "+
				"remove --block-labels=false or --external-labels=drop, and drop individual labels with --relabel", abbreviate(sets))
		}
	}
	return nil
}

// family is equal for the blocks that have the same tenant and external labels, apart from replica labels.
func (b *block) family() string { return b.tenant + b.external.String() }

// isReplaced reports whether other blocks of the same resolution contain all data of b. A compactor uploads
// its result before it marks the inputs, so both can be present. Mimir's result can consist of several shards.
func (b *block) isReplaced(family []*block) bool {
	var shards []string
	for _, other := range family {
		if other == b || other.filesErr != nil || other.resolution != b.resolution ||
			other.minT > b.minT || other.maxT < b.maxT || !containsAll(other.sources, b.sources) {
			continue
		}
		sameSources := len(other.sources) == len(b.sources)
		switch {
		case sameSources && !labels.Equal(other.replica, b.replica):
		case other.shard == b.shard:
			// A repair keeps the sources. Its result is newer, and block IDs are in order of creation.
			if !sameSources || other.dir > b.dir || b.filesErr != nil {
				return true
			}
		case b.shard == "":
			shards = append(shards, other.shard)
		}
	}
	return hasAllShards(shards)
}

// hasAllShards reports whether a list of shard IDs includes every shard of one split.
func hasAllShards(ids []string) bool {
	slices.Sort(ids)
	found := map[int]int{} // by the number of shards
	for _, id := range slices.Compact(ids) {
		var index, count int
		if _, err := fmt.Sscanf(id, "%d_of_%d", &index, &count); err != nil || index < 1 || index > count {
			continue
		}
		found[count]++
		if found[count] == count {
			return true
		}
	}
	return false
}

// hasFinerCopy reports whether all data of b also exists at a finer resolution. Covering its time range is
// not enough, because a raw block can be a backfill of other series.
func (b *block) hasFinerCopy(family []*block) bool {
	if b.resolution == 0 {
		return false
	}
	var sources []uint64
	minT, maxT := int64(math.MaxInt64), int64(math.MinInt64)
	for _, other := range family {
		if other.resolution < b.resolution && other.minT < b.maxT && other.maxT > b.minT &&
			other.filesErr == nil && other.shard == b.shard && labels.Equal(other.replica, b.replica) {
			sources = append(sources, other.sources...)
			minT = min(minT, other.minT)
			maxT = max(maxT, other.maxT)
		}
	}
	slices.Sort(sources)
	return minT <= b.minT && maxT >= b.maxT && containsAll(sources, b.sources)
}

func containsAll(sorted, values []uint64) bool {
	for _, value := range values {
		if _, found := slices.BinarySearch(sorted, value); !found {
			return false
		}
	}
	return true
}

// groupBy partitions blocks by a key. The groups are sorted by key, and keep the order of their blocks.
func groupBy(blocks []*block, key func(*block) string) [][]*block {
	byKey := map[string][]*block{}
	for _, b := range blocks {
		k := key(b)
		byKey[k] = append(byKey[k], b)
	}
	var groups [][]*block
	for _, k := range slices.Sorted(maps.Keys(byKey)) {
		groups = append(groups, byKey[k])
	}
	return groups
}

// distinct returns the sorted values of a property of the blocks, except the empty one.
func distinct(blocks []*block, property func(*block) string) []string {
	var values []string
	for _, b := range blocks {
		if value := property(b); value != "" {
			values = append(values, value)
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func tenantsOf(blocks []*block) []string {
	return distinct(blocks, func(b *block) string { return b.tenant })
}

// maxListed is the maximum number of tenants or label sets in a message.
const maxListed = 20

func abbreviate(list []string) string {
	if len(list) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:maxListed], ", "), len(list)-maxListed)
	}
	return strings.Join(list, ", ")
}
