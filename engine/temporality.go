package engine

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// declareDeltas stores the result of undeclaredDeltas.
func (db *DB) declareDeltas(ctx context.Context, b *model.Batch) error {
	missing := db.undeclaredDeltas(b)
	if len(missing) == 0 {
		return nil
	}

	_, err := db.describe(ctx, missing)
	return err
}

// undeclaredDeltas returns the metadata that the metrics with deltas in a batch lack. Without it, a query could
// miss the deltas among chunks that it does not decode.
func (db *DB) undeclaredDeltas(b *model.Batch) (missing []model.Metadata) {
	if _, hasDeltas := temporality.Scan(b); !hasDeltas {
		return nil
	}

	var previous []byte
	checked := map[string]bool{}
	for i := range b.Series {
		name := model.KeyValue(b.Series[i].Key, "__name__")
		if string(name) == string(previous) || b.CheckSeries(i) != nil || !seriesHasDeltas(b, &b.Series[i]) {
			continue
		}
		previous = name
		if checked[string(name)] {
			continue
		}
		metric := string(name)
		checked[metric] = true
		family, found := temporality.HistogramFamily(metric)
		if !found || family == "" {
			family = metric
		}
		if !db.meta.DeclaresDeltas(metric) && !db.meta.DeclaresDeltas(family) {
			missing = append(missing, model.Metadata{Metric: family, Type: temporality.DeltaType})
		}
	}
	return missing
}

func seriesHasDeltas(b *model.Batch, s *model.BatchSeries) bool {
	isDelta := func(h model.HistogramSample) bool { return temporality.IsDelta(h.ST) }
	return len(b.ST) > 0 && slices.ContainsFunc(b.ST[s.From:s.To], temporality.IsDelta) || slices.ContainsFunc(b.Hist[s.HFrom:s.HTo], isDelta)
}
