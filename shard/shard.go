package shard

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
)

// Shard is one hash partition of the series.
type Shard struct {
	opts      *Options
	head      *head
	blocks    *blockSet
	querier   *querier
	writer    *blockWriter
	flusher   *flusher
	compactor *compactor
	fetcher   *fetcher
	tierer    *tierer
	offers    offers
}

// newShard connects the components of a shard. None of them refers back to the Shard.
func newShard(o Options) *Shard {
	h := newHead(o.Symbols)
	blocks := newBlockSet(&o, h)
	writer := &blockWriter{opts: &o, blocks: blocks}
	return &Shard{
		opts: &o, head: h, blocks: blocks, writer: writer,
		querier:   &querier{opts: &o, head: h, blocks: blocks},
		flusher:   &flusher{opts: &o, head: h, blocks: blocks, writer: writer},
		compactor: &compactor{opts: &o, head: h, blocks: blocks, writer: &blockWriter{opts: &o, blocks: blocks}, running: newTurn()},
		fetcher:   &fetcher{opts: &o, blocks: blocks},
		tierer:    &tierer{opts: &o, head: h, blocks: blocks},
	}
}

// Open opens the shard in o.Dir, or makes an empty one there, and removes files
// that no manifest names. The head holds nothing yet but the series table: the
// caller replays the log above Applied.
func Open(o Options) (*Shard, error) {
	s, err := Prepare(o)
	if err == nil {
		err = s.Load()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Prepare is the first half of Open, which syncs files. Load must follow, or Close.
func Prepare(o Options) (_ *Shard, err error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := newShard(o)
	for _, dir := range []string{o.Dir, o.WarmDir, o.ColdDir} {
		if err := o.FS.MkdirAll(dir); err != nil {
			return nil, err
		}
		if err := o.FS.SyncDir(path.Dir(dir)); err != nil {
			return nil, err
		}
	}
	// The manifest that is seen must last before anything goes by it: what was killed between
	// its renaming and the sync of the folder has left that open.
	if err := o.FS.SyncDir(o.Dir); err != nil {
		return nil, err
	}
	s.blocks.manifest, err = ReadManifest(o.FS, o.Dir)
	if notExist(err) {
		s.blocks.manifest, err = s.blocks.begin()
	}
	if err != nil {
		return nil, err
	}
	s.blocks.publish()
	s.blocks.nextBlock.Store(s.blocks.manifest.NextBlock)
	if s.blocks.manifest.Shard != o.ID {
		return nil, fmt.Errorf("%w: %s belongs to shard %d, not %d", ErrManifest, o.Dir, s.blocks.manifest.Shard, o.ID)
	}
	return s, nil
}

// Load is the second half of Open, which reads: shards may do it at the same time.
func (s *Shard) Load() error {
	if err := s.blocks.loadHead(); err != nil {
		return err
	}
	blocks, err := s.blocks.openBlocks()
	if err != nil {
		return err
	}
	s.blocks.live.swap(blocks)
	if err := s.blocks.removeStrays(); err != nil {
		return errors.Join(err, s.Close())
	}
	return nil
}

// FlushedSeries returns how many series were active at the last flush. It needs no Load.
func (s *Shard) FlushedSeries() (int, error) {
	return tableLen(s.opts.FS, s.opts.Dir, s.Manifest().Table)
}

const blockSuffix = ".blk"

// ID returns the shard's number.
func (s *Shard) ID() int { return s.opts.ID }

// Apply applies one log entry. Entries come in order of index, each once. An entry for which IsSplit
// is true must be applied with Split instead.
func (s *Shard) Apply(index uint64, payload []byte) ([]Result, error) {
	results, err := s.head.apply(index, payload)
	if p := s.Partition(); p != nil {
		for i := range results {
			results[i].Shards = p.Shards
		}
	}
	return results, err
}

// Applied returns the index of the last applied entry.
func (s *Shard) Applied() uint64 {
	return s.head.shown.Load()
}

// Stats describe a shard at one moment.
type Stats struct {
	Counts
	Series      int   // active; see also Shard.History
	HeadSamples int64 // not yet flushed
	HeadBytes   int64 // taken by them, roughly
	HeadMinT    int64 // oldest of them, in milliseconds; math.MaxInt64 if there is none
	Cut         int64
	Deletes     int      // in force
	Blocks      [3]int   // by tier
	BlockBytes  [3]int64 // by tier
	Applied     uint64
	// Ended series are no longer known, and in memory until their samples are flushed.
	Ended  int
	Memory Memory
	// BlockSamples and IndexBytes, which are a part of BlockBytes, are by tier.
	BlockSamples, IndexBytes [3]int64
	TableBytes               int64    // of the series table and its spare
	RollupBytes              [3]int64 // by tier; part of BlockBytes and IndexBytes
	// Objects are not part of BlockBytes, except for their local indexes and rollups.
	Objects ObjectStats
}

// LocalBytes returns the size of the shard in memory and on the local disks.
func (s Stats) LocalBytes() int64 {
	n := s.HeadBytes
	for _, b := range s.BlockBytes {
		n += b
	}
	return n
}

// Stats returns the shard's figures.
func (s *Shard) Stats() Stats {
	st := s.head.stats()
	st.Objects = s.blocks.durable.Load().objectStats()
	if t := s.blocks.durable.Load().Table; t != nil {
		if st.TableBytes = t.Size; t.hasSpare() {
			st.TableBytes *= 2
		}
	}
	s.eachBlock(func(b BlockRef, rollupBytes int64) {
		st.Blocks[b.Tier]++
		st.BlockBytes[b.Tier] += b.Bytes
		st.BlockSamples[b.Tier] += b.Samples
		st.IndexBytes[b.Tier] += b.IndexBytes
		st.RollupBytes[b.Tier] += rollupBytes
	})
	return st
}

// BlocksOnDisk is Blocks with the size of each block's rollups added to Bytes and IndexBytes.
func (s *Shard) BlocksOnDisk() (blocks []BlockRef) {
	s.eachBlock(func(b BlockRef, _ int64) { blocks = append(blocks, b) })
	return blocks
}

func (s *Shard) eachBlock(fn func(withRollups BlockRef, rollupBytes int64)) {
	v := s.blocks.live.acquire()
	for _, b := range v.blocks {
		ref, rollupBytes := b.ref, int64(0)
		if file := b.rollups.Load(); file != nil {
			rollupBytes = file.Bytes
		}
		ref.Bytes += rollupBytes
		ref.IndexBytes += rollupBytes
		fn(ref, rollupBytes)
	}
	if err := v.release(); err != nil {
		s.opts.Logger.Error("failed to close a block", "err", err)
	}
}

// Close closes the shard's files. Samples that were not flushed must be in the WAL. Afterwards, methods
// that would change files fail with model.ErrClosed.
func (s *Shard) Close() error {
	if err := s.compactor.running.take(context.Background()); err != nil {
		return err
	}
	defer s.compactor.running.give()
	if err := s.blocks.maintain.take(context.Background()); err != nil {
		return err
	}
	defer s.blocks.maintain.give()
	s.blocks.stopDownload()
	s.blocks.closed = true
	old := s.blocks.live.swap(newView(nil))
	if old == nil {
		return nil
	}
	return old.release()
}

// Blocks lists the live blocks.
func (s *Shard) Blocks() []BlockRef {
	return slices.Clone(s.blocks.durable.Load().Blocks)
}

// Manifest returns the shard's durable state; what it points to must not be changed.
func (s *Shard) Manifest() Manifest {
	return *s.blocks.durable.Load()
}
