// Package s3 implements objstore.Store for Amazon S3 and compatible services.
//
// It uses only the features that such services have in common: unsigned payloads with Content-MD5,
// ranged GET and multipart uploads. A request is attempted up to three times, and an attempt fails if
// the connection makes no progress for stallTimeout. Errors never contain credentials.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	attempts     = 3
	stallTimeout = 20 * time.Second
)

// Options select a store.
type Options struct {
	// URL is s3://bucket/prefix, or file:///path for a directory.
	URL string
	// Endpoint is the URL of the service. Default: $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL or Amazon S3.
	Endpoint string
	// Region defaults to $AWS_REGION or $AWS_DEFAULT_REGION. Without one, it is requested from the service.
	Region string
	// InstanceCredentials allows requesting credentials from the EC2, ECS or EKS metadata service.
	InstanceCredentials bool
	// Registerer receives the request metrics. It may be nil.
	Registerer prometheus.Registerer

	stallTimeout time.Duration // for tests
}

// IsURL reports whether s is the URL of a store rather than a path.
func IsURL(s string) bool { return strings.Contains(s, "://") }

// Open returns the store. It sends no request, so it succeeds even if the store is unreachable.
func Open(o Options) (objstore.Store, error) {
	u, err := url.Parse(o.URL)
	switch {
	case err != nil || u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return nil, errors.New("the object store URL must be s3://bucket/prefix or file:///path, without credentials or parameters")
	case u.Scheme == "file" && u.Host == "" && u.Path != "":
		return objstore.NewDir(vfs.OS{}, u.Path), nil
	case u.Scheme != "s3":
		return nil, fmt.Errorf("%s: the object store URL must be s3://bucket/prefix or file:///path", o.URL)
	}
	s := &store{bucket: u.Host, prefix: strings.Trim(u.Path, "/"), metrics: newMetrics(o.Registerer)}
	if err := s3utils.CheckValidBucketName(s.bucket); err != nil {
		return nil, fmt.Errorf("%s: %w", o.URL, err)
	}
	if s.prefix != "" {
		if objstore.CheckKey(s.prefix) != nil {
			return nil, fmt.Errorf("%s: the prefix must not contain empty, . or .. elements", o.URL)
		}
		s.prefix += "/"
	}
	return s, s.connect(o)
}

type store struct {
	client         *minio.Core
	bucket, prefix string // the prefix is empty or ends in a slash
	credentials    *credentialChain
	metrics        *metrics
	bucketSeen     atomic.Bool // a request has shown that the bucket exists
}

var _ objstore.UploadAborter = (*store)(nil)

func (s *store) connect(o Options) error {
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return errors.New("the object store endpoint (or AWS_ENDPOINT_URL) must be an http or https URL without credentials or a path")
	}
	region := cmp.Or(o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	transport, err := newTransport(cmp.Or(o.stallTimeout, stallTimeout))
	if err != nil {
		return err
	}
	s.credentials = newCredentialChain(transport, region, o.InstanceCredentials)
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(s.credentials), Secure: endpoint.Scheme == "https", Region: region,
		Transport: &countingTransport{transport, s.metrics}, MaxRetries: attempts,
	})
	return err
}

// Put implements objstore.Store.
func (s *store) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	if size > 0 { // the client would send a short body, and retry
		if n, err := r.ReadAt(make([]byte, 1), size-1); n < 1 {
			return fmt.Errorf("read the contents of %s: %w", key, err)
		}
	}
	_, err := s.client.Client.PutObject(ctx, s.bucket, s.prefix+key, io.NewSectionReader(r, 0, size), size,
		minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: true})
	return s.finish(ctx, opPut, key, err)
}

// Stat implements objstore.Store.
func (s *store) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := objstore.CheckKey(key); err != nil {
		return objstore.Info{}, err
	}
	info, err := s.client.StatObject(ctx, s.bucket, s.prefix+key, minio.StatObjectOptions{})
	if errorCode(err) == minio.NoSuchKey && !s.bucketSeen.Load() {
		// The response to HEAD has no body, so it is the same for a missing bucket.
		body, _, _, getErr := s.client.GetObject(ctx, s.bucket, s.prefix+key, minio.GetObjectOptions{})
		if getErr == nil {
			_ = body.Close()
		}
		err = cmp.Or(getErr, err)
	}
	return objstore.Info{Key: key, Size: info.Size, Modified: info.LastModified}, s.finish(ctx, opStat, key, err)
}

// List implements objstore.Store.
func (s *store) List(ctx context.Context, prefix string, fn func(objstore.Info) error) error {
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}) {
		if o.Err != nil {
			return s.finish(ctx, opList, prefix, o.Err)
		}
		// Some services also list directories, or keys that only resemble the prefix.
		if key, ok := strings.CutPrefix(o.Key, s.prefix); ok && strings.HasPrefix(key, prefix) && objstore.CheckKey(key) == nil {
			if err := fn(objstore.Info{Key: key, Size: o.Size, Modified: o.LastModified}); err != nil {
				return err
			}
		}
	}
	return s.finish(ctx, opList, prefix, ctx.Err()) // cancellation ends the iteration without an error
}

// Delete implements objstore.Store.
func (s *store) Delete(ctx context.Context, key string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	err := s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
	if errorCode(err) == minio.NoSuchKey {
		err = nil
	}
	return s.finish(ctx, opDelete, key, err)
}

// AbortUploads implements objstore.UploadAborter.
func (s *store) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		var err error
		page, err = s.client.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, page.NextKeyMarker, page.NextUploadIDMarker, "", 1000)
		if code := errorCode(err); code == minio.NoSuchUpload || code == minio.NotImplemented {
			return nil
		} else if err != nil {
			return s.finish(ctx, opListUploads, prefix, err)
		}
		for _, u := range page.Uploads {
			key, ok := strings.CutPrefix(u.Key, s.prefix)
			if !ok || !strings.HasPrefix(key, prefix) || u.Initiated.IsZero() || !u.Initiated.Before(before) {
				continue
			}
			if err := s.client.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID); err != nil && errorCode(err) != minio.NoSuchUpload {
				return s.finish(ctx, opAbortUpload, key, err)
			}
		}
	}
	return nil
}
