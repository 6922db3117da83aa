package app

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"runtime/debug"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/vfs"
)

// readyPollInterval is how often a server that has started checks whether it is ready.
const readyPollInterval = 100 * time.Millisecond

// Config configures [Start] and [Run]. The zero value runs a standalone server with the default settings.
type Config struct {
	// Settings returns the server's settings, usually from [config.Load]. It is called at startup
	// and for every reload. Default: the default of every setting.
	Settings func() (*config.Config, error)
	// SettingsFile is the path of the file that Settings reads, if there is one. config.auto-reload watches it.
	SettingsFile string
	// Gatherer, if set, has the metrics of the program. They are stored with job="app" every self-scrape-interval,
	// and at shutdown. The Go runtime and process metrics that the server stores with job="strandline" are not stored again.
	Gatherer prometheus.Gatherer
	// Files, if set, has rule files in rules/*.yml or rules/*.yaml, and dashboards in dashboards/. They are used in
	// addition to the rule-files and dashboards settings. A reload reads the rules again, but not the dashboards.
	Files fs.FS
	// Listener, if set, replaces the listen setting. The server closes it, even if it fails to start.
	Listener net.Listener
	// Network, if set, replaces the host's network for the listen and cluster-listen settings, and for connections to
	// cluster nodes, scrape targets, HTTP discovery, Alertmanagers, webhooks, remote write receivers, the standby and
	// the object store. The name passed to Dial is empty for all but cluster nodes. Kafka, OpenID Connect, tracing,
	// the other kinds of discovery and the DNS lookups of webhooks always use the host's network.
	Network rpc.Network
	// Log receives the server log. Default: os.Stderr.
	Log io.Writer
	// Version is reported in the server log, in traces and by the API. Default: "dev".
	Version string
	// Reload triggers a reload of the settings for every value received, like POST /-/reload.
	Reload <-chan struct{}
	// OnReady, if set, is called once with the listen address when the server becomes ready. The address is empty if
	// the server has no listener. OnReady must not block.
	OnReady func(addr string)
	// OnStopping, if set, is called when a graceful shutdown begins. It must not block.
	OnStopping func()
	// OwnsProcess declares that the process exists only to run this server and exits when it
	// stops. The server then sets the Go memory limit and GOMAXPROCS (see auto-gomemlimit-ratio and auto-gomaxprocs), tunes
	// the garbage collector and the buffer pools of fasthttp, and redirects the log of the Kubernetes client. It also stops
	// without closing the storage after a failure or during WAL replay; this is safe because every acknowledged write is
	// in the WAL.
	OwnsProcess bool

	embedded bool                 // set by Start
	registry *prometheus.Registry // receives the server's metrics; tests set it to inspect them
}

func (c *Config) ensureDefaults() {
	if c.Settings == nil {
		c.Settings = func() (*config.Config, error) { return config.Load(nil, nil) }
	}
	if c.Log == nil {
		c.Log = os.Stderr
	}
	if c.OnReady == nil {
		c.OnReady = func(string) {}
	}
	if c.OnStopping == nil {
		c.OnStopping = func() {}
	}
	if c.registry == nil {
		c.registry = prometheus.NewRegistry()
	}
	c.Version = cmp.Or(c.Version, "dev")
}

// run runs a server until it stops. It calls onStarted once the storage is open and all features are serving.
func run(ctx context.Context, c Config, onStarted func(*wiring.Core)) error {
	c.ensureDefaults()
	if c.Listener != nil {
		defer c.Listener.Close()
	}

	// 1. Load the settings and the rule files.
	started := time.Now()
	initial, err := loadSettings(&c)
	if err != nil {
		return err
	}
	var files fileWatch
	if initial.AutoReload {
		files.recordFirstLoad(initial.digestFiles(c.SettingsFile), started)
	}
	env := newEnvironment(initial, c)
	opened := make(chan struct{})
	if c.OwnsProcess {
		limitPooledBuffers()
		limitMemory(env.cfg.AutoMemLimitRatio, os.DirFS("/"), env.log)
		if env.cfg.AutoMaxProcs {
			env.cores = newCoreLimiter(env.log)
			env.cores.apply(debug.SetMemoryLimit(-1))
		}
		defer wiring.Background(func(ctx context.Context) { tuneGC(ctx, opened) })()
	}
	env.createPool()
	if err := env.startTracing(); err != nil {
		return err
	}
	defer env.flushTraces()

	// 2. Listen. Endpoints that need the storage respond with 503 until they are mounted.
	requests := make(lifecycleRequests)
	front := newCore(env, coreOptions(env))
	if err := front.listen(requests); err != nil {
		return err
	}
	defer front.closeAuditLog()
	defer wiring.Background(env.certificates.run)()
	if env.cfg.ClusterIdleWhenRemoved && cluster.WasRemoved(vfs.OS{}, env.cfg.Data) && !c.embedded {
		return idle(ctx, env, front, requests)
	}
	if env.cfg.Restore.From.URL != "" {
		restore := func(ctx context.Context) error { return restoreIfEmpty(ctx, env) }
		if completed, err := serveHealthDuring(ctx, front, requests, errRestoring, restore); !completed {
			return err
		}
	}

	// 3. Start the storage engine, and accept writes while it replays the WAL.
	starting, err := startEngine(env, front.Core)
	if err != nil {
		return errors.Join(err, front.ShutdownServer())
	}
	defer s3.CloseIdleConnections(starting.objects)
	in := &instance{config: c, env: env, front: front, files: files, requests: requests, failed: starting.failed,
		onStarted: onStarted}
	mountErr := front.mountWrites(starting.engine)

	// 4. Finish opening the storage and start the features. This can take minutes, so it runs in
	// the background while the main loop handles reloads and shutdown.
	in.startup = startInBackground(func(ctx context.Context) error {
		defer close(opened)
		return startFeatures(ctx, env, front.Core, starting.engine, initial)
	})
	if mountErr != nil {
		return errors.Join(mountErr, in.abort())
	}
	return in.serve(ctx)
}

// instance is the state of the main loop. Only the goroutine that called run uses it.
type instance struct {
	config   Config
	env      *environment
	front    *frontend
	files    fileWatch
	requests lifecycleRequests
	failed   <-chan error // receives a storage failure
	startup  *startup     // nil once it has finished
	core     *wiring.Core // nil until startup has succeeded

	onStarted func(*wiring.Core) // see run
}

// serve handles events until the server stops.
func (in *instance) serve(ctx context.Context) error {
	var pollReady <-chan time.Time
	retired := make(chan struct{})
	defaultsKnown := make(chan error, 1)
	var savedFilesChanged <-chan struct{}
	pollFiles := time.Tick(in.env.cfg.AutoReloadInterval)
	for started := in.startup.done; ; {
		select {
		case <-started:
			if err := in.finishStartup(); err != nil {
				return errors.Join(err, in.abort())
			}
			started = nil
			pollReady = in.reportReady()
			in.onStarted(in.core)
			defer wiring.Background(func(ctx context.Context) { in.retireIfRemoved(ctx, retired) })()
			var stopWatch func()
			savedFilesChanged, stopWatch = wiring.WatchSavedFiles(in.core.DB)
			defer stopWatch()
			in.updateEmbeddedFiles() // They may have arrived before the watch began.
			defer wiring.Background(func(ctx context.Context) { defaultsKnown <- in.env.node.awaitCreation(ctx, in.core.DB) })()
			defer wiring.Background(func(ctx context.Context) { in.front.keepResourceIdentity(ctx, in.env.cfg) })()
		case err := <-defaultsKnown:
			if err != nil {
				continue
			}
			warnAboutOldDefaults(in.env.log, in.core.DB, in.env.settings.Config)
		case <-savedFilesChanged:
			in.updateEmbeddedFiles()
		case <-retired:
			return in.stop("removed from the cluster")
		case <-pollReady:
			pollReady = in.reportReady()
		case err := <-in.front.Served:
			return errors.Join(err, in.abort())
		case err := <-in.failed:
			in.env.log.Error("stopping", "err", err)
			return errors.Join(storageError(err), in.abort())
		case <-ctx.Done():
			return in.stop(context.Cause(ctx).Error())
		case _, ok := <-in.config.Reload:
			if !ok {
				in.config.Reload = nil
				continue
			}
			_ = in.reload() // reload logs its error
		case <-pollFiles:
			in.checkFiles()
		case r := <-in.requests:
			if r.quit {
				r.done <- nil
				return in.stop("POST /-/quit")
			}
			r.done <- in.reload()
		}
	}
}

// awaitStartup waits for the part of the startup that runs in the background.
func (in *instance) awaitStartup() error {
	<-in.startup.done
	err := in.startup.err
	in.startup = nil
	if err == nil {
		in.core = in.front.Core
	}
	return err
}

// finishStartup configures the features that have started and mounts their endpoints.
func (in *instance) finishStartup() error {
	if err := in.awaitStartup(); err != nil {
		return err
	}

	in.env.savedFiles = wiring.SavedArchive(in.core.DB)
	in.setSettings(in.env.settings)
	if err := in.core.Mount(); err != nil {
		return err
	}
	if err := in.env.health.ready(); err != nil {
		in.env.log.Info("started; not ready yet", "err", err)
	}
	return nil
}

// retireIfRemoved rejects all reads and writes as soon as the node is removed from its cluster, and closes
// retired when the cluster no longer needs its vote.
func (in *instance) retireIfRemoved(ctx context.Context, retired chan<- struct{}) {
	node := in.env.cluster
	if node == nil || node.AwaitRemoval(ctx) != nil {
		return
	}
	in.front.HTTP.Unmount()
	if err := node.Retire(ctx); err != nil && ctx.Err() == nil {
		in.env.log.Warn("failed to mark the data directory as removed", "err", err)
	}
	close(retired)
}

// reportReady announces that the server is ready. If it is not, it returns when to check again.
func (in *instance) reportReady() <-chan time.Time {
	if in.env.health.ready() != nil {
		return time.After(readyPollInterval)
	}

	in.env.health.wasReady.Store(true)

	log := in.env.log.With("addr", in.front.Instance())
	if in.front.Addr != "" {
		log = log.With("url", in.env.cfg.BrowserURL(in.front.Addr))
	}
	log.Info("ready")

	in.config.OnReady(in.front.Addr)
	return nil
}

// stop shuts the server down gracefully.
func (in *instance) stop(reason string) error {
	in.env.health.stopping.Store(true)
	in.config.OnStopping()
	in.env.log.Info("stopping", "signal", reason)
	if in.core == nil { // still replaying the WAL, so there is nothing to flush
		return in.abort()
	}

	in.env.node.leave()
	return in.core.Shutdown()
}

// abort stops the server without a flush, because the storage has failed or is not open yet.
func (in *instance) abort() error {
	err := in.front.ShutdownServer()
	if in.config.OwnsProcess {
		return err
	}
	if in.startup != nil {
		in.startup.cancel()
		_ = in.awaitStartup() // It has cleaned up after a failure, which the cancellation may have caused.
	}
	if in.core != nil {
		err = errors.Join(err, in.core.Close())
	}
	return err
}

// startup is the part of the startup that runs in the background.
type startup struct {
	cancel context.CancelFunc // stops waiting for other cluster nodes
	done   chan struct{}      // closed when err is set
	err    error
}

func startInBackground(start func(context.Context) error) *startup {
	ctx, cancel := context.WithCancel(context.Background())
	s := &startup{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		s.err = start(ctx)
	}()
	return s
}

// lifecycleRequests carries POST /-/reload and POST /-/quit to the main loop.
type lifecycleRequests chan lifecycleRequest

type lifecycleRequest struct {
	quit bool // false requests a reload
	done chan error
}

func (l lifecycleRequests) reload(ctx context.Context) error { return l.send(ctx, false) }

func (l lifecycleRequests) quit(ctx context.Context) error { return l.send(ctx, true) }

func (l lifecycleRequests) send(ctx context.Context, quit bool) error {
	r := lifecycleRequest{quit, make(chan error, 1)}
	select {
	case l <- r:
		return <-r.done
	case <-ctx.Done(): // the main loop has ended
		return errStopping
	}
}
