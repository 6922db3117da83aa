package app

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/wal/vfs"
)

// scheduledName is the time layout of a scheduled backup's name. If another store has taken that
// name, a hyphen and the ID of this store follow it.
const scheduledName = "scheduled-20060102T150405Z"

// backupRetry is the delay before a failed backup is retried, unless the next one is due earlier.
const backupRetry = 10 * time.Minute

// schedule creates, verifies and prunes scheduled backups.
type schedule struct {
	cfg       *config.Config
	log       *slog.Logger
	db        *engine.DB
	member    *cluster.Node // nil on a standalone server
	succeeded prometheus.Gauge
	at, bytes prometheus.Gauge
}

// backupFeature creates backups according to backup-schedule.
type backupFeature struct {
	wiring.FeatureDefaults
	env *environment
}

// StartTasks implements wiring.Feature.
func (f *backupFeature) StartTasks(c *wiring.Core) (stop func()) {
	env := f.env
	if env.cfg.BackupSchedule == "" {
		return func() {}
	}
	gauge := func(name, help string) prometheus.Gauge {
		g := prometheus.NewGauge(prometheus.GaugeOpts{Name: "strandline_backup_" + name, Help: help})
		env.reg.MustRegister(g)
		return g
	}
	s := &schedule{cfg: env.cfg, log: env.log, db: c.DB, member: env.node.member(),
		succeeded: gauge("last_successful", "Whether the last scheduled backup was created and verified. 1 before the first backup."),
		at:        gauge("last_success_timestamp_seconds", "Start time of the last verified scheduled backup, in Unix seconds. 0 if there has been none since startup."),
		bytes:     gauge("last_bytes", "Size of the last verified scheduled backup in bytes, including files shared with other backups."),
	}
	s.succeeded.Set(1)
	return wiring.Background(s.run)
}

func (s *schedule) run(ctx context.Context) {
	for failed := false; ; {
		at, err := nextRun(s.cfg.BackupSchedule, time.Now())
		if err != nil {
			s.log.Error("scheduled backups stopped: backup-schedule has no next run time", "backup-schedule", s.cfg.BackupSchedule, "err", err)
			return
		}
		if again := time.Now().Add(backupRetry); failed && again.Before(at) {
			at = again
		}
		select {
		case <-time.After(time.Until(at)):
		case <-ctx.Done():
			return
		}
		err = s.backup(ctx, at)
		if failed = err != nil; failed && ctx.Err() == nil {
			s.succeeded.Set(0)
			s.log.Error("a scheduled backup failed and will be retried", "err", err)
		}
	}
}

// backup makes and verifies the backup that is due at the given time, and prunes old backups.
func (s *schedule) backup(ctx context.Context, at time.Time) error {
	o := admin.BackupOptions(s.member, s.cfg.BackupDir)
	o.Verify = true
	name := at.UTC().Format(scheduledName)
	b, err := s.create(ctx, name, o)
	if errors.Is(err, engine.ErrBackupExists) && s.madeByCluster(name, o) == nil {
		name += "-" + s.db.BackupStore(o)
		b, err = s.create(ctx, name, o)
	}
	if errors.Is(err, engine.ErrBackupExists) {
		if b := s.madeByCluster(name, o); b != nil {
			s.log.Info("another node has created the scheduled backup", "name", name)
			s.recordSuccess(b)
			return nil
		}
	}
	if err != nil {
		return err
	}
	s.recordSuccess(b)
	return s.prune(o, at)
}

func (s *schedule) recordSuccess(b *engine.Backup) {
	s.succeeded.Set(1)
	s.at.Set(float64(b.Made.Unix()))
	s.bytes.Set(float64(b.Bytes()))
}

// madeByCluster returns the named backup if a node of this server's cluster made it, and otherwise nil.
func (s *schedule) madeByCluster(name string, o *engine.BackupOptions) *engine.Backup {
	b, err := engine.ReadBackup(vfs.OS{}, filepath.Join(o.Dir, name))
	if err != nil || o.Store == "" || b.Store != o.Store {
		return nil
	}
	return b
}

// create makes a backup, after waiting for any other backup that is in progress.
func (s *schedule) create(ctx context.Context, name string, o *engine.BackupOptions) (*engine.Backup, error) {
	report := rate.Sometimes{Interval: backupRetry}
	for {
		if b, err := s.db.Backup(ctx, name, o); !errors.Is(err, engine.ErrBackupRuns) {
			return b, err
		}
		report.Do(func() { s.log.Info("a scheduled backup is waiting for another backup to finish", "name", name) })
		select {
		case <-time.After(rand.N(time.Second)): // Jitter keeps servers with the same schedule from starving each other.
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// prune removes this store's oldest scheduled backups. It ignores those dated after newest, which a
// wrong clock has named, because they would displace every new backup.
func (s *schedule) prune(o *engine.BackupOptions, newest time.Time) error {
	names, err := vfs.OS{}.List(o.Dir) // sorted, and so in time order
	if err != nil {
		return err
	}
	var own, others []string
	for _, name := range names {
		at, err := time.Parse(scheduledName, name[:min(len(name), len(scheduledName))])
		if err != nil || at.After(newest) {
			continue
		}
		// A backup that an operator has renamed or copied is no longer a scheduled one.
		b, err := engine.ReadBackup(vfs.OS{}, filepath.Join(o.Dir, name))
		if err != nil || b.Name != name || name != at.Format(scheduledName) && name != at.Format(scheduledName)+"-"+b.Store {
			continue
		}
		if s.db.OwnsBackup(b, o) {
			own = append(own, name)
		} else {
			others = append(others, name)
		}
	}
	if len(others) > 0 {
		s.log.Info("backup-dir contains scheduled backups of another store or an earlier version; they are not pruned", "count", len(others), "oldest", others[0])
	}
	for _, name := range own[:max(0, len(own)-s.cfg.BackupKeep)] {
		if err := s.db.RemoveBackup(name, o); errors.Is(err, engine.ErrWrongDirectory) {
			s.log.Warn("an old scheduled backup was not removed because it cannot be verified as this server's own", "err", err)
		} else if err != nil {
			return err
		} else {
			s.log.Info("an old scheduled backup was removed", "name", name, "backup-keep", s.cfg.BackupKeep)
		}
	}
	return nil
}
