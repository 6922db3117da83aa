package engine

import (
	"errors"
	"time"

	"github.com/strandline-db/strandline/shard/objstore"
)

// ObjectOptions configure continuous backup to an object store, and the object-store tier.
type ObjectOptions struct {
	// Store is the object store. BackupKeep and TierAfter require it.
	Store objstore.Store
	// Name identifies the store in errors and logs, such as "s3://bucket/prefix". It must not contain
	// credentials.
	Name string
	// BackupKeep is how far back a restore can go. 0 disables continuous backup. In a cluster, a shorter
	// value takes effect only when all nodes have it.
	BackupKeep time.Duration
	// TierAfter is the age at which blocks move to the store. If it is 0, all data is kept on the local
	// disk, and blocks that were moved earlier are downloaded again.
	TierAfter time.Duration
	// CacheBytes is the maximum size of the disk cache for reads from the store. Default: 1 GiB.
	// Negative: no cache.
	CacheBytes int64
	// MemoryBytes limits the buffers for reads from the store. Default: 192 MiB.
	MemoryBytes int64
	// BackupMemoryBytes is the memory for continuous backup: half for entries that the WAL no longer has,
	// and half for the segment that is being uploaded. Default: 128 MiB.
	BackupMemoryBytes int64
}

func (o *ObjectOptions) validate() error {
	switch {
	case o.BackupKeep < 0 || o.TierAfter < 0:
		return errors.New("Objects.BackupKeep and Objects.TierAfter must not be negative")
	case o.BackupMemoryBytes < 0:
		return errors.New("Objects.BackupMemoryBytes must not be negative")
	case o.Store == nil && (o.BackupKeep > 0 || o.TierAfter > 0):
		return errors.New("Objects.BackupKeep and Objects.TierAfter require Objects.Store")
	}
	return nil
}
