// Package objstore is the interface between Strandline and an object store such as S3. Programs that
// embed the engine can implement [Store] for any service, and check their implementation with package
// objstoretest. [Dir] implements it on a file system.
//
// Strandline never changes the contents of a key and verifies everything that it reads. A store
// therefore needs no conditional writes, versioning or checksums. It must return an object as soon
// as Put has succeeded.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"
)

// Store stores objects by key. A key is a relative path with slashes, as defined by fs.ValidPath.
// All methods must be safe for concurrent use and return promptly when ctx is canceled.
type Store interface {
	// Put stores the first size bytes of r durably. Readers see either the whole object or none of
	// it. After an error, the object may or may not exist.
	Put(ctx context.Context, key string, r io.ReaderAt, size int64) error
	// Get returns a reader of length bytes from offset off, or of all bytes from off if length is
	// ToEnd. If fewer bytes are available, Get or the reader fails; the reader never ends early with
	// io.EOF. ctx also applies to the reads. The caller must close the reader.
	Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error)
	// Stat describes an object.
	Stat(ctx context.Context, key string) (Info, error)
	// List calls fn, in any order, for each object whose key starts with prefix. It stops at the
	// first error, including one from fn. A nil result means that the listing was complete.
	List(ctx context.Context, prefix string, fn func(Info) error) error
	// Delete removes an object. It succeeds if there is none.
	Delete(ctx context.Context, key string) error
}

// ToEnd is the length with which Store.Get reads the rest of an object.
const ToEnd = -1

// Info describes an object.
type Info struct {
	Key      string
	Size     int64
	Modified time.Time // by the store's clock
	// Archived is true if the object is in a storage class from which Get cannot read it.
	Archived bool
}

// UploadAborter is an optional interface of a Store whose interrupted uploads keep using space.
type UploadAborter interface {
	// AbortUploads discards the unfinished uploads of keys with the prefix that started before a time.
	AbortUploads(ctx context.Context, prefix string, before time.Time) error
}

// Errors that a Store wraps. Any other error is treated as temporary.
var (
	// ErrNotFound means that the store responded and has no object with the key. It must not be
	// used for a missing bucket.
	ErrNotFound = errors.New("object not found")
	// ErrArchived means that the object is in a storage class from which it cannot be read directly.
	ErrArchived = errors.New("object is archived")
	// ErrDenied means that the credentials are invalid or lack a permission.
	ErrDenied = errors.New("access denied")
)

// CheckKey returns an error if key is not a valid object key.
func CheckKey(key string) error {
	if key == "." || !fs.ValidPath(key) {
		return fmt.Errorf("invalid object key %q", key)
	}
	return nil
}

// ReadAt fills b from offset off of an object.
func ReadAt(ctx context.Context, s Store, key string, b []byte, off int64) error {
	r, err := s.Get(ctx, key, off, int64(len(b)))
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := io.ReadFull(Exactly(r, int64(len(b))), b); err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

// ReadAll returns a whole object. It fails if the object is larger than maxSize.
func ReadAll(ctx context.Context, s Store, key string, maxSize int64) ([]byte, error) {
	r, err := s.Get(ctx, key, 0, ToEnd)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, maxSize+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	if int64(len(b)) > maxSize {
		return nil, fmt.Errorf("read %s: the object is larger than the maximum of %d bytes", key, maxSize)
	}
	return b, nil
}

// Exactly returns a reader of the first n bytes of r, which fails with io.ErrUnexpectedEOF if r ends
// earlier. Closing it closes r.
func Exactly(r io.ReadCloser, n int64) io.ReadCloser {
	return &exactReader{io.LimitedReader{R: r, N: n}, r}
}

type exactReader struct {
	rest io.LimitedReader
	io.Closer
}

func (r *exactReader) Read(b []byte) (int, error) {
	n, err := r.rest.Read(b)
	if errors.Is(err, io.EOF) && r.rest.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
