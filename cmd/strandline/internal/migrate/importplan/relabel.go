package importplan

import (
	"fmt"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/shard/model"
)

// relabelKey applies rules to a canonical key. It returns nil if they drop the series.
func relabelKey(key []byte, rules []*relabel.Config) []byte {
	if len(rules) == 0 {
		return key
	}
	b := labels.NewBuilder(model.KeyLabels(key))
	if !relabel.ProcessBuilder(b, rules...) {
		return nil
	}
	return model.AppendKey(nil, b.Labels())
}

// mergeCheck detects that two source series get the same labels and have samples in the same period.
// Series that follow each other can be merged, which is the purpose of renaming.
type mergeCheck struct {
	origins overlap.SeriesCache[origin] // by the hash of the new key
}

// origin is the source series that was most recently stored under a key.
type origin struct {
	hash   uint64
	period span
}

// add records that the samples of a source series in a period get a key.
func (c *mergeCheck) add(source, key []byte, period span) error {
	if period.isEmpty() {
		return nil
	}
	hash := model.HashKey(key)
	next := origin{model.HashKey(source), period}
	switch last, known := c.origins.Get(hash); {
	case known && last.hash == next.hash:
		next.period = period.union(last.period)
	case known && last.period.overlaps(period):
		return fmt.Errorf("two series with samples in the same period would be merged into %.300s; one of them is %.300s; "+
			"keep a label that distinguishes them, drop one of them with --relabel, or allow the merge with --overlap=keep",
			model.KeyLabels(key).String(), model.KeyLabels(source).String())
	}
	c.origins.Put(hash, next)
	return nil
}
