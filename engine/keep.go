package engine

import (
	"context"
	"errors"
	"path"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// KeepShard creates a standalone data directory in dir, which must not exist, that contains only
// the durable data of shard i. Blocks are hard-linked where possible, so they use no extra space
// until the replica deletes them. It fails with shard.ErrDamaged or a model.CorruptionError if a block is
// corrupt.
func (r *Replicas) KeepShard(ctx context.Context, i int, dir string) error {
	return r.keep(dir, func(dir string) (err error) {
		o, err := r.db.shards()[i].Offer(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, o.Release()) }()

		copier := shard.Copier{FS: r.db.opts.FS, Reserve: max(0, r.db.opts.MinFreeBytes)}
		_, err = copier.CopyLocal(ctx, o, path.Join(dir, datadir.ShardPath(i)))
		return err
	})
}

// KeepMeta is like KeepShard, for metric metadata and records.
func (r *Replicas) KeepMeta(dir string) error {
	return r.keep(dir, func(dir string) error {
		m, err := metastore.Open(r.db.opts.FS, dir)
		if err != nil {
			return err
		}
		image := r.db.meta.Image()
		image.Applied = 0 // of a log that is not here
		return errors.Join(m.Install(&image), m.Close())
	})
}

// keep makes a data folder, whole or not at all.
func (r *Replicas) keep(dir string, fill func(dir string) error) error {
	fsys, unfinished := r.db.opts.FS, dir+vfs.TempSuffix
	shards := path.Join(unfinished, "shards")
	if err := errors.Join(vfs.RemoveAll(fsys, unfinished), vfs.MakeDir(fsys, shards)); err != nil {
		return err
	}
	if err := fill(unfinished); err != nil {
		return errors.Join(err, vfs.RemoveAll(fsys, unfinished))
	}
	// The level is read after the shards are copied, so that it covers all they contain.
	if err := (datadir.Format{Layout: r.Layout(), PairLabel: r.PairLabel(), Level: r.Level()}).Write(fsys, unfinished); err != nil {
		return err
	}
	if err := fsys.SyncDir(shards); err != nil {
		return err
	}
	return errors.Join(fsys.Rename(unfinished, dir), fsys.SyncDir(path.Dir(dir)))
}
