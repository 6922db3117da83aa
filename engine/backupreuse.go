package engine

import (
	"path"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
)

// reverifyPeriod is how often a block that successive backups share is verified again, so that they
// do not inherit a corrupt copy forever. A daily backup reads less than 1% of the blocks on average.
const reverifyPeriod = 128 * 24 * time.Hour

// reverifyDue reports whether a block has become due since the previous backup. The hash spreads the
// blocks evenly over the period.
func reverifyDue(sha256 string, previous, now time.Time) bool {
	phase := time.Duration(xxhash.Sum64String(sha256) % uint64(reverifyPeriod))
	return !previous.Add(phase).Truncate(reverifyPeriod).Equal(now.Add(phase).Truncate(reverifyPeriod))
}

// loadPrevious finds the newest backup of this store and its blocks. After an error, fewer files are reused.
func (b *backup) loadPrevious() {
	fsys := b.db.opts.FS
	b.earlier = map[string]shard.CopiedFile{}
	names, err := fsys.List(b.o.Dir)
	if err != nil {
		return
	}
	var newest *Backup
	for _, name := range names {
		x, err := ReadBackup(fsys, path.Join(b.o.Dir, name))
		if err == nil && (x.Store == "" || b.db.OwnsBackup(x, b.o)) && (newest == nil || x.Made.After(newest.Made)) {
			newest = x
			b.previous = path.Join(b.o.Dir, name)
		}
	}
	if newest == nil {
		return
	}
	finished, err := fsys.Stat(path.Join(b.previous, datadir.BackupName))
	if err != nil {
		return
	}
	for _, f := range newest.Files {
		f.Path = path.Join(b.previous, f.Path)
		if info, err := fsys.Stat(f.Path); err == nil && f.SHA256 != "" {
			modified := info.ModTime().After(finished.ModTime())
			f.Trusted = f.Verified && !modified && !reverifyDue(f.SHA256, newest.Made, b.info.Made)
			b.earlier[f.SHA256] = f
		}
	}
}

// remember lets later shards reuse the blocks of a copied shard, which they share after a split. These
// files are not trusted, because the shard may be copied again from another replica.
func (b *backup) remember(files []shard.CopiedFile) {
	for _, f := range files {
		if f.SHA256 != "" && !f.Trusted {
			b.earlier[f.SHA256] = f
		}
	}
}

// findEarlier implements shard.Copier.Earlier for shard i.
func (b *backup) findEarlier(i int, name, sha256 string) shard.CopiedFile {
	if f, ok := b.earlier[sha256]; ok || b.previous == "" {
		return f
	}
	// Backups of earlier versions have no hashes. Try the same name in the shard and in its ancestors.
	relative := strings.TrimPrefix(name, path.Join(b.dir, datadir.ShardPath(i)))
	for layout := b.db.set.Layout(); ; i = layout.Parent(i) {
		if file := path.Join(b.previous, datadir.ShardPath(i), relative); datadir.Exists(b.db.opts.FS, file) {
			return shard.CopiedFile{Path: file}
		}
		if i < layout.Base {
			return shard.CopiedFile{}
		}
	}
}
