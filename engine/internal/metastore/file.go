package metastore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// boltFile stores each metadata entry, each record and the position as a separate value.
type boltFile struct{ db *bbolt.DB }

var (
	bucketMetadata = []byte("metadata")
	bucketRecords  = []byte("records")
	bucketPosition = []byte("place")
	bucketAge      = []byte("age")
	keyPosition    = []byte("place")
	keyAge         = []byte("age")
)

// loadBolt opens and reads a file. bbolt trusts its pages, which have no checksums, so corruption can cause a
// panic or a memory fault. If that happens in bbolt.Open, the file remains open.
func loadBolt(fsys vfs.FS, file string) (b *boltFile, s state, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	corrupt := func(why error) error { return &model.CorruptionError{Path: file, Err: why} }
	defer func() {
		if p := recover(); p != nil {
			b, err = nil, corrupt(fmt.Errorf("%v", p))
		}
	}()
	if err := createBolt(fsys, file); err != nil {
		return nil, s, err
	}
	db, err := bbolt.Open(file, 0o600, &bbolt.Options{Timeout: 5 * time.Second})
	var system *fs.PathError
	var errno syscall.Errno
	if errors.Is(err, berrors.ErrTimeout) || errors.As(err, &system) || errors.As(err, &errno) {
		return nil, s, fmt.Errorf("%s: %w", file, err)
	}
	if err != nil {
		return nil, s, corrupt(err)
	}
	b = &boltFile{db}
	if err = b.rewriteMetaPages(fsys); err == nil {
		s, err = b.load()
	}
	if err != nil {
		return nil, s, errors.Join(err, db.Close())
	}
	return b, s, nil
}

// createBolt atomically creates an empty file if there is none. If bbolt created it in place, a power failure
// could leave a partial file that bbolt rejects.
func createBolt(fsys vfs.FS, file string) error {
	if fi, err := fsys.Stat(file); err == nil && fi.Size() > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tmp := file + vfs.TempSuffix
	if err := fsys.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(tmp, 0o600, nil)
	if err != nil {
		return fmt.Errorf("%s: %w", tmp, err)
	}
	if err := db.Close(); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, file); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(file))
}

// rewriteMetaPages makes the state with which the file was opened durable, before any change depends on it.
//
// The first two pages alternately refer to the last state. Its data was synced, but the meta page may not have
// been, because the process was killed or the sync failed. The page is then only in the page cache, possibly
// marked clean. On disk, the previous state is current, and the next commit overwrites its pages. Only a new
// write puts the meta page on disk.
func (b *boltFile) rewriteMetaPages(fsys vfs.FS) (err error) {
	f, err := fsys.OpenReadWrite(b.db.Path())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	heads := make([]byte, 2*b.db.Info().PageSize)
	if _, err := f.ReadAt(heads, 0); err != nil {
		return err
	}
	if _, err := f.WriteAt(heads, 0); err != nil {
		return err
	}
	return f.Sync()
}

func (b *boltFile) load() (s state, err error) {
	s = newState()
	if err := b.db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{bucketMetadata, bucketRecords, bucketPosition, bucketAge} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		s.trimmed, err = trimMetadata(tx)
		return err
	}); err != nil {
		return s, fmt.Errorf("%s: %w", b.db.Path(), err)
	}
	ages := map[string]*timing.Age{}
	err = b.db.View(func(tx *bbolt.Tx) error {
		return errors.Join(readBucket(tx, bucketMetadata, s.metadata), readBucket(tx, bucketRecords, s.records),
			readBucket(tx, bucketPosition, map[string]*position{string(keyPosition): &s.position}), readBucket(tx, bucketAge, ages))
	})
	if err != nil {
		return s, &model.CorruptionError{Path: b.db.Path(), Err: err}
	}
	s.age = ages[string(keyAge)]
	return s, nil
}

// trimMetadata discards the last keys of metadata that a release without a limit has stored. JSON makes
// an entry at most six times as large, so metadata within MaxMetadataBytes is never affected.
func trimMetadata(tx *bbolt.Tx) (trimmed bool, _ error) {
	var kept [][2][]byte // valid until the transaction ends
	c, size := tx.Bucket(bucketMetadata).Cursor(), 0
	k, v := c.First()
	for ; k != nil && size < 7*MaxMetadataBytes; k, v = c.Next() {
		kept, size = append(kept, [2][]byte{k, v}), size+1000+len(v)
	}
	if k == nil {
		return false, nil
	}
	deleteErr := tx.DeleteBucket(bucketMetadata) // deleting millions of keys would load their pages
	b, err := tx.CreateBucket(bucketMetadata)
	for i := 0; i < len(kept) && err == nil; i++ {
		err = b.Put(kept[i][0], kept[i][1])
	}
	return true, errors.Join(deleteErr, err)
}

// readBucket decodes a bucket's values into a map. If the map already has a pointer for a key, the value is
// decoded into its target. The order is checked, because a page that refers back to another would cause an
// endless loop.
func readBucket[V any](tx *bbolt.Tx, name []byte, into map[string]V) error {
	var last []byte
	return tx.Bucket(name).ForEach(func(k, v []byte) error {
		if last != nil && bytes.Compare(k, last) <= 0 {
			return fmt.Errorf("%s: key %q is out of order after %q", name, k, last)
		}
		last = k
		x := into[string(k)]
		if err := decodeValue(v, &x); err != nil {
			return fmt.Errorf("%s of %q: %w", name, k, err)
		}
		into[string(k)] = x
		return nil
	})
}

func (b *boltFile) save(c *change, _ func() *state) error {
	return b.db.Update(func(tx *bbolt.Tx) error {
		for _, md := range c.metadata {
			if md == Tombstone(md.Metric) {
				if err := tx.Bucket(bucketMetadata).Delete([]byte(md.Metric)); err != nil {
					return err
				}
			} else if err := putValue(tx, bucketMetadata, []byte(md.Metric), &md); err != nil {
				return err
			}
		}
		for i := range c.records {
			r := &c.records[i]
			if r.Value == nil {
				if err := tx.Bucket(bucketRecords).Delete([]byte(r.Key)); err != nil {
					return err
				}
			} else if err := putValue(tx, bucketRecords, []byte(r.Key), r); err != nil {
				return err
			}
		}
		if c.age != nil {
			if err := putValue(tx, bucketAge, keyAge, c.age); err != nil {
				return err
			}
		}
		if c.position == nil {
			return nil
		}
		return putValue(tx, bucketPosition, keyPosition, c.position)
	})
}

func putValue(tx *bbolt.Tx, bucket, key []byte, v any) error {
	b, err := encodeValue(v)
	if err != nil {
		return err
	}
	return tx.Bucket(bucket).Put(key, b)
}

func (b *boltFile) close() error { return b.db.Close() }

// plainFile stores everything in one file, which each change rewrites. It is for file systems that bbolt cannot
// use.
type plainFile struct {
	fs   vfs.FS
	name string
}

type plainContent struct {
	Metadata map[string]model.Metadata `json:"metadata"`
	Records  map[string]model.Record   `json:"records"`
	Position position                  `json:"place"`
	Age      *timing.Age               `json:"age"`
}

func (p *plainFile) load() (state, error) {
	b, err := vfs.ReadFile(p.fs, p.name)
	if errors.Is(err, fs.ErrNotExist) {
		return newState(), nil
	}
	c := plainContent{Metadata: map[string]model.Metadata{}, Records: map[string]model.Record{}}
	if err != nil {
		return state{}, fmt.Errorf("%s: %w", p.name, err)
	}
	if err := decodeValue(b, &c); err != nil {
		return state{}, &model.CorruptionError{Path: p.name, Err: err}
	}
	return state{metadata: c.Metadata, records: c.Records, position: c.Position, age: c.Age}, nil
}

func (p *plainFile) save(_ *change, after func() *state) error {
	s := after()
	b, err := encodeValue(&plainContent{s.metadata, s.records, s.position, s.age})
	if err != nil {
		return err
	}
	return vfs.WriteFile(p.fs, p.name, b)
}

func (*plainFile) close() error { return nil }

// encodeValue returns a CRC32C followed by the JSON encoding of v.
func encodeValue(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(binary.LittleEndian.AppendUint32(nil, header.Checksum(body)), body...), nil
}

func decodeValue(b []byte, v any) error {
	if len(b) < 4 || header.Checksum(b[4:]) != binary.LittleEndian.Uint32(b) {
		return errors.New("checksum mismatch")
	}
	return json.Unmarshal(b[4:], v)
}
