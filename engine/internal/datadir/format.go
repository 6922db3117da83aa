package datadir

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

// Format is the content of the FORMAT file, which determines the shard of each series. Once there is
// data, only Level and Layout.Shards change, and only upwards.
type Format struct {
	Layout    model.Layout
	PairLabel string
	Level     int // the feature level
}

type formatFile struct {
	Version     int    `json:"version"`
	Shards      int    `json:"shards"`
	BaseShards  int    `json:"baseShards,omitempty"` // before the first split; 0 if there was none
	HashVersion int    `json:"hashVersion"`
	PairLabel   string `json:"pairLabel,omitempty"`
}

const (
	MaxShards = 1024
	// LevelFloor is the feature level that every write requires, and LevelNewest the highest that this binary supports.
	LevelFloor    = 12
	LevelNewest   = 12
	formatVersion = 1 // at feature level 0
)

// HashVersion identifies how series are assigned to shards: by all labels, or by all except the replica
// label. A binary that does not support the second rejects the directory.
func HashVersion(pairLabel string) int {
	if pairLabel == "" {
		return model.HashVersion
	}
	return model.PairHashVersion
}

// ReadFormat reads the FORMAT file of dir. It returns nil for a new directory.
func ReadFormat(fsys vfs.FS, dir string) (*Format, error) {
	name := path.Join(dir, FormatName)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		// The file is written before any shard.
		if _, serr := fsys.Stat(path.Join(dir, "shards")); !errors.Is(serr, fs.ErrNotExist) {
			return nil, errors.Join(&model.CorruptionError{Path: name, Err: fmt.Errorf("%w; %s", err, formatRemedy)}, serr)
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	f, err := parseFormat(b)
	if err != nil {
		return nil, &model.CorruptionError{Path: name, Err: err}
	}
	return &Format{model.Layout{Base: cmp.Or(f.BaseShards, f.Shards), Shards: f.Shards}, f.PairLabel, f.Version - formatVersion}, nil
}

// Encode returns the contents of the file.
func (f Format) Encode() []byte {
	file := formatFile{Version: formatVersion + f.Level, Shards: f.Layout.Shards, HashVersion: HashVersion(f.PairLabel), PairLabel: f.PairLabel}
	if f.Layout.Base != f.Layout.Shards {
		file.BaseShards = f.Layout.Base
	}
	b, _ := json.Marshal(file) // Numbers and strings cannot fail.
	return vfs.AddChecksum(b)
}

// Write durably replaces the file in dir.
func (f Format) Write(fsys vfs.FS, dir string) error {
	return vfs.WriteFile(fsys, path.Join(dir, FormatName), f.Encode())
}

// formatRemedy is appended to the errors about an unusable FORMAT file.
const formatRemedy = "the file may be corrupt or missing: copy it from a backup of this data directory or from another node of the same cluster; " +
	"if a newer version of strandline wrote the directory, run that version"

func parseFormat(b []byte) (f formatFile, err error) {
	if err := errors.Join(vfs.VerifyChecksum(b), json.Unmarshal(b, &f)); err != nil {
		return f, fmt.Errorf("%w; %s", err, formatRemedy)
	}
	switch {
	case f.Version < formatVersion || f.Version > formatVersion+LevelNewest:
		return f, fmt.Errorf("data format %d: %w; %s", f.Version, model.ErrVersion, formatRemedy)
	case f.HashVersion != HashVersion(f.PairLabel):
		return f, fmt.Errorf("hash version %d is unsupported or incompatible with the replica label %q; %s", f.HashVersion, f.PairLabel, formatRemedy)
	case f.Shards < 1 || f.Shards > MaxShards:
		return f, fmt.Errorf("the shard count %d is not between 1 and 1024; %s", f.Shards, formatRemedy)
	case f.BaseShards < 0 || f.BaseShards > f.Shards:
		return f, fmt.Errorf("the initial shard count %d is not between 1 and %d; %s", f.BaseShards, f.Shards, formatRemedy)
	}
	return f, nil
}
