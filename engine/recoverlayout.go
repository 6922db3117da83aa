package engine

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// movingSuffix ends the name of a shard's directory while a recovery moves it to its place.
const movingSuffix = ".moving"

// shardDirs returns the entries of shards/ that are named after a shard, and the number in each name.
func (r *recovery) shardDirs() (map[string]int, error) {
	root, dirs := path.Join(r.db.dir, "shards"), map[string]int{}
	names, err := datadir.ListDir(r.db.opts.FS, root)
	for _, name := range names {
		number := strings.TrimSuffix(name, movingSuffix)
		if i, err := strconv.Atoi(number); err == nil && i >= 0 && i < maxShards && datadir.ShardName(i) == number {
			dirs[path.Join(root, name)] = i
		}
	}
	return dirs, err
}

// home returns the directory in which shard i belongs.
func (r *recovery) home(i int) string { return path.Join(r.db.dir, datadir.ShardPath(i)) }

// shardOptions returns the options of shard i, wherever its directory is.
func (r *recovery) shardOptions(i int) shard.Options {
	o := r.db.shardOptions(i)
	if dir, ok := r.misplaced[i]; ok {
		o.Dir = dir
	}
	return o
}

// findMisplaced returns, by shard, the directories that contain another shard than their name specifies, and that
// can be moved to their place without replacing anything.
func (r *recovery) findMisplaced() (map[int]string, error) {
	dirs, err := r.shardDirs()
	if err != nil {
		return nil, err
	}
	misplaced := map[int]string{}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		if i, ok := shard.Identify(r.db.opts.FS, dir); ok && dir != r.home(i) {
			misplaced[i] = dir
		}
	}
	isBlocked := func(i int, _ string) bool {
		_, occupied := dirs[r.home(i)]
		return occupied && !slices.Contains(slices.Collect(maps.Values(misplaced)), r.home(i))
	}
	for count := -1; count != len(misplaced); { // a directory that stays can block another one
		count = len(misplaced)
		maps.DeleteFunc(misplaced, isBlocked)
	}
	return misplaced, nil
}

// placeShards moves misplaced shard directories to their place. An overlay cannot rename directories, so a dry run
// opens the shards where they are.
func (r *recovery) placeShards() error {
	fsys, root := r.db.opts.FS, path.Join(r.db.dir, "shards")
	misplaced, err := r.findMisplaced()
	if err != nil || len(misplaced) == 0 {
		return err
	}
	for _, i := range slices.Sorted(maps.Keys(misplaced)) {
		r.find(fmt.Errorf("%s contains shard %d, and must be moved to %s", misplaced[i], i, r.home(i)), "")
	}
	if _, dryRun := fsys.(*vfs.Overlay); dryRun {
		r.misplaced = maps.Clone(misplaced)
		dirs, err := r.shardDirs()
		for _, dir := range misplaced {
			if i := dirs[dir]; dir == r.home(i) && misplaced[i] == "" {
				r.misplaced[i] = dir + ".vacated" // it does not exist, like the shard's directory after the move
			}
		}
		return err
	}
	for i, dir := range misplaced {
		if moving := r.home(i) + movingSuffix; dir != moving {
			if err := errors.Join(fsys.Rename(dir, moving), fsys.SyncDir(root)); err != nil {
				return err
			}
		}
	}
	for i := range misplaced {
		if err := fsys.Rename(r.home(i)+movingSuffix, r.home(i)); err != nil {
			return err
		}
	}
	return fsys.SyncDir(root)
}

// loadFormat reads FORMAT. If that is corrupt, or the shards contradict it, it derives the layout from the shards.
func (r *recovery) loadFormat() error {
	set := r.db.set
	problem := set.Load()
	if errors.Is(problem, model.ErrVersion) {
		return problem
	}
	count, split, err := r.surveyShards()
	if err != nil {
		return errors.Join(problem, err)
	}
	if problem == nil {
		problem = r.contradiction(split)
	}
	if problem == nil {
		return r.db.raiseToFloor() // The recovery may write blocks.
	}
	if count == 0 {
		return fmt.Errorf("%w; the shard directories are also missing", problem)
	}
	set.AssumeNewestLevel() // FORMAT is replaced last, by replaceDamaged.
	set.Stored = count
	set.SetBase(count)
	if m := commonOrigin(split); m != nil {
		set.SetBase(m.Partition.Base)
		set.PairLabel = m.Partition.PairLabel
		for _, other := range split {
			if sameOrigin(m.Partition, other.Partition) {
				set.Stored = max(set.Stored, other.Partition.Shards)
			}
		}
	}
	r.format = true
	r.find(problem, "")
	return nil
}

// surveyShards returns the number of shards according to their directories, and the manifests of those that have
// taken part in a split.
func (r *recovery) surveyShards() (count int, split []*shard.Manifest, _ error) {
	dirs, err := r.shardDirs()
	if err != nil {
		return 0, nil, err
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		count = max(count, dirs[dir]+1)
		if m, err := shard.ReadManifest(r.db.opts.FS, dir); err == nil && m.Partition != nil {
			split = append(split, m)
		}
	}
	return count, split, nil
}

// contradiction returns why FORMAT cannot be correct, or nil. It is outdated if the shards have a later split, and
// of another store if most of them have another origin. Otherwise, the shards that disagree are wrong.
func (r *recovery) contradiction(split []*shard.Manifest) error {
	set := r.db.set
	origin := &shard.Partition{Layout: set.Layout(), PairLabel: set.PairLabel}
	var foreign []error
	for _, m := range split {
		switch err := checkPartition(m, set.Layout(), set.PairLabel); {
		case err == nil:
		case sameOrigin(m.Partition, origin):
			return err
		default:
			foreign = append(foreign, err)
		}
	}
	if 2*len(foreign) > len(split) {
		return foreign[0]
	}
	return checkShardCount(r.db.opts.FS, r.db.dir, set.Stored)
}

// sameOrigin reports whether two partitions can result from splits of one store.
func sameOrigin(a, b *shard.Partition) bool { return a.Base == b.Base && a.PairLabel == b.PairLabel }

// commonOrigin returns one of the manifests with the most frequent origin, or nil if there are none.
func commonOrigin(split []*shard.Manifest) (best *shard.Manifest) {
	most := 0
	for _, m := range split {
		count := 0
		for _, other := range split {
			if sameOrigin(m.Partition, other.Partition) {
				count++
			}
		}
		if count > most {
			best, most = m, count
		}
	}
	return best
}
