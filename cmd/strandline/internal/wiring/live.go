package wiring

import (
	"context"
	"errors"

	qlive "github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/live"
	"github.com/strandline-db/strandline/shard/model"
)

// liveFeature evaluates live queries and pushes their results.
type liveFeature struct {
	FeatureDefaults
	*live.Server
	Hub *qlive.Hub
}

// LiveOptions are the inputs of live queries.
type LiveOptions struct {
	Feeder model.Feeder
	Reader model.Reader // of the shards that Feeder reports
	Hub    qlive.Options
	Server live.Options
}

func (l *liveFeature) Start(c *Core) (err error) {
	o := extend(c.ext.Live, &LiveOptions{
		Feeder: c.DB,
		Reader: c.DB,
		Hub:    qlive.Options{ReplicaLabel: c.o.ReplicaLabel, Budget: c.o.Budget, Clock: c.o.Clock, Logger: c.o.Log},
		Server: live.Options{Budget: c.o.Budget, Registerer: c.o.Registry, Logger: c.o.Log, Audit: c.Audit, Access: c.HTTP.Access},
	})
	if l.Hub, err = qlive.New(o.Feeder, o.Reader, c.Query, &o.Hub); err != nil {
		return err
	}
	if l.Server, err = live.New(l.Hub, &o.Server); err != nil {
		return errors.Join(err, l.Hub.Close())
	}
	return nil
}

// Drain asks clients to reconnect to another node, and disconnects those that remain after DrainTimeout.
func (l *liveFeature) Drain() error {
	ctx, cancel := context.WithTimeout(context.Background(), DrainTimeout)
	defer cancel()
	err := l.Close(ctx)
	if errors.Is(err, context.DeadlineExceeded) { // slow clients do not fail the shutdown
		err = nil
	}
	return errors.Join(err, l.Hub.Close())
}
