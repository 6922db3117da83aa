package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/strandline-db/strandline/shard/objstore"
)

var errChanged = errors.New("the object was replaced during the download")

// Get implements objstore.Store.
func (s *store) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if err := objstore.CheckKey(key); err != nil {
		return nil, err
	}
	if off < 0 || length < objstore.ToEnd {
		return nil, fmt.Errorf("%s: invalid range of %d bytes at offset %d", s.url(key), length, off)
	}
	d := &download{ctx: ctx, store: s, key: key, off: off, left: length}
	var err error
	if d.left == objstore.ToEnd && off > 0 { // the response to an open range cannot be verified on every service
		err = d.requestSize()
	}
	if err == nil && d.left != 0 {
		err = s.retry(ctx, d.request)
	}
	if err == nil && d.left == objstore.ToEnd { // the response has no Content-Length
		err = d.requestSize()
	}
	if err != nil {
		_ = d.Close()
		return nil, s.finish(ctx, opGet, key, err)
	}
	return d, nil
}

// download reads a range of one version of an object. If the connection breaks, it requests the
// remaining bytes. Each read has its own retry period, so a download that makes progress never fails.
type download struct {
	ctx       context.Context
	store     *store
	key       string
	off, left int64         // left is objstore.ToEnd while the size is unknown
	version   string        // from the first response
	body      io.ReadCloser // nil between connections
	err       error         // the result of all further reads
}

// checkVersion fails if a response describes another version than the earlier ones. If-Match would
// not be enough, because some services ignore it.
func (d *download) checkVersion(info minio.ObjectInfo) error {
	version := cmp.Or(info.ETag, info.LastModified.String())
	if d.version = cmp.Or(d.version, version); d.version != version {
		return errChanged
	}
	return nil
}

func (d *download) requestSize() error {
	info, err := d.store.head(d.ctx, d.key)
	if err != nil {
		return err
	}
	if d.left = info.Size - d.off; d.left < 0 {
		return fmt.Errorf("offset %d is outside the object's %d bytes", d.off, info.Size)
	}
	return d.checkVersion(info)
}

func (d *download) request() error {
	var o minio.GetObjectOptions
	span := fmt.Sprintf("%d-%d", d.off, d.off+d.left-1)
	if d.left != objstore.ToEnd {
		o.Set("Range", "bytes="+span)
	}
	body, info, header, err := d.store.client.GetObject(d.ctx, d.store.bucket, d.store.prefix+d.key, o)
	if err != nil {
		return err
	}
	// Some services respond to a range request with status 200, the range's bytes and no Content-Range.
	got := header.Get("Content-Range")
	switch err = d.checkVersion(info); {
	case err != nil:
	case d.left == objstore.ToEnd:
		d.left = info.Size
	case got != "" && !strings.HasPrefix(got, "bytes "+span+"/"), got == "" && info.Size != d.left:
		err = fmt.Errorf("requested bytes %s, but the response has %d bytes and the Content-Range %q", span, info.Size, got)
	}
	if err != nil {
		_ = body.Close()
		return permanentError{err}
	}
	d.body = body
	return nil
}

func (d *download) Read(b []byte) (n int, _ error) {
	switch {
	case d.left == 0:
		return 0, io.EOF
	case d.err != nil || len(b) == 0:
		return 0, d.err
	}
	b = b[:min(int64(len(b)), d.left)]
	d.err = d.store.finish(d.ctx, opGet, d.key, d.store.retry(d.ctx, func() (err error) {
		if d.body == nil {
			if err := d.request(); err != nil {
				return err
			}
		}
		if n, err = d.body.Read(b); err != nil {
			_ = d.body.Close()
			d.body = nil
		}
		if n > 0 || err == nil {
			return nil
		}
		return fmt.Errorf("incomplete response: %w", err)
	}))
	d.store.metrics.downloaded.Add(float64(n))
	d.off, d.left = d.off+int64(n), d.left-int64(n)
	return n, d.err
}

func (d *download) Close() error {
	if d.err = http.ErrBodyReadAfterClose; d.body == nil {
		return nil
	}
	return d.body.Close()
}
