package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/repair"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// backup serves POST /api/v1/admin/backup.
func (s *storage) backup(ctx context.Context, name string) (any, error) {
	return s.backupInto(ctx, s.cfg.BackupDir, name, false)
}

func (s *storage) backupOptions(dir string) *engine.BackupOptions {
	o := &engine.BackupOptions{Dir: dir}
	if c := s.cluster; c != nil {
		o.Store, o.Sync, o.Holds, o.Elsewhere, o.Skip = c.ClusterID(), c.SyncAll, c.Holds, c.CopyElsewhere, cluster.IsMapRecord
	}
	return o
}

func (s *storage) backupInto(ctx context.Context, dir, name string, skipHead bool) (any, error) {
	o := s.backupOptions(dir)
	o.SkipHead = skipHead
	b, err := s.db.Backup(ctx, name, o)
	kind := query.KindOf(err)
	switch {
	case err == nil:
		return b, nil
	case errors.Is(err, engine.ErrBackupName):
		kind = query.BadData
	case errors.Is(err, engine.ErrBackupRuns), errors.Is(err, engine.ErrBackupExists), errors.Is(err, cluster.ErrRefused):
		kind = query.Conflict
	case errors.Is(err, model.ErrReadOnly):
		kind = query.Unavailable
	}
	return nil, &query.Error{Kind: kind, Err: err}
}

// delete serves POST /api/v1/admin/tsdb/delete_series.
func (s *storage) delete(ctx context.Context, d *api.Deletion) error {
	err := s.db.Delete(ctx, d.Selectors, d.MinT, d.MaxT)
	switch {
	case errors.Is(err, engine.ErrBadDelete):
		return &query.Error{Kind: query.BadData, Err: err}
	case errors.Is(err, engine.ErrDeletes):
		return &query.Error{Kind: query.Conflict, Err: err}
	}
	return err
}

// previewDelete counts the stored samples that delete would remove, before HA deduplication.
func (s *storage) previewDelete(ctx context.Context, d *api.Deletion) (*api.Deleted, error) {
	if err := engine.CheckDelete(d.Selectors, d.MinT, d.MaxT); err != nil {
		return nil, &query.Error{Kind: query.BadData, Err: err}
	}
	reader := model.Reader(s.db)
	if s.cluster != nil {
		reader = s.cluster.Reader()
	}
	out, err := api.CountDeletion(ctx, reader, d)
	if err != nil {
		return nil, err
	}
	out.Bytes = int64(float64(out.Samples) * s.db.SampleBytes())
	return out, nil
}

// purge serves POST /api/v1/admin/tsdb/clean_tombstones.
func (s *storage) purge(ctx context.Context) error {
	if s.cluster != nil {
		return s.db.Purge(ctx, s.cluster.SyncAll)
	}
	return s.db.Purge(ctx, nil)
}

// snapshotsName is the subdirectory of the data directory for snapshots if backup-dir is not set.
const snapshotsName = "snapshots"

// snapshot serves POST /api/v1/admin/tsdb/snapshot: a backup that is named like a Prometheus snapshot.
func (s *storage) snapshot(ctx context.Context, skipHead bool) (string, error) {
	name := fmt.Sprintf("%s-%016x", time.Now().UTC().Format("20060102T150405Z0700"), rand.Int64())
	dir := s.cfg.BackupDir
	if dir == "" {
		dir = filepath.Join(s.cfg.Data, snapshotsName)
	}
	_, err := s.backupInto(ctx, dir, name, skipHead)
	return name, err
}

// releaseObjects serves POST /api/v1/admin/object_store/release.
func (s *storage) releaseObjects(ctx context.Context) (any, error) { return s.db.ReleaseGarbage(ctx) }

// recover serves POST /api/v1/admin/recover.
func (s *storage) recover(ctx context.Context, block string, confirmed bool) (any, error) {
	v, err := repair.Blocks(ctx, s.db, block, confirmed)
	switch {
	case errors.Is(err, engine.ErrBlockName), errors.Is(err, engine.ErrReplicated), errors.Is(err, fs.ErrNotExist):
		err = &query.Error{Kind: query.BadData, Err: err}
	case err != nil && query.KindOf(err) == query.Execution:
		err = &query.Error{Kind: query.Internal, Err: err}
	}
	return v, err
}
