package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The file BACKUP makes a directory a backup: see FORMAT.md. It is written last.
const (
	// A backup of split shards has its own version, because earlier releases check FORMAT only at startup.
	backupVersion, splitBackupVersion = 1, 2
)

// Backup describes a backup.
type Backup struct {
	Name string    `json:"name"`
	Made time.Time `json:"made"` // start time
	// Store is the ID of the store or cluster that made the backup. Early versions did not record it.
	Store  string `json:"store,omitempty"`
	Shards int    `json:"shards"`
	// BaseShards is the number of shards before the first split, or 0 if there was none.
	BaseShards  int `json:"baseShards,omitempty"`
	HashVersion int `json:"hashVersion"`
	// Indexes holds, for each shard, the index of the last log entry in the backup. Each shard has
	// its own sequence of indexes.
	Indexes []uint64 `json:"indexes"`
	// Revision is the revision of the records in the backup.
	Revision uint64             `json:"revision"`
	Files    []shard.CopiedFile `json:"files"` // all files except this description
	// UnreadBytes is the size of the blocks that were linked without being read. Only VerifyBackup proves that they
	// are still intact.
	UnreadBytes int64 `json:"unreadBytes,omitempty"`
}

// Bytes returns the size of all files.
func (b *Backup) Bytes() (n int64) {
	for i := range b.Files {
		n += b.Files[i].Size
	}
	return n
}

func (b *Backup) layout() model.Layout {
	return model.Layout{Base: cmp.Or(b.BaseShards, b.Shards), Shards: b.Shards}
}

func backupHeader() header.Format {
	return header.Format{Name: "backup manifest", Magic: "SLBK", Newest: splitBackupVersion, Invalid: ErrBackup}
}

func encodeBackup(x *Backup) ([]byte, error) {
	body, err := json.Marshal(x)
	if err != nil {
		return nil, err
	}
	if x.BaseShards > 0 {
		return backupHeader().Encode(splitBackupVersion, body), nil
	}
	return backupHeader().Encode(backupVersion, body), nil
}

func decodeBackup(name string, b []byte) (*Backup, error) {
	body, err := backupHeader().DecodeFile(name, b)
	if err != nil {
		return nil, err
	}
	bad := func(format string, args ...any) error {
		return backupHeader().Corrupt(name, header.Size, format, args...)
	}
	x := &Backup{}
	if err := json.Unmarshal(body, x); err != nil {
		return nil, bad("%v", err)
	}
	if x.Shards < 1 || x.Shards > maxShards || len(x.Indexes) != x.Shards {
		return nil, bad("%d shards with %d indexes", x.Shards, len(x.Indexes))
	}
	if x.BaseShards < 0 || x.BaseShards > x.Shards {
		return nil, bad("%d shards cannot result from splits of %d", x.Shards, x.BaseShards)
	}
	seen := map[string]bool{}
	for _, f := range x.Files {
		if !fs.ValidPath(f.Path) || f.Path == "." || f.Size < 0 || seen[f.Path] {
			return nil, bad("invalid file entry %q of %d bytes", f.Path, f.Size)
		}
		seen[f.Path] = true
	}
	if !seen[datadir.FormatName] || !seen[datadir.ImageName] {
		return nil, bad("%s or %s is missing", datadir.FormatName, datadir.ImageName)
	}
	return x, nil
}

// ReadBackup reads the description of a backup. It does not verify the backup's other files.
func ReadBackup(fsys vfs.FS, dir string) (*Backup, error) {
	fsys = orOS(fsys)
	name := path.Join(dir, datadir.BackupName)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s has no file %s, so it is not a backup or the backup is incomplete", ErrBackup, dir, datadir.BackupName)
	}
	if err != nil {
		return nil, err
	}
	return decodeBackup(name, b)
}

// readImage reads the metadata and records of a backup.
func readImage(fsys vfs.FS, dir string) (*MetaImage, error) {
	name := path.Join(dir, datadir.ImageName)
	b, err := vfs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	image := &MetaImage{}
	if err := metastore.DecodeImage(b, image); err != nil {
		return nil, &model.CorruptionError{Path: name, Err: err}
	}
	return image, nil
}
