package wiring

import (
	"errors"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/querytracker"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Core has the components of one server. Its life cycle methods must not be called concurrently, except that
// ShutdownServer may overlap StartQueries and Start. Each exported field is set by one step, and does not change afterwards.
type Core struct {
	o Options
	// Node and Clock are those of Options.Node.
	Node  topology.Node
	Clock clock.Clock

	frontend

	// StartQueries sets these. All features share them.
	Data
	Reader  model.Reader // of all shards, with HA deduplication
	Query   *query.Engine
	Outages *rules.Outages
	tracker *querytracker.Tracker // nil if its file could not be created

	// Each of these features sets its field when it starts, for the others that use it.
	API        *API
	Values     *Values
	Dashboards *Dashboards
	Rules      *Rules
	SLO        *SLO
	Live       *Live

	started []Feature
	tasks   []func() // each stops the tasks of a feature and waits for them
}

// New returns a Core of which nothing is running yet.
func New(o Options) *Core {
	return &Core{o: o, Node: o.Node, Clock: topology.Clock(o.Node)}
}

// Start starts all features, and then their tasks. If it fails, the caller must call Close.
func (c *Core) Start() error {
	for _, f := range c.o.Features {
		if err := f.Start(c); err != nil {
			return err
		}
		c.started = append(c.started, f)
	}

	c.o.Registry.MustRegister(condition.NewCollector(c.problems))
	for _, f := range c.started {
		c.tasks = append(c.tasks, f.StartTasks(c))
	}
	return nil
}

// Reload lets all features apply the program's current settings. It must follow Start.
func (c *Core) Reload() {
	for _, f := range c.started {
		f.Reload(c)
	}
}

// Mount installs the handlers of all features, which makes the server ready.
func (c *Core) Mount() error { return c.HTTP.MountFeatures(c.API.API) }

// Calls returns the handlers of all features for the requests of other nodes.
func (c *Core) Calls() (calls []httpjson.CallHandler) {
	for _, f := range c.o.Features {
		calls = append(calls, f.Calls()...)
	}
	return calls
}

// Shutdown stops the server gracefully, and closes the storage. Each step needs what the later ones end.
func (c *Core) Shutdown() error {
	// 1. Stop the background work, while its last writes can be committed.
	c.stopTasks()

	// 2. Transfer the leaderships, end the long-running work, and wait for the remaining requests.
	err := errors.Join(c.drainFeatures(), c.ShutdownServer())

	// 3. Stop the features, which have now seen the last write, and close the storage.
	start := time.Now()
	err = errors.Join(err, c.stopFeatures(), c.flush(), c.DB.Close())
	if err == nil {
		c.o.Log.Info("stopped", "flush_took", time.Since(start))
	}
	return err
}

// Close stops the features that have started, and closes the storage without a flush. It requires StartQueries.
func (c *Core) Close() error {
	c.stopTasks()
	return errors.Join(c.drainFeatures(), c.stopFeatures(), c.DB.Close())
}

func (c *Core) stopTasks() {
	for _, stop := range slices.Backward(c.tasks) {
		stop()
	}
}

func (c *Core) drainFeatures() (err error) {
	for _, f := range slices.Backward(c.started) {
		err = errors.Join(err, f.Drain())
	}
	return err
}

func (c *Core) stopFeatures() (err error) {
	for _, f := range slices.Backward(c.started) {
		err = errors.Join(err, f.Stop())
	}
	return errors.Join(err, c.tracker.Close())
}
