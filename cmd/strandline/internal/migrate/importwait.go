package migrate

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// maxLimitAge is the age of forward.ImportLimit.End from which an import fails instead of waiting.
const maxLimitAge = 3 * time.Minute

// awaitForwarding waits until samples up to maxT can be imported without being forwarded to another kind of system,
// which may be their source. If the destination has such a receiver, end is at most the time of the first call.
func (m *importer) awaitForwarding(ctx context.Context, maxT int64) (end int64, err error) {
	if m.DryRun {
		return maxT, nil
	}
	if m.limit == nil {
		m.limit = new(forward.ImportLimit)
		// Another database lacks the route, and the first write reports an unreachable server.
		if err := m.readLimit(ctx); client.StatusOf(err) != 0 && client.IsTemporary(err) {
			return 0, err
		}
		m.began = m.limit.Now
	}
	if !m.limit.Applies {
		return maxT, nil
	}
	end = min(maxT, m.began)
	for m.limit.Applies && m.limit.End < end {
		if m.limit.Now-m.limit.End > maxLimitAge.Milliseconds() {
			return 0, fmt.Errorf("a remote_write receiver of the server is behind, and would get the imported samples with its backlog; "+
				"retry when it has caught up, or import only the samples before %s", previewTime(m.limit.End-m.limit.End%1000))
		}
		m.waitNote.Do(func() {
			fmt.Fprintln(m.console.Err, "note: waiting about a minute, so that the server does not forward the newest imported samples with remote write")
		})
		if !clock.Sleep(ctx, clock.Real{}, time.Second) {
			return 0, context.Cause(ctx)
		}
		if err := m.readLimit(ctx); err != nil {
			return 0, err
		}
	}
	return end, nil
}

func (m *importer) readLimit(ctx context.Context) error {
	err := m.Destination.Policy().Run(ctx, func() error { return m.Destination.Get(ctx, forward.ImportLimitPath, nil, m.limit) })
	if err != nil {
		return fmt.Errorf("cannot check whether the server would forward the imported samples: %w", err)
	}
	return nil
}

// waitingFilter calls awaitForwarding for each batch of a file, whose period is not known in advance.
type waitingFilter struct {
	transfer.Filter
	await func(ctx context.Context, maxT int64) (int64, error)
	now   int64 // the timestamp of samples that have none in the file; they are not history
}

// Add implements transfer.Filter.
func (f waitingFilter) Add(ctx context.Context, b *model.Batch, emit func(*model.Batch) error) error {
	if newest := newestTime(b, f.now); newest != math.MinInt64 {
		if _, err := f.await(ctx, newest); err != nil {
			return err
		}
	}
	return f.Filter.Add(ctx, b, emit)
}

// newestTime returns the latest timestamp of a batch's floats and histograms other than except, or else math.MinInt64.
func newestTime(b *model.Batch, except int64) int64 {
	newest := int64(math.MinInt64)
	for _, t := range b.T {
		if t != except {
			newest = max(newest, t)
		}
	}
	for _, h := range b.Hist {
		if h.T != except {
			newest = max(newest, h.T)
		}
	}
	return newest
}
