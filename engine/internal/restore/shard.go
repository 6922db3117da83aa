package restore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

// replayFlushBytes is the size of the payloads after which a restore flushes a shard, to limit its memory.
const replayFlushBytes = 256 << 20

// shardRestore builds one shard from the downloads of an attempt. If its plan starts with the state of
// an ancestor, it repeats each split, and continues with the half that contains the target's series.
type shardRestore struct {
	*attempt
	files  *downloader
	target int

	current   *shard.Shard // the target, or one of its ancestors
	unflushed int          // bytes of payloads
}

func (r *shardRestore) build(ctx context.Context) (err error) {
	st, files := r.states[r.target], map[string]string{}
	for name, f := range st.Files {
		files[name] = r.files.path(f.Key)
	}
	id := st.Manifest.Shard
	if err := shard.Assemble(ctx, r.opts.FS, id, r.dirOf(id), st.Manifest, files); err != nil {
		return err
	}
	if r.current, err = r.open(id); err != nil {
		return err
	}
	if err = r.replay(ctx); err == nil {
		err = r.completeSplits(ctx)
	}
	if err == nil {
		_, err = r.current.Flush(ctx)
	}
	if err := errors.Join(err, r.current.Close()); err != nil {
		return err
	}
	return shard.Detach(r.opts.FS, r.dirOf(r.target))
}

// dirOf returns the directory of the target, or a temporary one for an ancestor.
func (r *shardRestore) dirOf(id int) string {
	if id == r.target {
		return path.Join(r.dir, datadir.ShardPath(id))
	}
	return path.Join(r.dir, datadir.ShardPath(id)+vfs.TempSuffix)
}

func (r *shardRestore) open(id int) (*shard.Shard, error) {
	return shard.Open(shard.Options{ID: id, Dir: r.dirOf(id), FS: r.opts.FS, Failpoint: r.opts.Failpoint})
}

// errPointReached ends a replay.
var errPointReached = errors.New("the point in time is reached")

// replay applies the entries of the plan that the state lacks.
func (r *shardRestore) replay(ctx context.Context) error {
	p := &r.plan.Shards[r.target]
	apply := func(e bucket.Entry) error {
		switch {
		case e.Index <= r.current.Applied():
			return nil
		case !p.Includes(e):
			return errPointReached
		case p.HasWrongTime(e) && catalog.HasDelete(e.Data, math.MaxInt64):
			return fmt.Errorf("%w this time, because a delete near it was logged while the clock was ahead; select a time a few minutes earlier or later", ErrNotRecoverable)
		}
		if err := r.apply(ctx, e); err != nil {
			return fmt.Errorf("failed to apply log entry %d: %w", e.Index, err)
		}
		return context.Cause(ctx)
	}
	for _, section := range p.Sections {
		if err := readSection(r.opts.FS, r.files.path(section.Segment.Key), section.Segment.Header, *section.Section, apply); errors.Is(err, errPointReached) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (r *shardRestore) apply(ctx context.Context, e bucket.Entry) error {
	if shard.IsSplit(e.Data) {
		p, err := shard.ParseSplit(e.Data)
		if err != nil {
			return err
		}
		if p.Shards > r.plan.Layout.Shards {
			return errPointReached
		}
		return r.split(ctx, p.Shards, e.Index)
	}
	if _, err := r.current.Apply(e.Index, e.Data); err != nil {
		return err
	}
	if r.unflushed += len(e.Data); r.unflushed < replayFlushBytes {
		return nil
	}
	r.unflushed = 0
	_, err := r.current.Flush(ctx)
	return err
}

// completeSplits adds the splits of the restored layout that the replay has not reached. Other shards are
// further, because their logs were uploaded later or have other times.
func (r *shardRestore) completeSplits(ctx context.Context) error {
	l := r.plan.Layout
	for child := l.Base; child < l.Shards; child++ {
		if id := r.current.ID(); (id == child || id == l.Parent(child)) && r.current.Partition().LastSplit() <= child {
			if err := r.split(ctx, child+1, r.current.Applied()+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// split applies the split that results in count shards, as the log entry index.
func (r *shardRestore) split(ctx context.Context, count int, index uint64) error {
	parent, at := r.current, shard.Mark{Applied: index, Term: 1}
	p := &shard.Partition{Layout: r.plan.Layout, Shard: parent.ID(), PairLabel: r.format.PairLabel}
	if p.Shards = count; count <= p.Base || p.Shard != p.Child() && p.Shard != p.Parent(p.Child()) {
		return fmt.Errorf("%w: shard %d has no part in the split that results in %d shards", shard.ErrBadPayload, p.Shard, count)
	}
	if parent.Partition().LastSplit() >= count || p.Shard == p.Child() || !r.descendsFrom(p.Child()) {
		_, err := parent.Split(ctx, p, at, nil)
		return err
	}
	child, err := r.open(p.Child())
	if err != nil {
		return err
	}
	r.current = child
	_, err = parent.Split(ctx, p, at, child)
	return errors.Join(err, parent.Close(), vfs.RemoveAll(r.opts.FS, r.dirOf(parent.ID())))
}

// descendsFrom reports whether a shard that a split has created is the target or one of its ancestors.
func (r *shardRestore) descendsFrom(ancestor int) bool {
	id := r.target
	for id > ancestor {
		id = r.plan.Layout.Parent(id)
	}
	return id == ancestor
}
