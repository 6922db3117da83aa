package engine

import (
	"path"

	"github.com/strandline-db/strandline/shard/block"
)

// objectCacheName is the directory, in the data directory, of the cache for reads of tiered blocks.
const objectCacheName = "object-cache"

// newBucket returns the reader of tiered blocks, or nil if there is no object store. Its cache leaves twice
// MinFreeBytes free, so that it does not cause read-only mode.
func (db *DB) newBucket() *block.Bucket {
	o := &db.opts
	if o.Objects.Store == nil {
		return nil
	}
	return block.NewBucket(block.BucketOptions{Store: o.Objects.Store, FS: o.FS, CacheDir: path.Join(db.dir, objectCacheName),
		CacheBytes: max(0, o.Objects.CacheBytes), MemoryBytes: max(0, o.Objects.MemoryBytes), Reserve: 2 * max(0, o.MinFreeBytes), Logger: o.Logger})
}
