package shard

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The rollups of a block are an index in a file next to it. The file is not part of the manifest,
// backups or snapshots. It is rebuilt if it is missing, corrupt or outdated, and queries read the block meanwhile.
const (
	// rollupSuffix replaces blockSuffix. Versions without rollups remove unlisted *.tbl files.
	rollupSuffix = ".rollup.tbl"

	// A local block gets rollups if it covers this many buckets, and if its series have this readCost on
	// average. Smaller blocks are quick to read and are soon compacted.
	minRollupBuckets    = 6
	minRollupSeriesCost = 150

	// rollupSamplesPerRun is the number of samples after which one call of Maintain builds no more rollups,
	// so that a backlog does not delay the compactions of other shards.
	rollupSamplesPerRun = 250_000_000

	rollupBufferBytes = 256 << 10
)

// rollupGrid returns the grid of a tier in milliseconds. Older data is viewed at larger steps.
func rollupGrid(t Tier) int64 {
	if t == Cold {
		return time.Hour.Milliseconds()
	}
	return 30 * time.Minute.Milliseconds()
}

func rollupName(blockName string) string {
	return strings.TrimSuffix(blockName, blockSuffix) + rollupSuffix
}

// openRollups makes the block's rollup file available to queries, if it exists and is valid.
func (bs *blockSet) openRollups(b *liveBlock) error {
	if bs.opts.DisableRollups {
		return nil
	}
	file, err := b.r.OpenRollups(bs.opts.storage(), rollupName(b.path))
	switch {
	case err == nil:
		b.rollups.Store(file)
	case model.IsDamage(err) || errors.Is(err, model.ErrVersion):
		bs.logBadRollups(b, err)
	case !notExist(err):
		return err
	}
	return nil
}

// discardRollups stops using a file that cannot be read, unless the read was canceled. The next
// Maintain replaces the file.
func (bs *blockSet) discardRollups(ctx context.Context, b *liveBlock, file *block.Rollups, cause error) {
	if ctx.Err() == nil && b.rollups.CompareAndSwap(file, nil) {
		bs.logBadRollups(b, errors.Join(cause, file.Close()))
	}
}

func (bs *blockSet) logBadRollups(b *liveBlock, err error) {
	bs.opts.Logger.Warn("failed to read the rollups of a block; queries use raw samples until they are rebuilt",
		"shard", bs.opts.ID, "block", b.ref.Name, "err", err)
}

// scrubRollups verifies the checksums of a block's rollup file. It fails only if pace does.
func (bs *blockSet) scrubRollups(ctx context.Context, b *liveBlock, pace func(bytes int) error) (paceErr error) {
	file := b.rollups.Load()
	if file == nil {
		return nil
	}
	if err := file.Verify(ctx, func(n int) error { paceErr = pace(n); return paceErr }); err != nil && paceErr == nil {
		bs.discardRollups(ctx, b, file, err)
	}
	return paceErr
}

// isOutdated reports whether a rollup file has an earlier version than new files would.
func isOutdated(file *block.Rollups) bool { return file != nil && !file.CanShare() }

// buildRollups writes the missing rollup files of local blocks and then replaces the outdated ones, for the newest blocks first.
func (c *compactor) buildRollups(ctx context.Context) error {
	if c.opts.DisableRollups {
		return nil
	}

	var missing, outdated []*liveBlock
	newestFirst := func(a, b *liveBlock) int { return cmp.Compare(b.ref.MaxT, a.ref.MaxT) }
	for _, b := range slices.SortedFunc(slices.Values(c.view.blocks), newestFirst) {
		isShort := uint64(b.ref.MaxT-b.ref.MinT) < uint64(minRollupBuckets*rollupGrid(b.ref.Tier))
		switch file := b.rollups.Load(); {
		case b.ref.Object != nil || b.bad.Load() != nil || isShort:
		case file == nil:
			missing = append(missing, b)
		case isOutdated(file):
			outdated = append(outdated, b)
		}
	}

	samplesLeft := int64(rollupSamplesPerRun)
	for _, b := range slices.Concat(missing, outdated) {
		if samplesLeft <= 0 {
			break
		}
		err := b.r.Load()
		if err == nil && c.canBuildRollups(b) {
			samplesLeft -= b.ref.Samples
			err = skipPostponed(c.opts.runJob(ctx, budget.JobRollup, func(ctx context.Context) error { return c.writeRollups(ctx, b) }))
		}
		if err = c.blocks.suspect(b, err); err != nil && !model.IsDamage(err) && !outOfSpace(err) {
			return err
		}
	}
	return nil
}

// canBuildRollups reports whether the rollups of a loaded block are worth a job, and fit on the disk.
func (c *compactor) canBuildRollups(b *liveBlock) bool {
	cost := readCost(b.ref.Bytes-b.ref.IndexBytes, b.ref.Samples)
	return cost >= minRollupSeriesCost*int64(b.r.Meta().Series) &&
		CheckSpace(c.opts.FS, c.opts.tierDir(b.ref.Tier), b.ref.Bytes/2+c.opts.Reserve) == nil
}

// writeRollups writes the rollup file of a local block, and replaces its current one, if any.
func (c *compactor) writeRollups(ctx context.Context, b *liveBlock) error {
	f, err := c.opts.createRollupFile(ctx, b.r, rollupName(b.path), localRollupPolicy(b.ref.Tier, b.ref.Bytes))
	if err != nil {
		return err
	}

	// An open file must not be replaced, because it can be reopened by its name. Queries read the block meanwhile.
	if old := b.rollups.Swap(nil); old != nil {
		if err := old.Close(); err != nil {
			return errors.Join(err, f.Abort())
		}
	}
	if err := c.opts.finishRollupFile(f); err != nil {
		return err
	}
	return c.blocks.openRollups(b)
}

// writeTieredRollups writes the rollup file of a block that is tiered, or is about to be.
func (o *Options) writeTieredRollups(ctx context.Context, r *block.Reader, name string, objectBytes int64) error {
	if err := r.Load(); err != nil {
		return err
	}
	f, err := o.createRollupFile(block.Sequential(ctx), r, name, tieredRollupPolicy(objectBytes))
	if err != nil {
		return err
	}
	return o.finishRollupFile(f)
}

// createRollupFile returns an unfinished file with the rollups of a loaded block. The size of compressed records is known only
// once they are written, so it starts over with fewer rollups if they exceed the budget.
func (o *Options) createRollupFile(ctx context.Context, r *block.Reader, name string, policy rollupPolicy) (storage.Writable, error) {
	if err := o.beforeWrite(); err != nil {
		return nil, err
	}

	const encoderBytes = 2 << 20
	const offsetBytes = 12 // per series: the size of its record, and its entry in the table of offsets
	memory := rollupBufferBytes + encoderBytes + offsetBytes*int64(r.Meta().Series)
	if err := budget.Of(ctx).Reserve(memory); err != nil {
		return nil, err
	}
	defer budget.Of(ctx).Release(memory)

	rb := newRollupBuilder(policy, budget.Of(ctx))
	defer rb.times.release()
	r = r.WithContext(block.OnePass(ctx))
	for {
		f, err := o.storage().Create(ctx, name)
		if err != nil {
			return nil, err
		}
		size, err := encodeRollups(ctx, f, rb, r)
		if err != nil {
			return nil, errors.Join(err, f.Abort())
		}
		if rb.budget.accepts(size - rb.histogramBytes) {
			return f, nil
		}

		if err := f.Abort(); err != nil {
			return nil, err
		}
		rb.startOver(size)
	}
}

// encodeRollups writes the contents of a rollup file, and returns their size.
func encodeRollups(ctx context.Context, f io.Writer, rb *rollupBuilder, r *block.Reader) (size int64, err error) {
	counter := &countingWriter{w: f}
	buffered := bufio.NewWriterSize(counter, rollupBufferBytes)
	w, err := block.NewRollupWriter(buffered, r)
	if err != nil {
		return 0, err
	}

	if err := rb.write(w, r, budget.JobOf(ctx)); err != nil {
		return 0, err
	}
	err = buffered.Flush()
	return counter.bytes, err
}

func (o *Options) finishRollupFile(f storage.Writable) error {
	o.fail("rollups-before-finish")
	if err := f.Finish(); err != nil { // The name need not be durable.
		return errors.Join(err, f.Abort())
	}
	return nil
}

// countingWriter counts the bytes that are written to w.
type countingWriter struct {
	w     io.Writer
	bytes int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.bytes += int64(n)
	return n, err
}
