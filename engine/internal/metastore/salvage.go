package metastore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"

	"go.etcd.io/bbolt"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// CheckPresent fails if the file is missing or empty although the directory has a WAL, which is created later.
func CheckPresent(fsys vfs.FS, dir string) error {
	name := datadir.MetaPath(fsys, dir)
	fi, err := fsys.Stat(name)
	if !datadir.OnDisk(fsys) || err == nil && fi.Size() > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) || !datadir.Exists(fsys, filepath.Join(dir, "wal")) {
		return nil
	}
	return &model.CorruptionError{Path: name, Err: errors.New("the file is missing or empty")}
}

// Salvaged is the readable part of a corrupt store.
type Salvaged struct{ state }

// Len returns the numbers of metadata entries and records.
func (s *Salvaged) Len() (metadata, records int) { return len(s.metadata), len(s.records) }

// Salvage returns the error that opening the store of a closed directory would return. It works on a copy. If
// the file is corrupt or missing, rest is its readable part, which must replace it.
func Salvage(fsys vfs.FS, dir string) (rest *Salvaged, err error) {
	if !datadir.OnDisk(fsys) {
		_, err := (&plainFile{fs: fsys, name: datadir.MetaPath(fsys, dir)}).load()
		if model.IsDamage(err) {
			rest = &Salvaged{newState()}
		}
		return rest, err
	}
	if err := CheckPresent(fsys, dir); err != nil {
		return &Salvaged{newState()}, err
	}
	tmp, err := os.MkdirTemp("", "strandline-meta-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	name, copied := filepath.Join(dir, "meta.db"), filepath.Join(tmp, "meta.db")
	if err := copyFile(name, copied); errors.Is(err, fs.ErrNotExist) {
		return &Salvaged{newState()}, nil // it was never created
	} else if err != nil {
		return nil, err
	}
	b, _, err := loadBolt(vfs.OS{}, copied)
	if err == nil {
		return nil, b.close()
	}
	var corruption *model.CorruptionError
	if !errors.As(err, &corruption) {
		return nil, err
	}
	if err := copyFile(name, copied+"2"); err != nil {
		return nil, err
	}
	return salvageBolt(copied + "2"), &model.CorruptionError{Path: name, Offset: corruption.Offset, Err: corruption.Err}
}

func copyFile(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// salvageBolt returns the readable part of a corrupt file. Values have checksums but pages do not, so a corrupt
// page can hide the rest of its bucket.
func salvageBolt(file string) *Salvaged {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	s := Salvaged{newState()}
	guarded := func(read func()) {
		defer func() { _ = recover() }() // bbolt panics on a corrupt page
		read()
	}
	var db *bbolt.DB
	guarded(func() { db, _ = bbolt.Open(file, 0o600, &bbolt.Options{ReadOnly: true}) })
	if db == nil {
		return &s
	}
	ages := map[string]*timing.Age{}
	positions := map[string]position{}
	guarded(func() { salvageBucket(db, bucketMetadata, s.metadata) })
	guarded(func() { salvageBucket(db, bucketRecords, s.records) })
	guarded(func() { salvageBucket(db, bucketPosition, positions) })
	guarded(func() { salvageBucket(db, bucketAge, ages) })
	guarded(func() { _ = db.Close() })
	s.position, s.age = positions[string(keyPosition)], ages[string(keyAge)]
	for _, r := range s.records { // a revision must not be reused
		s.position.Rev = max(s.position.Rev, r.Rev)
	}
	return &s
}

func salvageBucket[V any](db *bbolt.DB, name []byte, into map[string]V) {
	tx, err := db.Begin(false)
	if err != nil {
		return
	}
	defer func() { _ = tx.Rollback() }()
	bucket := tx.Bucket(name)
	if bucket == nil {
		return
	}
	c, seen := bucket.Cursor(), 0
	for k, v := c.First(); k != nil && seen < 1<<24; k, v = c.Next() { // a corrupt page may form a cycle
		var x V
		if seen++; decodeValue(v, &x) == nil {
			into[string(k)] = x
		}
	}
}

// Replace writes the salvaged contents in place of the corrupt file, and keeps a copy of that.
func (s *Salvaged) Replace(fsys vfs.FS, dir string) (err error) {
	name := datadir.MetaPath(fsys, dir)
	if err := vfs.KeepCopy(fsys, name, datadir.CorruptSuffix); err != nil {
		return err
	}
	c := &change{position: &s.position, age: s.age}
	for _, md := range s.metadata {
		c.metadata = append(c.metadata, md)
	}
	for _, r := range s.records {
		c.records = append(c.records, r)
	}
	if !datadir.OnDisk(fsys) {
		return (&plainFile{fs: fsys, name: name}).save(c, func() *state { return &s.state })
	}
	tmp, err := os.MkdirTemp("", "strandline-meta-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	fresh := filepath.Join(tmp, "meta.db")
	b, _, err := loadBolt(vfs.OS{}, fresh)
	if err != nil {
		return err
	}
	if err := errors.Join(b.save(c, nil), b.close()); err != nil {
		return err
	}
	contents, err := os.ReadFile(fresh)
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, name, contents)
}

// copiedFile is a temporary copy that close deletes.
type copiedFile struct {
	*boltFile
	dir string
}

func (c *copiedFile) close() error { return errors.Join(c.boltFile.close(), os.RemoveAll(c.dir)) }

// loadCopy is loadBolt for an overlay of the operating system's file system, to which bbolt cannot write.
func loadCopy(fsys vfs.FS, file string) (file, state, error) {
	tmp, err := os.MkdirTemp("", "strandline-meta-")
	if err != nil {
		return nil, state{}, err
	}
	copied := filepath.Join(tmp, "meta.db")
	contents, err := vfs.ReadFile(fsys, file)
	if err == nil {
		err = os.WriteFile(copied, contents, 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, state{}, errors.Join(err, os.RemoveAll(tmp))
	}
	b, s, err := loadBolt(vfs.OS{}, copied)
	if err != nil {
		return nil, state{}, errors.Join(err, os.RemoveAll(tmp))
	}
	return &copiedFile{b, tmp}, s, nil
}
