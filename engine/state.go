package engine

import (
	"context"
	"fmt"
	"iter"

	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// ChangeRecords changes records atomically and durably. If a guard fails, it changes nothing and
// returns model.ErrConflict. In a cluster, records are replicated to all nodes, and the change is
// visible on this node when the call returns. After a leader failover, a change can conflict with
// its own first attempt, so read the records before you retry. It is safe for concurrent use.
//
// Server only.
func (db *DB) ChangeRecords(ctx context.Context, c *model.RecordChange) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	if err := c.Validate(); err != nil {
		return err
	}
	if err := db.writable(); err != nil {
		return err
	}
	return db.committer.ChangeRecords(ctx, c)
}

// Records returns the records whose keys begin with prefix, sorted by key.
//
// Server only.
func (db *DB) Records(prefix string) []model.Record { return db.meta.Records(prefix) }

// AllRecords iterates over all records in no particular order, without copying them. The values must not be modified. Changes
// wait for the loop, which must not call the DB.
//
// Server only.
func (db *DB) AllRecords() iter.Seq[model.Record] { return db.meta.All }

// WatchRecords returns a channel that receives a value after records whose keys begin with prefix
// have changed. Notifications are coalesced. Call stop to cancel the watch.
//
// Server only.
func (db *DB) WatchRecords(prefix string) (changed <-chan struct{}, stop func()) {
	return db.meta.Watch(prefix)
}

// committedRecords is the model.RecordStore for a call that has already checked that the DB accepts its write.
type committedRecords struct{ db *DB }

func (s committedRecords) Records(prefix string) []model.Record { return s.db.Records(prefix) }

func (s committedRecords) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	return s.db.committer.ChangeRecords(ctx, c)
}

// conflict returns the error of a change of which guards failed.
func conflict(c *model.RecordChange, failed []int) error {
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %q", model.ErrConflict, c.Guards[failed[0]].Key)
}

// Conflict returns the error in a Result of Replicas.ChangeRecords, or nil if the change was
// applied.
//
// Cluster only.
func Conflict(c *model.RecordChange, r *shard.Result) error {
	if len(r.Refused) == 0 {
		return nil
	}
	return conflict(c, []int{r.Refused[0].Series})
}

// ChangeRecords implements Committer.
func (l *localLog) ChangeRecords(_ context.Context, c *model.RecordChange) error {
	failed, err := l.db.meta.ChangeRecords(0, []model.RecordChange{*c})
	if err == nil {
		err = l.db.log.CheckInPlace() // The change bypasses the WAL, and would also succeed in a removed data directory.
	}
	if err != nil {
		err = fmt.Errorf("%w: records: %w", model.ErrFailed, err)
		_ = l.db.fail(err)
		return err
	}
	return conflict(c, failed[0])
}

// ChangeRecords applies the changes in one entry of the metadata log. An entry that was applied
// before a restart is not applied again. It returns one result per change, which identifies each
// failed guard by its position; see Conflict.
func (r *Replicas) ChangeRecords(index uint64, changes []model.RecordChange) ([]shard.Result, error) {
	if r.db.disk.ReadOnly() {
		_ = r.db.claimSpace(0) // a committed entry must be applied in any case
	}
	failed, err := r.db.meta.ChangeRecords(index, changes)
	if err != nil {
		return nil, err
	}
	out := make([]shard.Result, len(changes))
	for i, guards := range failed {
		for _, g := range guards {
			out[i].Refused = append(out[i].Refused, shard.Refusal{Series: g})
		}
	}
	return out, nil
}

// Records returns the records whose keys begin with prefix, sorted by key.
func (r *Replicas) Records(prefix string) []model.Record { return r.db.meta.Records(prefix) }

// WatchRecords is like DB.WatchRecords.
func (r *Replicas) WatchRecords(prefix string) (<-chan struct{}, func()) {
	return r.db.meta.Watch(prefix)
}

// MetaImage is a snapshot for transfer to another replica. It has these fields:
//
//   - Metadata ([]model.Metadata) and Records ([]model.Record) are all metric metadata and records.
//   - Rev (uint64) is the revision of the records.
//   - Applied (uint64) is the last entry of the metadata log that changed them.
//
// Cluster only.
type MetaImage = metastore.Image

// MetaImage returns all metadata and records, for InstallMeta on another node.
func (r *Replicas) MetaImage() MetaImage { return r.db.meta.Image() }

// Revision returns the durable revision of this node's records. It increases with each change.
func (r *Replicas) Revision() uint64 { return r.db.meta.Revision() }

// InstallMeta replaces this node's metadata and records with another node's MetaImage.
func (r *Replicas) InstallMeta(i *MetaImage) error { return r.db.meta.Install(i) }
