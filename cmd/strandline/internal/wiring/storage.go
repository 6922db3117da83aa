package wiring

import (
	"context"
	"errors"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

// StartEngine begins to open the data directory.
func (c *Core) StartEngine(o *engine.Options) *engine.Starting {
	o.Logger = c.o.Log
	o.Registerer = c.o.Registry
	o.Budget = c.o.Budget
	o.Jobs = c.o.Jobs
	o.PairLabel = c.o.ReplicaLabel
	o.PostponeCrashingJobs = true
	o.RecordCreation = true
	return engine.Start(c.o.Dir, o)
}

// flush spares the next start the WAL replay. Without a quorum or disk space it is skipped,
// because the WAL has all samples.
func (c *Core) flush() error {
	err := c.DB.Flush(context.Background())
	if errors.Is(err, model.ErrUnavailable) {
		c.o.Log.Info("stopping without a flush", "err", err)
		return nil
	}
	return err
}

// Appender returns the way into the storage for the program's own samples. Drops apply to them, and late ones cause
// the repair of recorded series.
func (c *Core) Appender() ingest.Appender { return c.Ingest.WithDrops(c.Arrivals.Observing(c.DB)) }

// RuleAppender returns the way into the storage for the results of rules.
func (c *Core) RuleAppender() rules.Appender { return c.Ingest.WithDrops(c.documents()) }

// documentStore is the storage for the features whose records a standby receives, and must not change.
type documentStore struct {
	*engine.DB
	o *Options
}

func (c *Core) documents() documentStore { return documentStore{c.DB, &c.o} }

// ChangeRecords implements model.RecordStore.
func (d documentStore) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	if err := d.o.Node.CheckWrite(); err != nil {
		return err
	}
	return d.DB.ChangeRecords(ctx, c)
}

// Append implements rules.Appender. It rejects the work that is in progress during a demotion, and the results of a
// backfill that would be forwarded to another kind of system.
func (d documentStore) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if err := d.o.Node.CheckWrite(); err != nil {
		return model.AppendResult{}, err
	}
	if model.IsHistory(ctx) && d.o.CheckBackfill != nil {
		if err := d.o.CheckBackfill(b); err != nil {
			return model.AppendResult{}, err
		}
	}
	return d.DB.Append(ctx, b)
}
