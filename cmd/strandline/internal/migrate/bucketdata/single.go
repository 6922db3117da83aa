package bucketdata

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// Block is a block on the local disk that is read individually, as those of a Prometheus data directory are. Nothing is
// deduplicated or skipped because of other blocks, and no label has a special meaning.
type Block struct {
	ULID       string
	MinT, MaxT int64 // milliseconds; MaxT is exclusive
	Samples    uint64
	ChunkBytes int64
	// Downsampled blocks cannot be read individually.
	Downsampled bool
	// Partial is set if the block does not have all samples of its time range, such as one of out-of-order samples.
	Partial bool

	dir      string
	external labels.Labels
}

// StatBlock describes the block in a directory. It keeps no files open.
func StatBlock(dir string) (*Block, error) {
	data, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return nil, err
	}
	m, err := decodeMeta(data)
	if err != nil {
		return nil, err
	}
	b := &Block{
		ULID: m.ULID, MinT: m.MinTime, MaxT: m.MaxTime, Samples: m.Stats.NumSamples,
		Downsampled: m.Thanos.Downsample.Resolution > 0, Partial: len(m.Compaction.Hints) > 0,
		dir: dir, external: labels.FromMap(m.Thanos.Labels),
	}
	if b.Downsampled {
		return b, nil
	}
	segments, err := os.ReadDir(filepath.Join(dir, chunksDir))
	if err != nil {
		return nil, err
	}
	for _, segment := range segments {
		if info, err := segment.Info(); err == nil { // Read reports the error.
			b.ChunkBytes += info.Size()
		}
	}
	return b, nil
}

// Read emits the series in index order, and reports the bytes of their chunks to done. It uses only the options Match,
// MinT, MaxT, Labels and OmitExternalLabels. If it has skipped corrupt data, the error wraps transfer.ErrDamaged.
func (b *Block) Read(ctx context.Context, o Options, emit func(*model.Batch) error, done func(int64)) error {
	name := "block " + b.dir
	return catchDiskErrors(name, func() error {
		opened := &openBlock{block: &block{dir: filepath.Base(b.dir)}}
		if !o.OmitExternalLabels {
			opened.overrides = b.external
		}
		defer func() { _ = opened.close() }() // Nothing was written.
		if err := opened.open(b.dir); err != nil {
			return fmt.Errorf("%w %s: %w", transfer.ErrDamaged, name, err)
		}
		r := seriesReader{step: &step{minT: o.MinT, maxT: o.MaxT + 1}, options: &o, emit: emit, done: done}
		err := opened.eachSeries(ctx, r.step, &o, &r.corruption, func(m member) error { return r.readSeries([]member{m}) })
		return cmp.Or(err, r.corruption.err(name))
	})
}
