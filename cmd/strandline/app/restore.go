package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/failpoint"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	restoreRetryInterval    = 30 * time.Second
	restoreProgressInterval = 10 * time.Second
)

var (
	errRestoring    = errors.New("the server is restoring a backup; retry when it is ready")
	errRestoreTiers = errors.New("restore-from cannot be combined with warm-dir or cold-dir; run `strandline restore`, and move the tiers as described in `strandline manual backup`")
)

// restoreIfEmpty applies restore-from. It returns when the data directory can be opened, or ctx ends.
func restoreIfEmpty(ctx context.Context, env *environment) error {
	c := env.cfg
	hasStore, err := engine.HasStore(vfs.OS{}, c.Data)
	if err != nil {
		return err
	}
	if hasStore {
		env.log.Info("ignoring restore-from, because the data directory has data")
		return nil
	}

	if c.ClusterNode == "" {
		return restoreUntilComplete(ctx, env, nil)
	}

	o, err := clusterOptions(c, env.host.Network, newCertificateWatch(env.log))
	if err != nil {
		return err
	}
	o.Join = c.ClusterJoin
	o.Logger = env.log
	o.OnWait = func(reason string) { env.health.waiting.Store(&reason) }
	return cluster.RestoreIfNew(ctx, o, func(ctx context.Context) error {
		node, err := cluster.NewRestoreNode(vfs.OS{}, c.Data, o.Name, o.Peers)
		if err != nil {
			return err
		}
		return restoreUntilComplete(ctx, env, node)
	})
}

// restoreUntilComplete repeats a failed restore, which resumes. The server does not exit instead, because the peers
// of a node can begin their restores only while it is running.
func restoreUntilComplete(ctx context.Context, env *environment, node engine.RestoreNode) error {
	if env.cfg.WarmDir != "" || env.cfg.ColdDir != "" {
		return errRestoreTiers
	}

	defer env.health.waiting.Store(nil)
	for ctx.Err() == nil {
		env.health.waiting.Store(new("restoring the backup"))
		err := restoreBackup(ctx, env, node)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			break
		}

		env.health.waiting.Store(new("failed to restore the backup; the server log has the error"))
		env.log.Error("failed to restore the backup; retrying", "from", env.cfg.Restore.From.URL, "err", withRestoreRemedy(err))
		clock.Sleep(ctx, clock.Real{}, restoreRetryInterval)
	}
	return context.Cause(ctx)
}

// restoreBackup makes one attempt. node is nil for a standalone server.
func restoreBackup(ctx context.Context, env *environment, node engine.RestoreNode) error {
	r := &env.cfg.Restore
	source, err := openBucket(env, &r.From)
	if err != nil {
		return err
	}
	defer s3.CloseIdleConnections(source)

	if err := checkNotSuperseded(ctx, env, source); err != nil {
		return err
	}

	env.log.Info("restoring the backup", "from", r.From.URL)
	logged := time.Now()
	o := &engine.ObjectRestoreOptions{StoreID: r.StoreID, Time: r.Time, AllowMissing: r.AllowMissing, Node: node, Failpoint: failpoint.FromEnv()}
	o.Progress = func(done, total int64) {
		if time.Since(logged) >= restoreProgressInterval {
			env.log.Info("downloading the backup", "bytes", done, "total_bytes", total)
			logged = time.Now()
		}
	}
	point, err := engine.RestoreFromObjects(ctx, source, env.cfg.Data, o)
	if err != nil && !errors.Is(err, engine.ErrPartialRestore) {
		return err
	}

	for _, problem := range point.Backup.Problems {
		env.log.Warn("the backup has a problem", "problem", problem)
	}
	for _, missing := range point.Missing {
		env.log.Warn("the restore lacks data", "missing", missing.String())
	}
	env.log.Info("restored the backup", "store_id", point.Backup.StoreID, "as_of", point.Time, "downloaded_bytes", point.Downloaded)
	return nil
}

// openBucket returns a store without metrics, which belong to the object store of the engine.
func openBucket(env *environment, c *config.ObjectStore) (objstore.Store, error) {
	o, err := objectOptions(c, env.dial, nil, env.log)
	return o.Store, err
}

// checkNotSuperseded fails if the server's own object store has a newer store than the selected one, unless
// restore-replaces names it. A restored server backs up under a new ID, so settings that remain from an earlier
// restore cannot bring back the data of that time.
func checkNotSuperseded(ctx context.Context, env *environment, source objstore.Store) error {
	c := env.cfg
	if c.ObjectStore.URL == "" {
		return nil
	}

	selected, err := engine.ListObjectBackups(ctx, source, c.Restore.StoreID)
	if err != nil || len(selected) > 1 { // The restore itself lists the choices.
		return err
	}

	own, err := openBucket(env, &c.ObjectStore)
	if err != nil {
		return err
	}
	defer s3.CloseIdleConnections(own)
	backups, err := engine.ListObjectBackups(ctx, own, "")
	if err != nil && !errors.Is(err, engine.ErrNoBackup) {
		return fmt.Errorf("object-store-url: %w", err)
	}

	newest := selected[0]
	for _, b := range backups {
		if backupEnd(b).After(backupEnd(newest)) {
			newest = b
		}
	}
	if newest.StoreID == selected[0].StoreID || newest.StoreID == c.Restore.Replaces {
		return nil
	}

	err = fmt.Errorf("store %[1]s in %[2]s has newer data than store %[3]s, up to %[4]s; to restore the newer data, set restore-from to %[2]s and "+
		"restore-store-id to %[1]s, and remove an earlier restore-time; to restore the older store anyway, set restore-replaces to %[1]s",
		newest.StoreID, c.ObjectStore.URL, selected[0].StoreID, backupEnd(newest).Format(time.RFC3339))
	if c.Standby.At != "" || c.Standby.Of != "" {
		return fmt.Errorf("to receive the data from the other side of the standby pair, remove restore-from; %w", err)
	}
	return err
}

// backupEnd returns the last time that can be restored, or zero if there is none.
func backupEnd(b *engine.ObjectBackup) time.Time {
	if b.Latest.IsZero() && len(b.Ranges) > 0 {
		return b.Ranges[len(b.Ranges)-1].To
	}
	return b.Latest
}

// withRestoreRemedy adds the setting that lets a failed restore succeed.
func withRestoreRemedy(err error) error {
	switch {
	case errors.Is(err, engine.ErrAmbiguousBackup):
		return fmt.Errorf("%w; set restore-store-id to one of them", err)
	case errors.Is(err, engine.ErrMissingObjects):
		return fmt.Errorf("%w; to restore the remaining data, set restore-allow-missing", err)
	case errors.Is(err, engine.ErrNotRecoverable) && !errors.Is(err, engine.ErrNoTimeRange):
		return fmt.Errorf("%w; set restore-time to a time within a recoverable range", err)
	}
	return err
}
