package promdata

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// partSamples is about how many samples of a block are read as one part.
	partSamples = 20_000_000
	// partAlign is what parts of a block are a multiple of: the shortest block of a Prometheus.
	partAlign = int64(2 * time.Hour / time.Millisecond)
)

// blockParts divides a block by time.
func blockParts(b *bucketdata.Block, o *Options) []transfer.Part {
	minT, maxT := max(b.MinT, o.MinT), min(b.MaxT-1, o.MaxT)
	if minT > maxT {
		return nil
	}
	count := int64(b.Samples/partSamples) + 1
	width := max(partAlign, ((b.MaxT-b.MinT)/count+partAlign-1)/partAlign*partAlign)
	var parts []transfer.Part
	for begin := minT - (minT%width+width)%width; begin <= maxT; begin += width {
		from, to := max(begin, minT), min(begin+width-1, maxT)
		selection := bucketdata.Options{Match: o.Match, MinT: from, MaxT: to, Labels: o.Labels, OmitExternalLabels: !o.BlockLabels}
		parts = append(parts, transfer.Part{
			Name: fmt.Sprintf("block %s %d-%d", b.ULID, from, to),
			Size: int64(float64(b.ChunkBytes) * float64(to-from+1) / float64(b.MaxT-b.MinT)),
			Read: func(ctx context.Context, emit func(*model.Batch) error, done func(int64)) error {
				return b.Read(ctx, selection, emit, done)
			},
			Period: func(context.Context) (int64, int64) { return from, to },
		})
	}
	return parts
}
