package replicator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Env is the configuration and the dependencies of a Replicator. All of them must be safe for concurrent use.
type Env struct {
	Store       objstore.Store
	Name        string        // of the store, for messages
	BackupKeep  time.Duration // 0 disables continuous backup
	MemoryBytes int64         // see engine.ObjectOptions.BackupMemoryBytes
	Replicated  bool
	FS          vfs.FS
	Dir         string // the data directory
	Clock       clock.Clock
	Ages        *timing.AgeClock
	Logger      *slog.Logger
	Jobs        *budget.Jobs
	Failpoint   func(name string)

	Shards  Shards
	Records Records
	WAL     WAL

	DirID          func() string // the random ID of the data directory
	PairLabel      func() string
	Flush          func(ctx context.Context, shard int) error
	PauseWrites    func() (resume func()) // in between, no write is applied to only some of its shards
	Change         func(context.Context, *model.RecordChange) error
	ChangeUrgently func(context.Context, *model.RecordChange) error // also in read-only mode
	ReadOnly       func() bool
	Failed         func() bool

	// These are called only once the engine has its Committer.
	Member    func() Member
	Leads     func(shard int) bool
	Time      func(ctx context.Context, now time.Time) time.Time // the cluster's time at a local clock reading
	Staleness func(shard int) time.Duration                      // see engine.Committer.ReplicaStaleness
	Uses      func(context.Context) ([]Use, error)               // of all replicas, or none
}

// Shards are the local replicas.
type Shards interface {
	All() []*shard.Shard // the list only grows
	Layout() model.Layout
	Level() int
}

// Records are the replicated records and metric metadata.
type Records interface {
	Record(key string) model.Record
	Records(prefix string) []model.Record
	Revision() uint64
	Image() metastore.Image
}

// urgentStore is a model.RecordStore that also works in read-only mode.
type urgentStore struct{ env *Env }

func (s urgentStore) Records(prefix string) []model.Record { return s.env.Records.Records(prefix) }

func (s urgentStore) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	return s.env.ChangeUrgently(ctx, c)
}

// Member is the part of engine.Committer that describes this node.
type Member interface {
	Identity() (owner, node string)
	Holds(shard int) error
	Ready() error
}

// WAL is the part of a wal.Log from which entries are shipped.
type WAL interface {
	Base(wal.StreamID) uint64
	Last(wal.StreamID) uint64
	ReadRanges([]wal.Range, func(*wal.Entry) error) error
}

func (env *Env) elapsed(since time.Time, d time.Duration) bool {
	return timing.Elapsed(env.Clock, since, d)
}

// putObject uploads an object. It has no deadline, because the store fails a transfer that makes no progress.
func (env *Env) putObject(ctx context.Context, key bucket.Key, r io.ReaderAt, size int64) error {
	if err := env.Store.Put(ctx, key.String(), r, size); err != nil {
		return fmt.Errorf("failed to upload %s: %w", key, err)
	}
	return nil
}

// putEncoded uploads the result of encode.
func (env *Env) putEncoded(ctx context.Context, key bucket.Key, encode func() ([]byte, error)) error {
	b, err := encode()
	if err != nil {
		return err
	}
	return env.putObject(ctx, key, bytes.NewReader(b), int64(len(b)))
}

// bucketFormat must be called after the contents of an object are determined, so that the level covers them.
func (env *Env) bucketFormat() bucket.Format {
	l := env.Shards.Layout()
	f := bucket.Format{Shards: l.Shards, PairLabel: env.PairLabel(), Level: env.Shards.Level()}
	if l.Shards > l.Base {
		f.BaseShards = l.Base
	}
	return f
}

// listObjects returns the size of each object with the prefix. It omits keys that are not Strandline's.
func (env *Env) listObjects(ctx context.Context, prefix string) (map[bucket.Key]int64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(ClaimTimeout, func() { cancel(fmt.Errorf("timed out after %s without progress", ClaimTimeout)) })
	defer stalled.Stop()
	sizes := map[bucket.Key]int64{}
	err := env.Store.List(ctx, prefix, func(info objstore.Info) error {
		stalled.Reset(ClaimTimeout)
		if key, ok := bucket.ParseKey(info.Key); ok {
			sizes[key] = info.Size
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("failed to list %s: %w", prefix, cmp.Or(context.Cause(ctx), err))
	}
	return sizes, nil
}
