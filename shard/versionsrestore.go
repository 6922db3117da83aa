package shard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// RestoredWindow describes the samples that were recovered for one cold window.
type RestoredWindow struct {
	MinT, MaxT int64    // of the samples, in milliseconds, inclusive
	Objects    []string // the keys of the objects that the samples are from
	Series     int
	Samples    int64
	// UncertainSeries counts the Series that may have been deleted. They are from an object that an older
	// version of Strandline has replaced, but a split could also explain why the replacement lacks them.
	UncertainSeries int
}

// RestoreVersions fills empty, closed shards with the samples of tier objects, which must be ordered from
// newest to oldest. The shards need not correspond to those that wrote the objects: place returns the index
// of each series' shard. All shards must have the same Options.FS and Options.Bucket.
//
// If an object is unreadable (see IsUnreadable), or a window from the oldest to the newest has no object for
// some shard, RestoreVersions fails unless skip returns true. In the second case, the key is empty.
func RestoreVersions(ctx context.Context, shards []Options, place func(key []byte) int, versions []Version, skip func(key string, err error) bool) (report []RestoredWindow, err error) {
	shards = slices.Clone(shards)
	for i := range shards {
		o := &shards[i]
		o.EnsureDefaults()
		if err := o.FS.MkdirAll(o.ColdDir); err != nil {
			return nil, err
		}
	}
	t, windows := &tierer{opts: &shards[0]}, map[int64][]Version{}
	for _, v := range versions {
		start := t.opts.windowStart(v.Meta.MinT, t.opts.ColdWindow)
		windows[start] = append(windows[start], v)
	}
	starts, width := slices.Sorted(maps.Keys(windows)), t.opts.ColdWindow.Milliseconds()
	if err := checkConsecutive(starts, width, skip); err != nil {
		return nil, err
	}
	for n, start := range starts {
		w := RestoredWindow{MinT: math.MaxInt64, MaxT: math.MinInt64}
		vs, err := t.openVersions(ctx, windows[start], skip)
		if err == nil && len(vs.list) > 0 && !vs.spans(nil) {
			if missing := vs.lacksShards(start, start+width-1); !skip("", missing) {
				err = missing
			}
		}
		for i := 0; i < len(shards) && err == nil; i++ {
			file := path.Join(shards[i].ColdDir, fmt.Sprintf("%016x%s", n, blockSuffix))
			err = vs.write(ctx, shards[i].ID, file, func(key []byte) bool { return place(key) == i }, &w)
		}
		if err := errors.Join(err, vs.close()); err != nil {
			return nil, err
		}
		if slices.Sort(w.Objects); w.Series > 0 {
			report = append(report, w)
		}
		t.opts.fail("tier-restore-after-window")
	}
	for i := range shards {
		o := &shards[i]
		rb := rebuilder{opts: o, blocks: newBlockSet(o, nil)}
		lost, err := rb.manifestOf(0)
		if err := errors.Join(append(lost, err, o.FS.SyncDir(o.ColdDir))...); err != nil {
			return nil, err
		}
		rb.blocks.manifest.Installed = true
		if err := writeManifest(o.FS, o.Dir, rb.blocks.manifest); err != nil {
			return nil, err
		}
	}
	return report, nil
}

// checkConsecutive fails if there is a gap between windows, given their sorted starts, unless skip returns true.
func checkConsecutive(starts []int64, width int64, skip func(key string, err error) bool) error {
	for i := 1; i < len(starts); i++ {
		if from := starts[i-1] + width; from < starts[i] {
			err := fmt.Errorf("%w: the time between %s has no objects, although earlier and later windows do; they are lost, "+
				"were not uploaded yet or had no samples", objstore.ErrNotFound, model.Span(from, starts[i]-1))
			if !skip("", err) {
				return err
			}
		}
	}
	return nil
}

// lacksShards returns the error for a window whose versions do not span all series.
func (vs *versionSet) lacksShards(minT, maxT int64) error {
	var shards []int
	for _, v := range vs.list {
		shards = append(shards, v.Meta.Shard)
	}
	slices.Sort(shards)
	return fmt.Errorf("%w: the window between %s has objects only for the shards %v; those of the other shards are lost, "+
		"were not uploaded yet or had no samples", objstore.ErrNotFound, model.Span(minT, maxT), slices.Compact(shards))
}

// Substitute makes Upload and HashSeal read later versions of a window in place of its object with the key
// lost, until release is called. The versions must be ordered from newest to oldest, and be from this
// shard, its ancestors or its descendants. Substitute downloads them, and does not change the shard.
func (s *Shard) Substitute(ctx context.Context, lost string, versions []Version) (release func() error, err error) {
	t, report := s.tierer, &RestoredWindow{}
	b := &liveBlock{path: t.stage(), storage: s.opts.storage()}
	b.refs.Store(1)
	b.dead.Store(true) // so that the last reference removes the file
	vs, err := t.openVersions(ctx, versions, func(string, error) bool { return false })
	if err == nil {
		err = vs.write(ctx, s.ID(), b.path, s.Partition().has, report)
	}
	if err == nil {
		err = s.checkCovered(lost, vs)
	}
	if err = errors.Join(err, vs.close()); err == nil && report.Series == 0 {
		err = fmt.Errorf("%s: %w, and no later version of its window has series of shard %d", lost, objstore.ErrNotFound, s.ID())
	}
	if err == nil {
		b.r, err = block.Open(s.opts.FS, b.path)
	}
	blocks := s.Blocks()
	i := slices.IndexFunc(blocks, func(ref BlockRef) bool { return ref.Object != nil && ref.Object.Key == lost })
	if err != nil || i < 0 {
		return func() error { return nil }, errors.Join(err, b.release())
	}
	meta := b.r.Meta()
	b.ref = blocks[i].Local() // it keeps the place in the log, so that later deletes and samples apply to it
	b.ref.MinT, b.ref.MaxT, b.ref.Samples, b.ref.Bytes = meta.MinT, meta.MaxT, meta.Samples, meta.Bytes
	t.substitutes.Store(lost, b)
	return func() error {
		_ = t.blocks.maintain.take(context.Background()) // window takes its reference while it holds this
		t.substitutes.CompareAndDelete(lost, b)
		t.blocks.maintain.give()
		return b.release()
	}, nil
}

// checkCovered fails if the later versions of a lost object have no information about some of its series, as
// when the objects of one half of a split are lost too. Without a readable local index, they must span the shard.
func (s *Shard) checkCovered(lost string, vs *versionSet) (err error) {
	view, uncovered, unread := s.blocks.live.acquire(), 0, true
	for _, b := range view.blocks {
		if b.ref.Object == nil || b.ref.Object.Key != lost || b.r == nil || b.r.Load() != nil {
			continue
		}
		scan, series, ord := b.r.Scan(), b.r.Meta().Series, 0
		for ; ord < series && scan.Seek(uint32(ord)) == nil; ord++ {
			if s.Partition().has(scan.Key) && !slices.ContainsFunc(vs.list, func(v *openVersion) bool { return v.covers(scan.Key) }) {
				uncovered++
			}
		}
		unread = ord < series
	}
	if uncovered > 0 {
		err = fmt.Errorf("%s: %w, and %d of its series have no later version", lost, objstore.ErrNotFound, uncovered)
	} else if unread && !vs.spans(s.assigned()) {
		err = fmt.Errorf("%s: %w, and probably some of its series have no later version", lost, objstore.ErrNotFound)
	}
	return errors.Join(err, view.release())
}

// substituteFor returns the block that a seal reads in place of b, which is usually b.
func (t *tierer) substituteFor(b *liveBlock) *liveBlock {
	if b.ref.Object != nil {
		if other, ok := t.substitutes.Load(b.ref.Object.Key); ok {
			return other.(*liveBlock)
		}
	}
	return b
}
