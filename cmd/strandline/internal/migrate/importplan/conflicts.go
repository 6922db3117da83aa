package importplan

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// ComparedSeries is the number of series that are looked up in the destination to compare their labels.
	ComparedSeries = 20
	// maxConflicts is the number of different conflicts that are reported.
	maxConflicts = 3
)

// conflictCheck finds scrape targets that have more or fewer labels in the destination than in the import.
// It compares the metric up, because that has exactly one series per target.
type conflictCheck struct {
	destination *Destination
	imported    overlap.SeriesCache[struct{}] // all up series of the import
	newest      []target                      // the destination is most likely to have these
}

type target struct {
	hash   uint64
	labels labels.Labels
	newest int64
}

// add records a series of the import.
func (c *conflictCheck) add(b *model.Batch, x *model.BatchSeries) {
	if x.From == x.To || string(model.KeyValue(x.Key, metricName)) != "up" {
		return
	}
	key := c.destination.storedKey(x.Key)
	if !model.KeyHas(key, common.InstanceLabel) {
		return
	}
	t := target{model.HashKey(key), model.KeyLabels(key), b.T[x.To-1]}
	c.imported.Put(t.hash, struct{}{})
	c.newest = slices.DeleteFunc(c.newest, func(old target) bool { return old.hash == t.hash })
	c.newest = append(c.newest, t)
	slices.SortStableFunc(c.newest, func(a, b target) int { return cmp.Compare(b.newest, a.newest) })
	c.newest = c.newest[:min(len(c.newest), ComparedSeries)]
}

// find describes the conflicts and the flags that resolve them.
func (c *conflictCheck) find(ctx context.Context) (conflicts []string, err error) {
	for _, t := range c.newest {
		list, err := c.destination.series(ctx, selectorOf(t.labels.MatchLabels(true, metricName, common.JobLabel, common.InstanceLabel)))
		if err != nil {
			return nil, err
		}
		for _, stored := range list {
			if _, ours := c.imported.Get(model.HashKey(model.AppendKey(nil, stored))); ours {
				continue
			}
			if text := describeConflict(t.labels, stored); text != "" && !slices.Contains(conflicts, text) {
				conflicts = append(conflicts, text)
			}
		}
	}
	return conflicts[:min(len(conflicts), maxConflicts)], nil
}

// describeConflict returns "" unless one label set is a proper subset of the other.
func describeConflict(imported, stored labels.Labels) string {
	onlyImported, onlyStored := difference(imported, stored), difference(stored, imported)
	switch {
	case onlyImported.IsEmpty() && !onlyStored.IsEmpty():
		return fmt.Sprintf("the destination has the same targets with the additional labels %s, so their series are split; "+
			"add the labels with --label, --external-labels=keep or --relabel", onlyStored)
	case onlyStored.IsEmpty() && !onlyImported.IsEmpty():
		return fmt.Sprintf("the destination has the same targets without the labels %s, so their series are split; "+
			"remove the labels with --external-labels=drop or a labeldrop rule in --relabel", onlyImported)
	}
	return ""
}

// difference returns the labels of a that b does not have with the same value.
func difference(a, b labels.Labels) labels.Labels {
	rest := labels.NewBuilder(a)
	b.Range(func(l labels.Label) {
		if a.Get(l.Name) == l.Value {
			rest.Del(l.Name)
		}
	})
	return rest.Labels()
}
