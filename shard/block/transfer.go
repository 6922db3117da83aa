package block

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/strandline-db/strandline/shard/internal/storage"
)

// transfer is get for background work. It resumes an interrupted response for as long as each attempt
// receives data, and accepts any transfer rate.
func (b *Bucket) transfer(ctx context.Context, key string, buf []byte, off int64) error {
	if b == nil {
		return &objectError{key, errNoBucket}
	}
	for len(buf) > 0 {
		n, err := b.receive(ctx, key, buf, off)
		if ctx.Err() != nil {
			return storage.Cause(ctx)
		}
		if n == 0 {
			return &objectError{key, err}
		}
		buf, off = buf[n:], off+int64(n)
	}
	return nil
}

// receive makes one request, and returns an error unless it has filled buf.
func (b *Bucket) receive(ctx context.Context, key string, buf []byte, off int64) (n int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(transferStall, cancel)
	defer func() {
		if !stalled.Stop() && err != nil {
			err = fmt.Errorf("timed out after %s without progress", transferStall)
		}
	}()
	body, err := b.store.Get(ctx, key, off, int64(len(buf)))
	if err != nil {
		return 0, err
	}
	defer body.Close()
	for n < len(buf) {
		more, err := body.Read(buf[n:])
		if n += more; err != nil && n < len(buf) {
			return n, fmt.Errorf("incomplete response: %w", err)
		}
		if more > 0 {
			stalled.Reset(transferStall)
		}
	}
	return n, nil
}

// Copy is Download for an object whose SHA-256 is unknown. The caller must verify the result.
func (b *Bucket) Copy(ctx context.Context, w io.Writer, key string, size int64) error {
	buf := make([]byte, min(size, sequentialBytes))
	for off := int64(0); off < size; off += sequentialBytes {
		part := buf[:min(size-off, sequentialBytes)]
		if err := b.transfer(ctx, key, part, off); err != nil {
			return err
		}
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// Meta reads the description of a block in the object store, with three requests. An object that is not a
// valid block causes a model.CorruptionError.
func (b *Bucket) Meta(ctx context.Context, key string, size int64) (_ Meta, err error) {
	r := &Reader{f: boundFile{objectFile{b, key, size}, ctx}, state: &state{path: key}}
	if r.dec, err = newDecoder(); err != nil {
		return Meta{}, err
	}
	if r.toc, err = r.findTOC(size); err == nil && r.Tiered() {
		err = r.corrupt(0, errMagic)
	}
	if err == nil {
		_, err = r.readContents()
	}
	return r.meta, err
}

// objectFile is an object as a storage.Readable.
type objectFile struct {
	bucket *Bucket
	key    string
	size   int64
}

// ReadAt implements storage.Readable.
func (f objectFile) ReadAt(ctx context.Context, b []byte, off int64) (int, error) {
	if err := f.bucket.transfer(ctx, f.key, b, off); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Size implements storage.Readable.
func (f objectFile) Size() int64 { return f.size }

// Close implements storage.Readable.
func (objectFile) Close() error { return nil }
