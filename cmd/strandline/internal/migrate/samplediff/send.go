package samplediff

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

// Sender writes batches to the destination. Send is called concurrently, for different series.
type Sender interface {
	Send(ctx context.Context, b *model.Batch) (remotewrite.Result, error)
}

// send sends the samples that a plan has found missing, and waits for the responses.
func (c *copier) send(p *plan) error {
	for _, u := range p.unsent {
		c.result.Unsent += len(u.samples)
	}
	c.result.Interleaved += p.interleaved
	if c.Sender == nil || len(p.unsent) == 0 {
		return nil
	}
	var b model.Batch
	for _, u := range p.unsent {
		b.Reset()
		u.appendTo(&b)
		if c.lanes.Add(&b, b.Series...) != nil {
			break // Flush returns the same error.
		}
	}
	err := c.lanes.Flush()
	c.lastSend = time.Now()
	return err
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
