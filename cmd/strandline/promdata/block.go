package promdata

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/index"
	"github.com/prometheus/prometheus/tsdb/tombstones"

	"github.com/strandline-db/strandline/cmd/strandline/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// partSamples is about how many samples of a block are read as one part.
	partSamples = 20_000_000
	// partAlign is what parts of a block are a multiple of: the shortest block of a Prometheus.
	partAlign = int64(2 * time.Hour / time.Millisecond)
)

// block is one block of a folder.
type block struct {
	meta
	dir  string
	o    *Options
	size int64 // of its chunks, in bytes
}

// parts divides the block by time.
func (b *block) parts() []transfer.Part {
	minT, maxT := max(b.MinTime, b.o.MinT), min(b.MaxTime-1, b.o.MaxT)
	if minT > maxT {
		return nil
	}
	count := int64(b.Stats.NumSamples/partSamples) + 1
	width := max(partAlign, ((b.MaxTime-b.MinTime)/count+partAlign-1)/partAlign*partAlign)
	var parts []transfer.Part
	for begin := minT - (minT%width+width)%width; begin <= maxT; begin += width {
		from, to := max(begin, minT), min(begin+width-1, maxT)
		parts = append(parts, transfer.Part{
			Name: fmt.Sprintf("block %s %d-%d", b.ULID, from, to),
			Size: int64(float64(b.size) * float64(to-from+1) / float64(b.MaxTime-b.MinTime)),
			Read: func(ctx context.Context, emit func(*model.Batch) error, done func(int64)) error {
				return b.read(ctx, from, to, emit, done)
			},
			Period: func(context.Context) (int64, int64) { return from, to },
		})
	}
	return parts
}

// blockReader reads a part of a block.
type blockReader struct {
	*block
	minT, maxT int64
	index      *index.Reader
	chunks     *chunks.Reader
	deleted    tombstones.Reader
	more       labels.Labels
	builder    labels.ScratchBuilder
	metas      []chunks.Meta
	iterator   chunkenc.Iterator
	series     transfer.Series
	damage     damage
}

// damage counts what can't be read.
type damage struct {
	places int
	first  error
}

func (d *damage) add(err error) {
	if d.places++; d.first == nil {
		d.first = err
	}
}

// err returns an error if anything is damaged.
func (d *damage) err(what string) error {
	if d.places == 0 {
		return nil
	}
	return fmt.Errorf("%w all of %s (corrupt sections skipped: %d); first error: %w", transfer.ErrDamaged, what, d.places, d.first)
}

func (b *block) read(ctx context.Context, minT, maxT int64, emit func(*model.Batch) error, done func(int64)) (err error) {
	r := &blockReader{block: b, minT: minT, maxT: maxT, builder: labels.NewScratchBuilder(16)}
	// The files are mapped: where the disk can't be read, that is a fault of memory.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch fault := recover().(type) {
		case nil:
		case interface {
			error
			Addr() uintptr
		}:
			r.damage.add(fmt.Errorf("disk read error: %w", fault))
			err = r.damage.err("block " + b.dir)
		default:
			panic(fault)
		}
	}()
	if r.index, err = index.NewFileReader(filepath.Join(b.dir, "index"), index.DecodePostingsRaw); err != nil {
		return fmt.Errorf("%w block %s: %w", transfer.ErrDamaged, b.dir, err)
	}
	defer r.index.Close()
	if r.chunks, err = chunks.NewDirReader(filepath.Join(b.dir, "chunks"), nil); err != nil {
		return fmt.Errorf("%w block %s: %w", transfer.ErrDamaged, b.dir, err)
	}
	defer r.chunks.Close()
	if r.deleted, _, err = tombstones.ReadTombstones(b.dir); err != nil {
		return fmt.Errorf("%w block %s: invalid tombstones, so its deleted samples are unknown: %w", transfer.ErrDamaged, b.dir, err)
	}
	if b.o.BlockLabels {
		r.more = labels.FromMap(b.Thanos.Labels)
	}
	name, value := index.AllPostingsKey()
	all, err := r.index.Postings(ctx, name, value)
	if err != nil {
		return fmt.Errorf("%w block %s: %w", transfer.ErrDamaged, b.dir, err)
	}
	for all.Next() {
		if err := r.readSeries(all, emit, done); err != nil {
			return err
		}
	}
	if all.Err() != nil {
		r.damage.add(all.Err())
	}
	return r.damage.err("block " + b.dir)
}

// readSeries emits what one series has in the part.
func (r *blockReader) readSeries(at index.Postings, emit func(*model.Batch) error, done func(int64)) error {
	if err := r.index.Series(at.At(), &r.builder, &r.metas); err != nil {
		r.damage.add(err)
		return nil
	}
	var wanted bool
	if r.series.Key, wanted = r.o.key(r.series.Key[:0], r.builder.Labels(), r.more); !wanted {
		return nil
	}
	deleted, err := r.deleted.Get(at.At())
	if err != nil {
		return errors.Join(transfer.ErrDamaged, err)
	}
	size := 0
	for _, m := range r.metas {
		if m.MaxTime < r.minT || m.MinTime > r.maxT {
			continue
		}
		c, _, err := r.chunks.ChunkOrIterable(m)
		if err == nil {
			size += len(c.Bytes())
			r.iterator, err = r.series.AddChunk(c, r.iterator, r.minT, r.maxT, deleted)
		}
		if err != nil {
			r.damage.add(err)
		}
	}
	done(int64(size))
	return r.series.Emit(emit)
}
