package engine

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The file BACKUP makes a folder a backup: see FORMAT.md. It is written last.
const (
	backupName  = "BACKUP"
	backupMagic = "SLBK"
	// A backup of split shards has its own version, because earlier releases check FORMAT only at startup.
	backupVersion, splitBackupVersion = 1, 2
	backupHead                        = 16
	imageName                         = "META" // the metadata and records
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

func encodeBackup(x *Backup) ([]byte, error) {
	body, err := json.Marshal(x)
	if err != nil {
		return nil, err
	}
	if x.BaseShards > 0 {
		return sealed(splitBackupVersion, body), nil
	}
	return sealed(backupVersion, body), nil
}

// sealed puts magic, version, length and checksum before a body.
func sealed(version uint32, body []byte) []byte {
	b := append([]byte(nil), backupMagic...)
	b = binary.LittleEndian.AppendUint32(b, version)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	crc := crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, body)
	return append(binary.LittleEndian.AppendUint32(b, crc), body...)
}

func decodeBackup(name string, b []byte) (*Backup, error) {
	bad := func(off int64, format string, args ...any) error {
		return &model.CorruptionError{Path: name, Offset: off, Err: fmt.Errorf("%w: "+format, append([]any{ErrBackup}, args...)...)}
	}
	switch {
	case len(b) < backupHead:
		return nil, bad(0, "the file is too short (%d bytes)", len(b))
	case string(b[:4]) != backupMagic:
		return nil, bad(0, "not a backup manifest")
	case !slices.Contains([]uint32{backupVersion, splitBackupVersion}, binary.LittleEndian.Uint32(b[4:])):
		return nil, bad(4, "unsupported version %d; if a newer version of strandline made the backup, use that version", binary.LittleEndian.Uint32(b[4:]))
	case int64(binary.LittleEndian.Uint32(b[8:])) != int64(len(b)-backupHead):
		return nil, bad(8, "the recorded length does not match the file size")
	}
	if crc := crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[backupHead:]); crc != binary.LittleEndian.Uint32(b[12:]) {
		return nil, bad(12, "checksum mismatch")
	}
	x := &Backup{}
	if err := json.Unmarshal(b[backupHead:], x); err != nil {
		return nil, bad(backupHead, "%v", err)
	}
	if x.Shards < 1 || x.Shards > maxShards || len(x.Indexes) != x.Shards {
		return nil, bad(backupHead, "%d shards with %d indexes", x.Shards, len(x.Indexes))
	}
	if x.BaseShards < 0 || x.BaseShards > x.Shards {
		return nil, bad(backupHead, "%d shards cannot result from splits of %d", x.Shards, x.BaseShards)
	}
	seen := map[string]bool{}
	for _, f := range x.Files {
		if !fs.ValidPath(f.Path) || f.Path == "." || f.Size < 0 || seen[f.Path] {
			return nil, bad(backupHead, "invalid file entry %q of %d bytes", f.Path, f.Size)
		}
		seen[f.Path] = true
	}
	if !seen[formatName] || !seen[imageName] {
		return nil, bad(backupHead, "%s or %s is missing", formatName, imageName)
	}
	return x, nil
}

// ReadBackup reads the description of a backup. It does not verify the backup's other files.
func ReadBackup(fsys vfs.FS, dir string) (*Backup, error) {
	name := path.Join(dir, backupName)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s has no file %s, so it is not a backup or the backup is incomplete", ErrBackup, dir, backupName)
	}
	if err != nil {
		return nil, err
	}
	return decodeBackup(name, b)
}

// readImage reads the metadata and records of a backup.
func readImage(fsys vfs.FS, dir string) (*MetaImage, error) {
	name := path.Join(dir, imageName)
	b, err := vfs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	image := &MetaImage{}
	if err := decodeValue(b, image); err != nil {
		return nil, &model.CorruptionError{Path: name, Err: err}
	}
	return image, nil
}
