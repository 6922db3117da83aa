package app

import (
	"context"
	"errors"
	"log/slog"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/objstore"
)

// startingStorage is an engine that is opening in the background.
type startingStorage struct {
	engine  *engine.Starting
	objects objstore.Store // nil without an object store
	failed  chan error     // receives a failure of the open engine
}

// startEngine begins to open the data directory. The caller must call openStorage of the node.
func startEngine(env *environment, core *wiring.Core) (*startingStorage, error) {
	s := &startingStorage{failed: make(chan error, 1)}
	o := engineOptions(env)
	o.InitialSeriesBytes = env.restoreReserve()
	var err error
	if o.Objects, err = objectOptions(&env.cfg.ObjectStore, env.dial, env.reg, env.log); err != nil {
		return nil, err
	}
	s.objects = o.Objects.Store
	o.Objects.MemoryBytes, o.Objects.BackupMemoryBytes = env.memory().objectBuffers, env.memory().backup
	o.OnFailure = func(err error) { s.failed <- err }
	if err := env.node.prepareEngine(o); err != nil {
		return nil, err
	}
	env.log.Info("series limits in effect", "max_series", max(0, o.MaxSeries), "max_series_bytes", o.SeriesBytes)
	s.engine = core.StartEngine(o)
	return s, nil
}

// runningClusterOptions returns the options with which the server joins its cluster.
func runningClusterOptions(env *environment, core *wiring.Core, initial *settings) (*cluster.Options, error) {
	o, err := clusterOptions(env.cfg, env.host.Network, env.certificates)
	if err != nil {
		return nil, err
	}

	o.HTTP = core.Addr
	o.Logger = env.log
	o.Registerer = env.reg
	o.Tracer = env.traces.For("cluster")
	o.Budget = env.budget
	o.MemoryBytes = env.memory().cluster
	if env.cfg.MaxSeriesAuto {
		o.SeriesCapacity = env.memory().maxSeries
	}
	o.OnWait = func(reason string) { env.health.waiting.Store(&reason) }
	o.OnConversionWait = env.health.converting.Store

	// The scopes are published from the start, because a node that becomes ready earlier compares its own with them.
	o.Settings = sharedSettings(initial, env.cfg, core.HTTP.Authenticator())
	return o, nil
}

// startFeatures opens the storage and starts all features. If it fails, nothing is left open.
func startFeatures(ctx context.Context, env *environment, core *wiring.Core, starting *engine.Starting, initial *settings) (err error) {
	data, err := env.node.openStorage(ctx, starting, func() (*cluster.Options, error) { return runningClusterOptions(env, core, initial) })
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, core.Close())
		}
	}()

	checkShardsSetting(env.log, data.DB, env.cfg.Shards)
	env.warnAboutUnusedGatherer()
	if err := core.StartQueries(data, queryOptions(env.cfg)); err != nil {
		return err
	}
	env.node.serveQueries(core.Query)
	return core.Start()
}

// checkShardsSetting explains why raising the setting has added no shards. A value that is lower than the
// number of shards is normal after a split.
func checkShardsSetting(log *slog.Logger, db *engine.DB, setting int) {
	if status := db.SplitStatus(); setting > status.Target {
		log.Info("the shards setting applies only to a new data directory; run `strandline cluster split` to add shards", "setting", setting, "shards", status.Shards)
	}
}
