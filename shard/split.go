package shard

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// Split applies the log entry of SplitPayload, in place of Apply. It flushes the head, gives the child
// hard links to all blocks, and restricts both shards to their series. SPLIT.md describes the steps.
//
// p is the shard's partition after the split, and at is the entry's position. child must be the open shard p.Child(),
// or nil if this node is not to have a replica of it. A child that already has data is left unchanged,
// and a split that has been applied before has no effect, so the entry can be replayed after a crash.
// forked reports whether the child was filled. Its log then continues after at.
//
// ctx limits only the wait for other changes of the blocks. Any other failure is final.
func (s *Shard) Split(ctx context.Context, p *Partition, at Mark, child *Shard) (forked bool, err error) {
	if p.Shard != s.ID() {
		return false, fmt.Errorf("%w: shard %d received the split of shard %d", ErrBadPayload, s.ID(), p.Shard)
	}
	if s.Partition().LastSplit() >= p.Shards {
		_, err := s.Apply(at.Applied, PayloadHeader(nil))
		return false, err
	}
	if err := s.blocks.lock(ctx); err != nil {
		return false, err
	}
	defer s.blocks.maintain.give()
	if child != nil {
		if err := child.blocks.lock(ctx); err != nil {
			return false, err
		}
		defer child.blocks.maintain.give()
		if child.blocks.manifest.Applied > 0 || child.Applied() > 0 {
			child = nil
		}
	}
	if s.blocks.failed == nil {
		err := s.opts.runJob(context.WithoutCancel(ctx), budget.JobSplit, func(ctx context.Context) error { return s.splitLocked(ctx, p, at, child) })
		if err != nil {
			s.blocks.failed = fmt.Errorf("shard %d: split failed: %w", s.ID(), err)
		}
	}
	return child != nil && s.blocks.failed == nil, s.blocks.failed
}

// splitLocked commits the child's manifest before the parent's, so that every series is in a manifest
// at all times.
func (s *Shard) splitLocked(ctx context.Context, p *Partition, at Mark, child *Shard) error {
	s.blocks.preemptLocked()
	frozen := s.head.freezeAll()
	frozen.sortByKey()
	s.opts.fail("split-start")
	added, err := s.flusher.writeFrozen(ctx, frozen)
	if err != nil {
		return err
	}
	flushed := *s.blocks.manifest
	flushed.NextBlock = s.blocks.nextBlock.Load()
	frozen.record(&flushed, &at)
	flushed.Active = nil // it counts the series of both halves

	var childTable *table
	if child != nil {
		all := flushed
		all.Blocks = slices.Concat(flushed.Blocks, added)
		if childTable, err = child.blocks.inherit(s.opts, all, frozen, p); err != nil {
			return err
		}
	}
	s.opts.fail("split-before-manifest")
	next, series, err := s.blocks.restrict(flushed, frozen, p)
	if err != nil {
		return err
	}
	var wake []Sink
	history := s.head.copyWriteHistory()
	if err := s.blocks.commit(next, added, nil, func() {
		wake = s.head.replaceLocked(next, series)
		s.head.mu.written = history
	}); err != nil {
		return err
	}
	s.opts.fail("split-after-manifest")
	if child != nil { // after the parent, so that a feed never counts a series twice
		more, err := child.blocks.showInherited(childTable)
		if err != nil {
			return err
		}
		child.head.setWriteHistory(s.head.copyWriteHistory())
		wake = append(wake, more...)
	}
	wakeAll(wake)
	return nil
}

// restrict returns a manifest and a series table with only the series of a partition, and writes the
// table.
func (bs *blockSet) restrict(m Manifest, frozen *FrozenHead, p *Partition) (_ *Manifest, _ *table, err error) {
	series := &table{keys: frozen.keys}
	var key []byte
	for _, e := range frozen.table {
		if key = frozen.keys.Append(key[:0], e.key); p.has(key) {
			series.entries = append(series.entries, e)
		}
	}
	m.restrict(p)
	m.Table, err = writeTable(bs.opts.FS, bs.opts.Dir, bs.tableName(m.Applied), series, bs.manifest.Table)
	return &m, series, err
}

// inherit durably makes an empty shard the child of a split. m is the parent's manifest, with its own
// list of all blocks. Readers see the result only after showInherited.
func (bs *blockSet) inherit(parent *Options, m Manifest, frozen *FrozenHead, split *Partition) (*table, error) {
	m.Seals = slices.Clone(m.Seals)
	for i, s := range m.Seals {
		if s.Block != nil {
			b := *s.Block
			b.Inherited, m.Seals[i].Block = true, &b
		}
	}
	for i := range m.Blocks {
		b := &m.Blocks[i]
		b.Inherited = true
		for _, name := range []string{b.Name, rollupName(b.Name)} {
			if err := bs.link(path.Join(parent.tierDir(b.Tier), name), path.Join(bs.opts.tierDir(b.Tier), name)); err != nil {
				return nil, err
			}
		}
	}
	for t := Hot; t <= Cold; t++ {
		if err := bs.opts.FS.SyncDir(bs.opts.tierDir(t)); err != nil {
			return nil, err
		}
	}
	bs.opts.fail("split-linked")
	p := *split
	p.Shard = p.Child()
	next, series, err := bs.restrict(m, frozen, &p)
	if err != nil {
		return nil, err
	}
	next.Installed = true
	next.tidy()
	if err := writeManifest(bs.opts.FS, bs.opts.Dir, next); err != nil {
		return nil, err
	}
	bs.manifest = next
	bs.nextBlock.Store(next.NextBlock)
	return series, nil
}

// link gives a block a second name, or copies it if the file system has no hard links. A missing file is
// skipped: it is a rollup file, or a block that both shards quarantine.
func (bs *blockSet) link(from, to string) error {
	if err := bs.opts.removeIfThere(to); err != nil {
		return err
	}
	err := bs.opts.FS.Link(from, to)
	if err != nil && !notExist(err) {
		_, err = CopyFile(context.Background(), bs.opts.FS, from, to)
	}
	if notExist(err) {
		return nil
	}
	return err
}

// showInherited opens the blocks of inherit, and returns the sinks to wake.
func (bs *blockSet) showInherited(series *table) ([]Sink, error) {
	blocks, err := bs.openBlocks()
	if err != nil {
		return nil, err
	}
	bs.publish()
	old, wake := bs.head.replace(&bs.live, blocks, bs.manifest, series)
	return wake, errors.Join(old.release(), bs.dropFetched())
}
