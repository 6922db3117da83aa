package engine

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"

	"go.etcd.io/bbolt"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// inMachine returns the machine's file system if fsys is that, or shows it.
func inMachine(fsys vfs.FS) bool {
	if o, ok := fsys.(*vfs.Overlay); ok {
		fsys = o.Base()
	}
	_, ok := fsys.(vfs.OS)
	return ok
}

// lostMeta fails if a folder has no metadata, or an empty file, although it has a log, which is
// made after that.
func lostMeta(fsys vfs.FS, dir string) error {
	name := metaName(fsys, dir)
	fi, err := fsys.Stat(name)
	if !inMachine(fsys) || err == nil && fi.Size() > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) || !datadir.Exists(fsys, filepath.Join(dir, "wal")) {
		return nil
	}
	return &model.CorruptionError{Path: name, Err: errors.New("the file is missing or empty")}
}

// tryMeta tells why the metadata of a closed folder would not open. It opens a copy, and leaves the
// metadata as it is. If that is damaged or missing, rest is what must take its place: all that can
// be read.
func tryMeta(fsys vfs.FS, dir string) (rest *metaState, err error) {
	if !inMachine(fsys) {
		_, err := (&plainMeta{fs: fsys, name: metaName(fsys, dir)}).load()
		if model.IsDamage(err) {
			s := newMetaState()
			rest = &s
		}
		return rest, err
	}
	if err := lostMeta(fsys, dir); err != nil {
		s := newMetaState()
		return &s, err
	}
	tmp, err := os.MkdirTemp("", "strandline-meta-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	name, copied := filepath.Join(dir, "meta.db"), filepath.Join(tmp, "meta.db")
	if err := copyFile(name, copied); errors.Is(err, fs.ErrNotExist) {
		s := newMetaState() // there was none yet
		return &s, nil
	} else if err != nil {
		return nil, err
	}
	b, _, err := loadBolt(vfs.OS{}, copied)
	if err == nil {
		return nil, b.close()
	}
	var damage *model.CorruptionError
	if !errors.As(err, &damage) {
		return nil, err
	}
	if err := copyFile(name, copied+"2"); err != nil {
		return nil, err
	}
	return salvageBolt(copied + "2"), &model.CorruptionError{Path: name, Offset: damage.Offset, Err: damage.Err}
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

// salvageBolt returns what can be read of a damaged file: values have checksums, its pages have
// none, so that one which is wrong may end the reading of its bucket.
func salvageBolt(file string) *metaState {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	s := newMetaState()
	guarded := func(read func()) {
		defer func() { _ = recover() }() // what bbolt makes of a damaged page
		read()
	}
	var db *bbolt.DB
	guarded(func() { db, _ = bbolt.Open(file, 0o600, &bbolt.Options{ReadOnly: true}) })
	if db == nil {
		return &s
	}
	ages := map[string]*age{}
	places := map[string]place{}
	guarded(func() { salvageBucket(db, bucketMetadata, s.known) })
	guarded(func() { salvageBucket(db, bucketRecords, s.records) })
	guarded(func() { salvageBucket(db, bucketPlace, places) })
	guarded(func() { salvageBucket(db, bucketAge, ages) })
	guarded(func() { _ = db.Close() })
	s.place, s.age = places[string(keyPlace)], ages[string(keyAge)]
	for _, r := range s.records { // a revision must not come again
		s.place.Rev = max(s.place.Rev, r.Rev)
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
	for k, v := c.First(); k != nil && seen < 1<<24; k, v = c.Next() { // a damaged page may refer back
		var x V
		if seen++; decodeValue(v, &x) == nil {
			into[string(k)] = x
		}
	}
}

func (r *recovery) loadMeta() error {
	rest, err := tryMeta(r.db.opts.FS, r.db.dir)
	if rest == nil {
		return err
	}
	r.meta = rest
	if err == nil {
		return nil
	}
	r.find(err, "all metric metadata except %d readable entries, and all records (such as alert subscriptions) except %d", len(rest.known), len(rest.records))
	return nil
}

// replaceMeta puts a state in the place of a damaged file, which is kept.
func replaceMeta(fsys vfs.FS, dir string, s *metaState) (err error) {
	name := metaName(fsys, dir)
	if err := vfs.KeepCopy(fsys, name, damagedSuffix); err != nil {
		return err
	}
	c := &metaChange{place: &s.place, age: s.age}
	for _, md := range s.known {
		c.described = append(c.described, md)
	}
	for _, r := range s.records {
		c.records = append(c.records, r)
	}
	if !inMachine(fsys) {
		return (&plainMeta{fs: fsys, name: name}).save(c, func() *metaState { return s })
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
	whole, err := os.ReadFile(fresh)
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, name, whole)
}

// copiedMeta is a copy that goes when it is closed.
type copiedMeta struct {
	*boltMeta
	dir string
}

func (c *copiedMeta) close() error { return errors.Join(c.boltMeta.close(), os.RemoveAll(c.dir)) }

// loadCopy is loadBolt for a view of the machine's file system, in which bbolt can't write.
func loadCopy(fsys vfs.FS, file string) (metaFile, metaState, error) {
	tmp, err := os.MkdirTemp("", "strandline-meta-")
	if err != nil {
		return nil, metaState{}, err
	}
	copied := filepath.Join(tmp, "meta.db")
	whole, err := vfs.ReadFile(fsys, file)
	if err == nil {
		err = os.WriteFile(copied, whole, 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, metaState{}, errors.Join(err, os.RemoveAll(tmp))
	}
	b, s, err := loadBolt(vfs.OS{}, copied)
	if err != nil {
		return nil, metaState{}, errors.Join(err, os.RemoveAll(tmp))
	}
	return &copiedMeta{b, tmp}, s, nil
}
