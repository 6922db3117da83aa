package importplan

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model"
)

// MissingLabels returns the external labels that the destination's copies of example series lack, and one such copy.
// The examples include the external labels, and rules are applied to them. Both results are empty if the destination
// has more of the examples with all labels.
func (d *Destination) MissingLabels(ctx context.Context, examples []labels.Labels, external labels.Labels, rules []*relabel.Config) (missing, series labels.Labels, err error) {
	with, without := 0, 0
	for _, example := range examples {
		imported := model.KeyLabels(d.storedKey(relabelKey(model.AppendKey(nil, example), rules)))
		own := difference(imported, external)
		if !own.Has(metricName) || own.Len() == imported.Len() {
			continue
		}
		list, err := d.series(ctx, selectorOf(own))
		if err != nil {
			return labels.EmptyLabels(), labels.EmptyLabels(), err
		}
		if slices.ContainsFunc(list, func(ls labels.Labels) bool { return labels.Equal(ls, imported) }) {
			with++
		}
		isSubset := func(ls labels.Labels) bool { return ls.Len() < imported.Len() && difference(ls, imported).IsEmpty() }
		if i := slices.IndexFunc(list, isSubset); i >= 0 {
			without++
			series = list[i]
			missing = difference(imported, series)
		}
	}
	if with > without {
		return labels.EmptyLabels(), labels.EmptyLabels(), nil
	}
	return missing, series, nil
}
