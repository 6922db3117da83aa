package app

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

// startingStorage is an engine that is opening in the background.
//
// In a cluster, the engine and the cluster node depend on each other: the node replicates into the
// engine's shards, and the engine commits through the node. The engine therefore pauses while it
// opens, sends its replicas, and resumes when it receives the node.
type startingStorage struct {
	engine   *engine.Starting
	objects  objstore.Store // nil without an object store
	failed   chan error     // receives a failure of the open engine
	replicas chan *engine.Replicas
	resume   chan startedNode
}

type startedNode struct {
	node *cluster.Node
	err  error
}

// startEngine begins to open the data directory. The caller must call open on the result.
func startEngine(env *environment, core *wiring.Core) (*startingStorage, error) {
	s := &startingStorage{failed: make(chan error, 1), replicas: make(chan *engine.Replicas), resume: make(chan startedNode)}
	o := engineOptions(env)
	o.InitialSeriesBytes = env.restoreReserve()
	var err error
	if o.Objects, err = objectOptions(&env.cfg.ObjectStore, env.dial, env.reg, env.log); err != nil {
		return nil, err
	}
	s.objects = o.Objects.Store
	o.Objects.MemoryBytes, o.Objects.BackupMemoryBytes = env.memory().objectBuffers, env.memory().backup
	o.OnFailure = func(err error) { s.failed <- err }
	if env.cfg.ClusterNode != "" {
		o.Replicate = s.awaitNode
	} else if err := checkStandalone(env.cfg.Data); err != nil {
		return nil, err
	}
	env.log.Info("series limits in effect", "max_series", max(0, o.MaxSeries), "max_series_bytes", o.SeriesBytes)
	s.engine = core.StartEngine(o)
	return s, nil
}

// awaitNode pauses the engine until open has started the cluster node.
func (s *startingStorage) awaitNode(r *engine.Replicas) (engine.Committer, error) {
	s.replicas <- r
	started := <-s.resume
	return started.node, started.err
}

// open starts the cluster node, if one is configured, and waits for the engine to replay its WAL.
func (s *startingStorage) open(ctx context.Context, env *environment, httpAddr string, initial *settings) (*storage, error) {
	store := &storage{cfg: env.cfg}
	opened := make(chan error, 1)
	go func() {
		var err error
		store.db, err = s.engine.Wait()
		opened <- err
	}()
	select {
	case err := <-opened: // a standalone engine, or one that failed before it needed the node
		return store, err
	case replicas := <-s.replicas:
		node, err := startCluster(ctx, env, httpAddr, initial, replicas)
		store.cluster = node
		env.health.cluster.Store(node)
		s.resume <- startedNode{node, err} // on error, the engine cleans up and returns it
		return store, <-opened
	}
}

// startCluster bootstraps, joins or rejoins the cluster. Closing the engine closes the node.
func startCluster(ctx context.Context, env *environment, httpAddr string, initial *settings, r *engine.Replicas) (*cluster.Node, error) {
	o, err := clusterOptions(env.cfg, env.host.Network, env.certificates)
	if err != nil {
		return nil, err
	}
	o.HTTP = httpAddr
	o.Logger = env.log
	o.Registerer = env.reg
	o.Tracer = env.traces.For("cluster")
	o.Budget, o.MemoryBytes = env.budget, env.memory().cluster
	if env.cfg.MaxSeriesAuto {
		o.SeriesCapacity = env.memory().maxSeries
	}
	o.Settings = sharedSettings(initial, env.cfg)
	o.OnWait = func(reason string) { env.health.waiting.Store(&reason) }
	o.OnConversionWait = env.health.converting.Store
	return cluster.Start(ctx, o, r)
}

// storage is the open engine and its cluster node.
type storage struct {
	cfg     *config.Config
	db      *engine.DB
	cluster *cluster.Node // nil in standalone mode
}

// reader returns the reader of all shards, including remote ones.
func (s *storage) reader() model.Reader {
	if s.cluster != nil {
		return s.cluster.Reader()
	}
	return s.db.Reader()
}

// drain transfers this node's leaderships to other nodes.
func (s *storage) drain() {
	if s.cluster == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), wiring.DrainTimeout)
	defer cancel()
	s.cluster.Drain(ctx)
}

// checkStandalone prevents a standalone server from modifying a cluster node's data directory.
func checkStandalone(dir string) error {
	owned, err := cluster.OwnsFolder(vfs.OS{}, dir)
	if err == nil && owned {
		err = errClusterDirectory
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return nil
}

// checkShardsSetting explains why raising the setting has added no shards. A value that is lower than the
// number of shards is normal after a split.
func (s *storage) checkShardsSetting(log *slog.Logger, setting int) {
	if status := s.db.SplitStatus(); setting > status.Target {
		log.Info("the shards setting applies only to a new data directory; run `strandline cluster split` to add shards", "setting", setting, "shards", status.Shards)
	}
}
