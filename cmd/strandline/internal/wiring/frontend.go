package wiring

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/cmd/strandline/internal/inprocess"
	"github.com/strandline-db/strandline/cmd/strandline/internal/waste"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/senders"
)

// DrainTimeout is how long in-flight requests may take to finish during shutdown.
const DrainTimeout = 10 * time.Second

// frontend is the HTTP server and the write endpoints. It runs before the storage is open.
type frontend struct {
	// NewServer sets these.
	HTTP   *server.Server
	Audit  *slog.Logger
	Served chan error          // receives the result of serving each listener
	bodies *semaphore.Weighted // memory for request bodies, compressed and decompressed

	Addr      string              // "" without a network listener
	inProcess *inprocess.Listener // nil without ServeInProcess
	listeners []net.Listener

	// StartIngest sets these.
	Ingest   *ingest.Handler
	Labels   *StoreLabels
	Arrivals *rules.Arrivals
	Drops    *waste.DropWatcher
	Pushes   *pushgroups.Service
	Senders  *senders.Service

	stopDrops func() // nil until MountWrites
}

// NewServer creates the HTTP server.
func (c *Core) NewServer(o *server.Options) (err error) {
	c.Served = make(chan error, 2)
	c.bodies = semaphore.NewWeighted(c.o.BodyBytes)

	o.Features = c.HTTPFeatures()
	o.Node = c.Node
	o.Memory = c.bodies
	o.WriteReserve = c.o.BodyBytes / 2
	o.SlowBodyBytes = c.o.BodyBytes / 4 * 3
	o.Budget = c.o.Budget
	o.QueueTimeout = c.o.QueryTimeout
	o.Logger = c.o.Log
	o.Registerer = c.o.Registry
	o.Metrics = fasthttpadaptor.NewFastHTTPHandler(promhttp.HandlerFor(c.o.Registry, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	if o.Audit == nil {
		o.Audit = c.o.Log.With("log", "audit")
	}

	c.Audit = o.Audit
	c.HTTP, err = server.New(o)
	return err
}

// HTTPFeatures returns the sources of the server's route table. It can be called at any time.
func (c *Core) HTTPFeatures() []server.Feature {
	list := []server.Feature{writeRoutes{c}}
	for _, f := range c.o.Features {
		list = append(list, f)
	}
	return list
}

// writeRoutes are the routes that are served while the storage is opening.
type writeRoutes struct{ c *Core }

// Routes implements server.Feature.
func (w writeRoutes) Routes() []api.Route {
	routes := w.c.Ingest.Routes()
	if more := w.c.o.WriteRoutes; more != nil {
		routes = append(routes, more.Routes()...)
	}
	return routes
}

// Serve serves a network listener in the background. It can be called only once.
func (c *Core) Serve(ln net.Listener) {
	c.Addr = ln.Addr().String()
	c.serve(ln)
}

// ServeInProcess serves the requests of Handler in the background. It can be called only once.
func (c *Core) ServeInProcess() {
	c.inProcess = inprocess.Listen()
	c.serve(c.inProcess)
}

func (c *Core) serve(ln net.Listener) {
	c.listeners = append(c.listeners, ln)
	go func() { c.Served <- c.HTTP.Serve(ln) }()
}

// Handler returns the HTTP API and the web UI for the paths below prefix. It requires ServeInProcess.
func (c *Core) Handler(prefix string) http.Handler { return c.inProcess.Handler(prefix, c.o.Log) }

// StartIngest creates the write endpoints for an engine that may still be replaying its WAL.
func (c *Core) StartIngest(db *engine.Starting, o *ingest.Options) (err error) {
	c.Drops = &waste.DropWatcher{Node: c.Node, Set: func(d ingest.Drops) { c.Ingest.SetDrops(d) }}
	c.Arrivals = rules.NewArrivals(c.o.Dir, c.o.Lookback, c.Clock)
	c.Labels = newStoreLabels(&c.o, db)
	c.Pushes = pushgroups.New()
	c.Senders = senders.New(c.o.ReplicaLabel, c.Clock, c.o.Log)

	o.Gate = c.Node
	o.Naming = c.Labels
	o.PushGroups = c.Pushes
	o.SenderObserver = c.Senders
	o.ImportAppender = c.Arrivals.ObservingCurrent(db)
	o.Memory = c.bodies
	o.MemoryBytes = c.o.BodyBytes
	o.AwaitDrops = true
	o.DropConfirmer = c.Drops
	o.Clock = c.Clock
	o.Logger = c.o.Log
	o.Registerer = c.o.Registry
	c.Ingest, err = ingest.New(c.Arrivals.Observing(db), o)
	return err
}

// MountWrites installs the handlers of the write endpoints, and applies the stored records to them until ShutdownServer.
func (c *Core) MountWrites(db *engine.Starting) error {
	c.stopDrops = Background(func(ctx context.Context) { c.applyRecords(ctx, db) })
	return c.HTTP.MountWriteFeatures(writeRoutes{c})
}

// applyRecords applies the first tenant and the stored drops to the write path, starting before the first write during WAL replay.
func (c *Core) applyRecords(ctx context.Context, db *engine.Starting) {
	store, err := db.Records(ctx)
	if err != nil {
		if ctx.Err() == nil {
			c.Drops.Set(nil) // The storage has failed to open, and reports that to the writes that are waiting.
		}
		return
	}

	c.HTTP.SetRecords(store)
	c.Drops.Watch(ctx, store)
}

// ShutdownServer closes the listeners, and waits up to DrainTimeout for in-flight requests.
func (c *Core) ShutdownServer() error {
	if c.stopDrops != nil {
		defer c.stopDrops()
	}
	if c.Labels != nil {
		defer c.Labels.close()
	}
	for _, ln := range c.listeners {
		defer ln.Close() // Shutdown misses it if Serve has not started yet
	}

	ctx, cancel := context.WithTimeout(context.Background(), DrainTimeout)
	defer cancel()
	c.HTTP.Unmount()
	if err := c.HTTP.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
