package bucketdata

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/prometheus/model/labels"
)

// Describe calls add for each line of the plan.
func (b *Bucket) Describe(add func(name, value string)) {
	p := &b.plan
	add("Blocks", describeBlocks(p.blocks))
	if text := p.describeSkipped(); text != "" {
		add("Skipped blocks", text)
	}
	if len(p.nested) > 0 {
		add("Subdirectories", p.describeNested())
	}
	if tenants := tenantsOf(p.blocks); b.options.TenantLabel != "" {
		add("Tenants", fmt.Sprintf("%s, in the label %s", abbreviate(tenants), b.options.TenantLabel))
	} else if len(tenants) > 0 {
		add("Tenant", tenants[0]+", not stored in a label (--tenant-label)")
	}
	families := groupBy(p.blocks, (*block).family)
	for _, family := range families[:min(len(families), maxListed)] {
		add("Source", describeFamily(family))
	}
	if len(families) > maxListed {
		add("Source", fmt.Sprintf("%d more", len(families)-maxListed))
	}
	if b.options.OmitExternalLabels {
		add("Block labels", "not added")
	} else if i := slices.IndexFunc(p.blocks, (*block).hasIgnoredLabels); i >= 0 {
		add("Warning", fmt.Sprintf("block %s has the external labels %s, which the import adds, although Mimir's queries ignore them; "+
			"to omit them, set --block-labels=false or use --relabel", p.blocks[i].dir, p.blocks[i].external))
	}
	add("Replica labels", describeReplicaLabels(p.blocks)+" (--replica-label)")
	if b.cache.localDir == "" {
		var largest int64
		for _, s := range b.steps {
			largest = max(largest, totalSize(s.blocks))
		}
		add("Disk space", fmt.Sprintf("%s in %s (TMPDIR)", humanize.IBytes(uint64(largest)), os.TempDir()))
	}
}

// hasIgnoredLabels reports whether a block with external labels was copied into the bucket of Mimir.
func (b *block) hasIgnoredLabels() bool { return b.indexed && !b.external.IsEmpty() }

func (p *plan) describeNested() string {
	return fmt.Sprintf("%s not imported, such as %s; import each subdirectory separately",
		english.Plural(len(p.nested), "block is", "blocks are"), p.nested[0])
}

func (p *plan) describeSkipped() string {
	texts := [skipReasons]string{
		markedForDeletion:    "marked for deletion",
		partialUpload:        "without meta.json",
		replacedByCompaction: "replaced by a compaction",
		finerResolution:      "available at a finer resolution",
		otherTenant:          "of other tenants",
		notSelected:          "excluded by --start, --end or --match",
	}
	var list []string
	for reason, n := range p.skipped {
		if n > 0 {
			list = append(list, fmt.Sprintf("%d %s", n, texts[reason]))
		}
	}
	if len(p.faults) > 0 {
		list = append(list, fmt.Sprintf("%d unreadable", len(p.faults)))
	}
	return strings.Join(list, "; ")
}

func describeBlocks(blocks []*block) string {
	if len(blocks) == 0 {
		return "none"
	}
	counts := map[int64]int{}
	for _, b := range blocks {
		counts[b.resolution]++
	}
	return fmt.Sprintf("%d raw, %d at 5m, %d at 1h (%s)", counts[0], counts[fiveMinutes], counts[hour], humanize.IBytes(uint64(totalSize(blocks))))
}

func describeFamily(family []*block) string {
	minT, maxT := family[0].minT, family[0].maxT
	for _, b := range family {
		minT = min(minT, b.minT)
		maxT = max(maxT, b.maxT)
	}
	text := fmt.Sprintf("%s from %s to %s", family[0].sourceName(), formatTime(minT), formatTime(maxT))
	if end, ok := downsampledEnd(family); ok {
		text += ", downsampled before " + formatTime(end)
	}
	return text
}

func describeReplicaLabels(blocks []*block) string {
	var names []string
	for _, b := range blocks {
		b.replica.Range(func(l labels.Label) { names = append(names, l.Name) })
		names = append(names, b.seriesReplicaLabels...)
	}
	if len(names) == 0 {
		return "none"
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// sourceName returns the tenant and the external labels for a message.
func (b *block) sourceName() string {
	return strings.TrimSpace(b.tenant + " " + b.external.String())
}

func totalSize(blocks []*block) (size int64) {
	for _, b := range blocks {
		size += b.size()
	}
	return size
}

func formatTime(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339) }
