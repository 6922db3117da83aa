package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/shardset"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

var (
	// ErrNoTier means that an object store has no objects of the object-store tier, or none with the requested store ID.
	ErrNoTier = errors.New("no tier objects found")
	// ErrUnreadableObject means that RestoreTier has found that an object is missing, corrupt or archived.
	ErrUnreadableObject = errors.New("a tier object is unreadable")
)

// TierRestoreOptions configure RestoreTier. A nil pointer or a zero field selects the default.
type TierRestoreOptions struct {
	FS vfs.FS // default: the operating system's file system
	// StoreIDs select the objects, and are required if the object store has tier objects of several stores.
	// More than one is for a server that was lost while it copied its objects to a new store ID: the newest
	// ID must come first.
	StoreIDs []string
	// Shards and PairLabel are as in Options, for the new data directory. They need not match the original.
	Shards    int
	PairLabel string
	// SkipUnreadable omits missing, corrupt and archived objects instead of failing with ErrUnreadableObject. An
	// earlier version of the window is used if there is one.
	SkipUnreadable bool
	// Failpoint is called with the name of each step at which tests can inject a crash.
	Failpoint func(name string)
}

// RestoredWindow describes the samples that RestoreTier has recovered for one window.
type RestoredWindow = shard.RestoredWindow

// RestoredTier describes the result of RestoreTier.
type RestoredTier struct {
	Windows []RestoredWindow // oldest first
	Skipped []error          // one for each unreadable object
}

// RestoreTier creates a standalone data directory in dir from the objects of the object-store tier, for when
// all disks are lost and there is no backup. dir must be empty or not exist. Every object is verified, and the
// object store is only read. After an error or a crash, dir cannot be opened until the function is called again.
//
// The result has each window as of its last upload. The objects do not record later writes and deletes, or the
// expiry of a window. They contain no metadata, and no records other than CreationLevel and CreationDefaults.
// A shard without an object in a window counts as
// missing, and so does a gap between windows. The loss of the oldest or newest windows, or of the newest version
// of an object, cannot be detected.
func RestoreTier(ctx context.Context, store objstore.Store, dir string, opts *TierRestoreOptions) (_ *RestoredTier, err error) {
	opts = cmp.Or(opts, &TierRestoreOptions{})
	o := &Options{FS: opts.FS, Shards: opts.Shards, PairLabel: opts.PairLabel}
	o.EnsureDefaults()
	if err := errors.Join(o.Validate(), datadir.CheckVacant(o.FS, dir)); err != nil {
		return nil, err
	}
	b := block.NewBucket(block.BucketOptions{Store: store})
	result := &RestoredTier{}
	defer b.Close()
	skip := func(key string, err error) bool {
		if key != "" {
			err = fmt.Errorf("%s: %w", key, err)
		}
		result.Skipped = append(result.Skipped, err)
		return opts.SkipUnreadable
	}
	defer func() {
		if err != nil && !opts.SkipUnreadable && len(result.Skipped) > 0 {
			err = fmt.Errorf("%w: %w", ErrUnreadableObject, err)
		}
	}()
	versions, err := listVersions(ctx, b, opts.StoreIDs, skip)
	if err != nil {
		return nil, err
	}
	level, image := describeStore(versions)
	if level > LevelNewest {
		return nil, fmt.Errorf("%w: the tier objects have feature level %d", model.ErrVersion, level)
	}
	lock, err := datadir.LockVacant(o.FS, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := errors.Join(datadir.BeginRestore(o.FS, dir), vfs.RemoveAll(o.FS, path.Join(dir, datadir.DownloadsName))); err != nil {
		return nil, err
	}
	set := shardset.New(shardset.Options{FS: o.FS, Dir: dir, Shards: o.Shards})
	set.SetBase(o.Shards)
	set.PairLabel = o.PairLabel
	shards := make([]shard.Options, o.Shards)
	for i := range shards {
		shards[i] = o.dirs().ShardDirs(dir, i)
		shards[i].Bucket = b
		shards[i].Failpoint = opts.Failpoint
	}
	place := func(key []byte) int { return set.Place(set.Layout(), key, model.HashKey(key)) }
	if result.Windows, err = shard.RestoreVersions(ctx, shards, place, versions, skip); err != nil {
		return nil, err
	}
	if len(result.Windows) == 0 {
		return nil, errors.Join(append([]error{fmt.Errorf("%w that can be read", ErrNoTier)}, result.Skipped...)...)
	}
	if err := errors.Join(o.FS.SyncDir(path.Join(dir, "shards")), restoreMeta(o.FS, dir, prepareImage(image), 0), set.WriteFormat(set.Layout(), level)); err != nil {
		return nil, err
	}
	return result, datadir.EndRestore(o.FS, dir)
}

// describeStore returns the feature level of a store that is restored from tier objects, and the records that they preserve.
func describeStore(versions []shard.Version) (level int, image *MetaImage) {
	level = LevelFloor
	creation := 0
	defaults := 0
	for _, v := range versions {
		level = max(level, v.Meta.Origin.Level)
		creation = max(creation, v.Meta.Origin.CreationLevel)
		defaults = max(defaults, v.Meta.Origin.CreationDefaults)
	}
	if creation == 0 {
		return level, &MetaImage{}
	}

	image = &MetaImage{Rev: 1}
	for _, change := range CreationRecords(creation, defaults) {
		image.Records = append(image.Records, model.Record{Key: change.Key, Value: change.Value, Rev: image.Rev})
	}
	return level, image
}

// listVersions describes the tier objects of the stores, newest first.
func listVersions(ctx context.Context, b *block.Bucket, ids []string, skip func(key string, err error) bool) (versions []shard.Version, err error) {
	stores, err := catalog.List(ctx, b.Store(), "")
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(stores, func(_ string, l catalog.Listing) bool { return len(l.Of(bucket.KindTier)) == 0 })
	if len(ids) == 0 {
		if ids = slices.Sorted(maps.Keys(stores)); len(ids) == 0 {
			return nil, fmt.Errorf("%w; check the bucket and the prefix", ErrNoTier)
		} else if len(ids) > 1 {
			var choices strings.Builder
			for _, id := range ids {
				l := stores[id].Of(bucket.KindTier)
				fmt.Fprintf(&choices, "\n  %s: %d tier objects, %d bytes, last used at %s", id, len(l), l.Bytes(), utc(stores[id].Newest()).Format(time.RFC3339))
			}
			return nil, fmt.Errorf("%w:%s", ErrAmbiguousBackup, &choices)
		}
	}
	for _, id := range ids {
		if stores[id] == nil {
			return nil, fmt.Errorf("%w for the store ID %q", ErrNoTier, id)
		}
		previous := map[int]string{} // by shard, according to its newest object
		for _, o := range stores[id].NewestTierFirst() {
			key := o.Key.String()
			if meta, err := b.Meta(ctx, key, o.Size); err == nil {
				versions = append(versions, shard.Version{Key: key, Size: o.Size, Meta: meta})
				if _, ok := previous[o.Shard]; !ok {
					previous[o.Shard] = meta.Origin.Previous
				}
			} else if !shard.IsUnreadable(err) || !skip(key, err) {
				return nil, err
			}
		}
		for _, old := range slices.Compact(slices.Sorted(maps.Values(previous))) {
			err := fmt.Errorf("%w: store %s has not copied all windows from store %s; select both, as %[2]s,%[3]s", objstore.ErrNotFound, id, old)
			if old != "" && !slices.Contains(ids, old) && !skip("", err) {
				return nil, err
			}
		}
	}
	return versions, nil
}
