package importplan

import (
	"bytes"
	"context"
	"math"
	"slices"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/shard/model"
)

// selfScrapeJob is the job of a server's own metrics, which can have the same labels on every server.
const selfScrapeJob = "strandline"

// findForeign returns an example of a Strandline source for which the destination has samples that the source lacks,
// or "". Dropping the external labels could then merge the series of two servers.
func findForeign(ctx context.Context, d *Destination, source *remotedata.Server, examples []exampleSeries) (string, error) {
	for _, x := range examples {
		exists := slices.ContainsFunc(x.counterparts, func(ls labels.Labels) bool { return labels.Equal(ls, x.stored) })
		if !exists || x.series.Get(common.JobLabel) == selfScrapeJob {
			continue
		}
		if foreign, err := hasForeignSamples(ctx, d, source, x.series, x.stored); err != nil || foreign {
			return x.series.String(), err
		}
	}
	return "", nil
}

// hasForeignSamples compares the floats of one series in the period in which the source has recent ones.
func hasForeignSamples(ctx context.Context, d *Destination, source *remotedata.Server, example, stored labels.Labels) (foreign bool, err error) {
	sent := withDefaults(example, labels.FromMap(source.ExternalLabels()))
	values := map[int64]uint64{}
	period := noTime()
	err = source.ReadRecent(ctx, example, func(b *model.Batch) error {
		eachFloat(b, sent, func(t int64, bits uint64) {
			values[t] = bits
			period = period.with(t)
		})
		return nil
	})
	if err != nil || period.isEmpty() {
		return false, err
	}
	err = d.export(ctx, []string{selectorOf(stored)}, period, func(b *model.Batch) {
		eachFloat(b, stored, func(t int64, bits uint64) {
			want, found := values[t]
			foreign = foreign || !found || bits != want
		})
	})
	return foreign, err
}

// eachFloat visits the raw floats of one series of a batch.
func eachFloat(b *model.Batch, series labels.Labels, visit func(t int64, bits uint64)) {
	key := model.AppendKey(nil, series)
	for _, x := range b.Series {
		if !bytes.Equal(x.Key, key) {
			continue
		}
		for k := x.From; k < x.To; k++ {
			visit(b.T[k], math.Float64bits(b.V[k]))
		}
	}
}
