package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// format is the contents of the file FORMAT, which determines the shard of each series. Once there is
// data, only Version and Shards change, and only upwards.
type format struct {
	Version     int    `json:"version"`
	Shards      int    `json:"shards"`
	BaseShards  int    `json:"baseShards,omitempty"` // before the first split; 0 if there was none
	HashVersion int    `json:"hashVersion"`
	PairLabel   string `json:"pairLabel,omitempty"`
}

const (
	formatName    = "FORMAT"
	formatVersion = 1 // of a folder whose log has what every version understands; see LevelFirst
)

// hashVersion says how series are placed: by all labels, or by all but one. A binary that
// does not know of the second refuses the folder.
func hashVersion(pairLabel string) int {
	if pairLabel == "" {
		return model.HashVersion
	}
	return model.PairHashVersion
}

// loadFormat reads the folder's format, or gives a new folder one.
func (db *DB) loadFormat() error {
	name := path.Join(db.dir, formatName)
	b, err := vfs.ReadFile(db.opts.FS, name)
	if errors.Is(err, fs.ErrNotExist) {
		// It is there before any shard is.
		if _, serr := db.opts.FS.Stat(path.Join(db.dir, "shards")); !errors.Is(serr, fs.ErrNotExist) {
			return errors.Join(&model.CorruptionError{Path: name, Err: fmt.Errorf("%w; %s", err, formatRemedy)}, serr)
		}
		db.baseShards, db.pairLabel = db.opts.Shards, db.opts.PairLabel
		return db.writeFormat(db.layout(), LevelFirst)
	}
	if err != nil {
		return err
	}
	f, err := parseFormat(b)
	if err != nil {
		return &model.CorruptionError{Path: name, Err: err}
	}
	db.opts.Shards, db.baseShards, db.pairLabel = f.Shards, cmp.Or(f.BaseShards, f.Shards), f.PairLabel
	db.level.Store(int32(f.Version - formatVersion))
	if limit := db.opts.MaxLevel; limit != nil && *limit < f.Version-formatVersion {
		db.opts.Logger.Warn("the data directory is already above max-feature-level; the level cannot be lowered, but will not be raised further",
			"level", f.Version-formatVersion, "max_feature_level", *limit)
	}
	if f.PairLabel != db.opts.PairLabel && db.opts.PairLabel != "" {
		db.opts.Logger.Info("replica-label differs from the value that the data directory was created with; HA pairs are deduplicated at query time but not on disk",
			"created_with", f.PairLabel, "setting", db.opts.PairLabel)
	}
	return nil
}

// format returns the contents of this directory's FORMAT file at a feature level.
func (db *DB) format(level int) ([]byte, error) {
	return encodeFormat(db.layout(), db.pairLabel, level)
}

func encodeFormat(l model.Layout, pairLabel string, level int) ([]byte, error) {
	f := format{Version: formatVersion + level, Shards: l.Shards, HashVersion: hashVersion(pairLabel), PairLabel: pairLabel}
	if l.Base != l.Shards {
		f.BaseShards = l.Base
	}
	b, err := json.Marshal(f)
	return vfs.Seal(b), err
}

func (db *DB) writeFormat(l model.Layout, level int) error {
	b, err := encodeFormat(l, db.pairLabel, level)
	if err != nil {
		return err
	}
	return vfs.WriteFile(db.opts.FS, path.Join(db.dir, formatName), b)
}

// formatRemedy is what to do about a FORMAT that can't be used.
const formatRemedy = "the file may be corrupt or missing: copy it from a backup of this data directory or from another node of the same cluster; " +
	"if a newer version of strandline wrote the directory, run that version"

func parseFormat(b []byte) (f format, err error) {
	if err := errors.Join(vfs.CheckSeal(b), json.Unmarshal(b, &f)); err != nil {
		return f, fmt.Errorf("%w; %s", err, formatRemedy)
	}
	switch {
	case f.Version < formatVersion || f.Version > formatVersion+LevelNewest:
		return f, fmt.Errorf("data format %d: %w; %s", f.Version, model.ErrVersion, formatRemedy)
	case f.HashVersion != hashVersion(f.PairLabel):
		return f, fmt.Errorf("hash version %d is unsupported or incompatible with the replica label %q; %s", f.HashVersion, f.PairLabel, formatRemedy)
	case f.Shards < 1 || f.Shards > maxShards:
		return f, fmt.Errorf("the shard count %d is not between 1 and 1024; %s", f.Shards, formatRemedy)
	case f.BaseShards < 0 || f.BaseShards > f.Shards:
		return f, fmt.Errorf("the initial shard count %d is not between 1 and %d; %s", f.BaseShards, f.Shards, formatRemedy)
	}
	return f, nil
}

// PairLabel returns the HA replica label that is ignored when series are assigned to shards, or ""
// if there is none.
func (r *Replicas) PairLabel() string { return r.db.pairLabel }

// AdoptPairLabel sets the HA replica label of an empty data directory to that of the cluster it is
// joining. Only a Committer that has not started yet may call it.
func (r *Replicas) AdoptPairLabel(label string) error {
	if r.db.pairLabel == label {
		return nil
	}
	r.db.opts.Logger.Info("adopting the cluster's replica-label for the data directory", "label", label, "instead_of", r.db.pairLabel)
	r.db.pairLabel = label
	return r.db.writeFormat(r.db.layout(), r.Level())
}
