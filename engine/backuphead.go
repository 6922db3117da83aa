package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// copyWithWAL backs up shard i up to the WAL index last without writing to the data disk. It copies
// the offer to a staging directory in the backup, and replays and flushes the WAL there.
func (b *backup) copyWithWAL(ctx context.Context, i int, offer *shard.Offer, last uint64) (_ []shard.CopiedFile, index uint64, err error) {
	db, dir := b.db, path.Join(b.dir, datadir.ShardPath(i))
	staging := dir + vfs.TempSuffix
	if err := shard.CheckSpace(db.opts.FS, b.dir, b.reserve()+db.shards()[i].FlushBytes()); err != nil {
		return nil, 0, fmt.Errorf("%w: %w", model.ErrReadOnly, err)
	}
	defer func() { err = errors.Join(err, vfs.RemoveAll(db.opts.FS, staging)) }()
	stager := shard.Copier{FS: b.throttled, Reserve: b.reserve(),
		Earlier: func(name, sha256 string) shard.CopiedFile { return b.findEarlier(i, dir+name[len(staging):], sha256) }}
	staged, err := stager.CopyLocal(ctx, offer, staging)
	if err != nil {
		return nil, 0, err
	}
	s, err := shard.Open(shard.Options{ID: i, Dir: staging, FS: db.opts.FS, IndexCache: db.indexCache, FlushFiles: db.opts.flushFiles(db.set.Stored)})
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := replayInto(ctx, db.log, s, last); err != nil {
		return nil, 0, err
	}
	if index, err = s.Flush(ctx); err != nil {
		return nil, 0, err
	}
	flushed, err := s.Offer(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, flushed.Release()) }()
	files, err := b.copier(i).CopyLocal(ctx, flushed, dir)
	shared := map[string]bool{} // with files outside the staging directory
	for _, f := range staged {
		shared[path.Base(f.Path)] = f.Linked
	}
	for k := range files {
		files[k].Linked = files[k].Linked && shared[path.Base(files[k].Path)]
	}
	return files, index, err
}

// replayInto applies WAL entries up to the index last to a copy of a shard. The live shard must have
// applied them, so an entry that is not a shard payload belongs to the Committer. A split flushes the shard,
// so a split entry after the manifest is a repetition without effect.
func replayInto(ctx context.Context, log *wal.Log, s *shard.Shard, last uint64) error {
	header := shard.PayloadHeader(nil)
	for index := s.Applied() + 1; index <= last; index++ {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		e, err := log.Get(wal.StreamID(s.ID()), index)
		if errors.Is(err, wal.ErrNotFound) {
			return fmt.Errorf("%w: the WAL changed during the backup; try again: %w", model.ErrUnavailable, err)
		}
		if err == nil && e.Type == 0 && bytes.HasPrefix(e.Data, header) && !shard.IsSplit(e.Data) {
			_, err = s.Apply(index, e.Data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
