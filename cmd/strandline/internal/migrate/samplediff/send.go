package samplediff

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	concurrentBatches = 4
	batchSamples      = 20_000 // at which a batch ends after its current series
)

// Sender writes batches to the destination. Send is called concurrently, for different series.
type Sender interface {
	Send(ctx context.Context, b *model.Batch) (remotewrite.Result, error)
}

// send sends series, and adds the responses to result. batches supplies values of the type *model.Batch.
func send(ctx context.Context, sender Sender, batches *sync.Pool, list []unsent, result *remotewrite.Result) error {
	var mu sync.Mutex
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentBatches)
	for len(list) > 0 && groupCtx.Err() == nil {
		b := batches.Get().(*model.Batch)
		b.Reset()
		for len(list) > 0 && len(b.T)+len(b.Hist) < batchSamples {
			list[0].appendTo(b)
			list = list[1:]
		}
		g.Go(func() error {
			res, err := sender.Send(groupCtx, b)
			batches.Put(b)
			mu.Lock()
			defer mu.Unlock()
			result.Add(res)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// appendTo adds an entry for each run of floats or of histograms. That preserves their order, and VictoriaMetrics
// rejects a request in which one entry has both. The last entry has the exemplars. u must have samples.
func (u *unsent) appendTo(b *model.Batch) {
	for i, s := range u.samples {
		if i == 0 || (s.histogram == nil) != (u.samples[i-1].histogram == nil) {
			b.Series = append(b.Series, model.BatchSeries{Key: model.KeyBytes(u.key), From: len(b.T), HFrom: len(b.Hist)})
		}
		if s.histogram != nil {
			b.Hist = append(b.Hist, *s.histogram)
		} else {
			b.T = append(b.T, s.t)
			b.V = append(b.V, s.v)
			b.ST = append(b.ST, s.st)
		}
		entry := &b.Series[len(b.Series)-1]
		entry.To = len(b.T)
		entry.HTo = len(b.Hist)
	}
	entry := &b.Series[len(b.Series)-1]
	entry.EFrom = len(b.Exemplars)
	b.Exemplars = append(b.Exemplars, u.exemplars...)
	entry.ETo = len(b.Exemplars)
}
