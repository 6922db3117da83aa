package wiring

import (
	"context"
	"sync"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
)

// Feature is a part of the product that needs the open storage. A program lists its features in Options.Features.
//
// A feature usually embeds the service of its package, which supplies Routes, Calls and Problems, and
// FeatureDefaults for the methods that it does not need. It learns about other nodes only through Core.Node.
//
// Only the Core calls these methods, and never concurrently except for Problems. Each step of the life cycle is complete for all
// features before the next one begins. Start, StartTasks and Reload follow the order of the list. The tasks are stopped,
// and Drain and Stop are called, in reverse order.
type Feature interface {
	// Routes is the only method that is called before Start. See server.Feature for what it may do then.
	Routes() []api.Route
	// Start creates the service. It can use the features that precede it. If it fails, it must clean up itself.
	Start(*Core) error
	// StartTasks starts the background work, which can use all features. It is not called if a start has failed.
	// stop must wait for that work. It is called before this node transfers its leaderships, and while requests
	// are still served.
	StartTasks(*Core) (stop func())
	// Reload applies the reloadable settings, which have been validated. It is called once before the routes are served,
	// and whenever the settings or a file that they refer to may have changed. It can use all features.
	Reload(*Core)
	// Calls returns the handlers for the requests of other nodes. It is called once, and only in a cluster.
	Calls() []httpjson.CallHandler
	// Problems returns the conditions that currently hold. It is called concurrently for each scrape of /metrics, so it
	// must be cheap.
	Problems() []condition.Problem
	// Drain is called before the HTTP server shuts down, to end the work that would delay that. Like Stop, it is called
	// if and only if Start has succeeded.
	Drain() error
	// Stop is called after the last request, and before the storage is closed.
	Stop() error
}

// FeatureDefaults implements the methods of Feature without doing anything. They are one level deeper than those of
// an embedded service, which therefore take precedence.
type FeatureDefaults struct{ emptyFeature }

type emptyFeature struct{}

func (emptyFeature) Start(*Core) error             { return nil }
func (emptyFeature) Routes() []api.Route           { return nil }
func (emptyFeature) Calls() []httpjson.CallHandler { return nil }
func (emptyFeature) Problems() []condition.Problem { return nil }
func (emptyFeature) StartTasks(*Core) func()       { return func() {} }
func (emptyFeature) Reload(*Core)                  {}
func (emptyFeature) Drain() error                  { return nil }
func (emptyFeature) Stop() error                   { return nil }

// Background runs each task in a goroutine. The returned function cancels the tasks and waits for them.
func Background(tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}
