package wiring

import (
	"context"
	"errors"

	qlive "github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/live"
)

// Live evaluates live queries and pushes their results.
type Live struct {
	FeatureDefaults
	*live.Server
	Hub *qlive.Hub

	// These have the program's limits. Start adds the connections to other components.
	HubOptions    qlive.Options
	ServerOptions live.Options
}

// Start implements Feature.
func (l *Live) Start(c *Core) (err error) {
	c.Live = l

	hub := l.HubOptions
	hub.ReplicaLabel = c.o.ReplicaLabel
	hub.Budget = c.o.Budget
	hub.Clock = c.Clock
	hub.Logger = c.o.Log
	if l.Hub, err = qlive.New(c.Feeder, c.FeedReader, c.Query, &hub); err != nil {
		return err
	}

	server := l.ServerOptions
	server.Node = c.Node
	server.Access = c.HTTP.Access
	server.Budget = c.o.Budget
	server.Registerer = c.o.Registry
	server.Logger = c.o.Log
	server.Audit = c.Audit
	if l.Server, err = live.New(l.Hub, &server); err != nil {
		return errors.Join(err, l.Hub.Close())
	}
	return nil
}

// Drain asks clients to reconnect to another node, and disconnects those that remain after DrainTimeout.
func (l *Live) Drain() error {
	ctx, cancel := context.WithTimeout(context.Background(), DrainTimeout)
	defer cancel()
	err := l.Close(ctx)
	if errors.Is(err, context.DeadlineExceeded) { // slow clients do not fail the shutdown
		err = nil
	}
	return errors.Join(err, l.Hub.Close())
}
