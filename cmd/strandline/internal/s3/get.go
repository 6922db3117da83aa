package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/strandline-db/strandline/shard/objstore"
)

// Get implements objstore.Store.
func (s *store) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if err := objstore.CheckKey(key); err != nil {
		return nil, err
	}
	if length == objstore.ToEnd && off > 0 { // the response to an open range cannot be verified on every service
		info, err := s.Stat(ctx, key)
		if err != nil {
			return nil, err
		}
		if length = info.Size - off; length < 0 {
			return nil, fmt.Errorf("%s: offset %d is outside the object's %d bytes", s.url(key), off, info.Size)
		}
	}
	if off < 0 || length < objstore.ToEnd {
		return nil, fmt.Errorf("%s: invalid range of %d bytes at offset %d", s.url(key), length, off)
	}
	if length == 0 {
		return http.NoBody, nil
	}
	d := &download{ctx: ctx, store: s, key: key, off: off, left: length}
	if err := d.request(); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads a range of an object. If the connection breaks, it requests the remaining bytes.
type download struct {
	ctx       context.Context
	store     *store
	key       string
	off, left int64 // left is objstore.ToEnd while the size is unknown
	body      io.ReadCloser
	requests  int
}

func (d *download) request() error {
	var o minio.GetObjectOptions
	span := fmt.Sprintf("%d-%d", d.off, d.off+d.left-1)
	if d.left != objstore.ToEnd {
		o.Set("Range", "bytes="+span)
	}
	d.requests++
	body, info, header, err := d.store.client.GetObject(d.ctx, d.store.bucket, d.store.prefix+d.key, o)
	if err != nil {
		return d.store.finish(d.ctx, opGet, d.key, err)
	}
	// Some services respond to a range request with status 200, the range's bytes and no Content-Range.
	got := header.Get("Content-Range")
	switch {
	case d.left == objstore.ToEnd:
		d.left = info.Size
	case got != "" && !strings.HasPrefix(got, "bytes "+span+"/"), got == "" && info.Size != d.left:
		err = fmt.Errorf("requested bytes %s, but the response has %d bytes and the Content-Range %q", span, info.Size, got)
		return errors.Join(d.store.finish(d.ctx, opGet, d.key, err), body.Close())
	}
	if d.body = body; d.left >= 0 {
		d.body = objstore.Exactly(body, d.left)
	}
	return d.store.finish(d.ctx, opGet, d.key, nil)
}

func (d *download) Read(b []byte) (int, error) {
	for {
		n, err := d.body.Read(b)
		d.store.metrics.downloaded.Add(float64(n))
		if d.off += int64(n); d.left > 0 {
			d.left -= int64(n)
		}
		switch {
		case err == nil || errors.Is(err, io.EOF):
			return n, err
		case n > 0: // the next read reports the error again
			return n, nil
		case d.left <= 0 || d.requests == attempts || d.ctx.Err() != nil:
			return 0, d.store.finish(d.ctx, opGet, d.key, err)
		}
		broken := d.body
		if err := d.request(); err != nil {
			return 0, err
		}
		_ = broken.Close()
	}
}

func (d *download) Close() error { return d.body.Close() }
