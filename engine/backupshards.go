package engine

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/splitter"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// backupSplitWait limits how long a backup waits for one shard that may be in the middle of a split.
const backupSplitWait = time.Minute

// shardCopy is one shard in a backup.
type shardCopy struct {
	files     []shard.CopiedFile
	index     uint64
	lastSplit int // see model.Layout.LastSplit
}

// addShards copies all shards of one layout, without delaying splits. The layout includes the splits that
// any copy includes, and all earlier ones. A copy that lacks one of them is made again.
func (b *backup) addShards(ctx context.Context) error {
	l, copies := b.db.set.LayoutOf(b.db.set.Base()), map[int]*shardCopy{}
	for i := 0; i < l.Shards; i++ {
		if c := copies[i]; c != nil && c.lastSplit == l.LastSplit(i) {
			continue
		}
		c, err := b.copyShard(ctx, i, l.LastSplit(i))
		if err != nil {
			return fmt.Errorf("failed to back up shard %d: %w", i, err)
		}
		copies[i] = c
		if c.lastSplit > l.Shards {
			l.Shards = c.lastSplit
			i = -1
		}
		if err := b.db.set.Grow(l.Shards); err != nil { // another node's copy may be the first evidence of a split
			return err
		}
	}
	b.info.Shards = l.Shards
	if l.Shards > l.Base {
		b.info.BaseShards = l.Base
	}
	for i := range l.Shards {
		for _, f := range copies[i].files {
			f.Path = strings.TrimPrefix(f.Path, path.Clean(b.dir)+"/")
			if !f.Linked {
				b.copied += f.Size
			}
			b.info.Files = append(b.info.Files, f)
		}
		b.info.Indexes = append(b.info.Indexes, copies[i].index)
	}
	return nil
}

// copyShard copies a replica whose last split is at least minSplit, and replaces any earlier copy.
func (b *backup) copyShard(ctx context.Context, i, minSplit int) (c *shardCopy, err error) {
	var away *awayError
	err = b.retry(ctx, func() (err error) {
		if c, err = b.copyHere(ctx, i, minSplit); errors.As(err, &away) && b.o.Elsewhere != nil {
			c, err = b.copyElsewhere(ctx, i, minSplit)
		}
		return err
	})
	if err == nil {
		err = b.copier(i).Localize(ctx, b.db.bucket, path.Join(b.dir, datadir.ShardPath(i)), c.files)
	}
	if err != nil {
		return nil, err
	}
	b.remember(c.files)
	b.db.opts.Logger.Info("shard backup completed", "name", b.info.Name, "shard", i, "of", len(b.db.shards()),
		"index", c.index, "files", len(c.files), "elsewhere", away != nil)
	return c, nil
}

// retry calls fn again while a cluster with split shards is unavailable, because the replicas apply a split
// at different times, and the new shard has no leader at first.
func (b *backup) retry(ctx context.Context, fn func() error) error {
	for start := b.db.opts.Clock.Now(); ; {
		err := fn()
		if !errors.Is(err, model.ErrUnavailable) || b.o.Sync == nil || len(b.db.shards()) == b.db.set.Base() || timing.Elapsed(b.db.opts.Clock, start, backupSplitWait) {
			return err
		}
		b.synced = nil
		if !clock.Sleep(ctx, b.db.opts.Clock, splitter.Pause) {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// sync calls o.Sync, which covers only the replicas that exist before it.
func (b *backup) sync(ctx context.Context) error {
	if b.o.Sync == nil {
		return nil
	}
	b.synced = map[int]bool{}
	for i := range b.db.shards() {
		b.synced[i] = b.holds(i) == nil
	}
	return b.o.Sync(ctx)
}

// awayError wraps an error from BackupOptions.Holds.
type awayError struct{ error }

func (e *awayError) Unwrap() error { return e.error }

func (b *backup) holds(i int) error {
	if b.o.Holds == nil {
		return nil
	}
	if err := b.o.Holds(i); err != nil {
		return &awayError{err}
	}
	return nil
}

// prepareCopy checks the partition of a replica, and removes any earlier copy of its shard.
func (b *backup) prepareCopy(i int, p *shard.Partition, minSplit int) (*shardCopy, error) {
	if p.LastSplit() < minSplit {
		return nil, fmt.Errorf("%w: the replica has not applied the split to %d shards yet; retry later", model.ErrUnavailable, minSplit)
	}
	return &shardCopy{lastSplit: p.LastSplit()}, vfs.RemoveAll(b.db.opts.FS, path.Join(b.dir, datadir.ShardPath(i)))
}

// copyHere copies the local replica.
func (b *backup) copyHere(ctx context.Context, i, minSplit int) (_ *shardCopy, err error) {
	if err := b.holds(i); err != nil {
		return nil, err
	}
	if !b.synced[i] {
		if err := b.sync(ctx); err != nil {
			return nil, err
		}
	}
	s, least, noSpace := b.db.shards()[i], uint64(0), false
	if !b.o.SkipHead {
		least = s.Applied()
		err := ErrNoSpace
		if b.db.disk.CanFlush(s.FlushBytes()) {
			err = b.db.flushShard(ctx, i)
		}
		if noSpace = errors.Is(err, ErrNoSpace); err != nil && !noSpace {
			return nil, err
		}
	}
	offer, err := s.Offer(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, offer.Release()) }()
	if err := b.holds(i); err != nil { // the replica may have been removed meanwhile
		return nil, err
	}
	c, err := b.prepareCopy(i, offer.Manifest.Partition, minSplit)
	switch {
	case err != nil:
	case offer.Manifest.Applied >= least:
		c.index = offer.Manifest.Applied
		c.files, err = b.copier(i).CopyLocal(ctx, offer, path.Join(b.dir, datadir.ShardPath(i)))
	case noSpace:
		c.files, c.index, err = b.copyWithWAL(ctx, i, offer, least)
	default:
		err = fmt.Errorf("%w: entry %d is durable, but entry %d is required; retry later", model.ErrUnavailable, offer.Manifest.Applied, least)
	}
	return c, err
}

// copyElsewhere copies the replica of another node.
func (b *backup) copyElsewhere(ctx context.Context, i, minSplit int) (c *shardCopy, err error) {
	err = b.o.Elsewhere(ctx, i, func(data []byte, fetch shard.Fetch) error {
		p, err := shard.OfferedPartition(data)
		if err == nil {
			c, err = b.prepareCopy(i, p, minSplit)
		}
		if err == nil {
			c.files, c.index, err = b.copier(i).CopyRemote(ctx, i, path.Join(b.dir, datadir.ShardPath(i)), data, fetch)
		}
		return err
	})
	return c, err
}
