package s3

import (
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/strandline-db/strandline/shard/objstore"
)

const (
	// minPartBytes is the size of a part, and thus the progress that a broken connection can lose.
	minPartBytes = 8 << 20
	maxParts     = 10_000
	// minBilledBytes is the size for which infrequent-access classes charge at least.
	minBilledBytes = 128 << 10
	// cleanupTimeout limits the abort of a failed upload. AbortUploads discards the upload otherwise.
	cleanupTimeout = time.Second
	// uploadTokenKey names the metadata that identifies the multipart upload that created an object.
	uploadTokenKey = "Strandline-Upload"
)

func newEncryption(kind, kmsKeyID string) (encrypt.ServerSide, error) {
	switch kind {
	case "":
		return nil, nil
	case "sse-s3":
		return encrypt.NewSSE(), nil
	case "sse-kms":
		return encrypt.NewSSEKMS(kmsKeyID, nil)
	}
	return nil, fmt.Errorf("unknown encryption %q: expected sse-s3 or sse-kms", kind)
}

// classOf returns the storage class of a new object, or "" for the bucket's default. Most classes
// charge for a minimum size and duration, so they apply only to large blocks. Other objects are small
// or short-lived. engine/internal/bucket/FORMAT.md describes the keys.
func (s *store) classOf(key string, size int64) string {
	switch s.storageClass {
	case "STANDARD", "REDUCED_REDUNDANCY", "INTELLIGENT_TIERING":
		return s.storageClass
	}
	if size >= minBilledBytes && (strings.Contains(key, "/files/") || strings.Contains(key, "/tier/")) {
		return s.storageClass
	}
	return ""
}

// Put implements objstore.Store.
func (s *store) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	class := s.classOf(key, size)
	if size > minPartBytes && s.multipart() {
		u, err := s.startUpload(ctx, key, class)
		if err == nil {
			err = u.send(ctx, r, size)
		}
		return s.finish(ctx, opPut, key, err)
	}
	return s.finish(ctx, opPut, key, s.sendRange(ctx, r, 0, size, func(body io.Reader, sum string) error {
		_, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, body, size, sum, "",
			minio.PutObjectOptions{ServerSideEncryption: s.encryption, StorageClass: class, DisableContentSha256: true})
		return err
	}))
}

// multipart reports whether large objects are uploaded in parts. Like minio-go, the store does not do
// so for Google Cloud Storage, which needs additional permissions for it and accepts a PUT of any size.
func (s *store) multipart() bool { return !s3utils.IsGoogleEndpoint(*s.client.EndpointURL()) }

// sendRange calls request, with retries, for a range of r and its Content-MD5.
func (s *store) sendRange(ctx context.Context, r io.ReaderAt, off, size int64, request func(body io.Reader, sum string) error) error {
	hash := md5.New()
	if _, err := io.CopyN(hash, io.NewSectionReader(r, off, size), size); err != nil {
		return fmt.Errorf("read the contents: %w", err)
	}
	sum := base64.StdEncoding.EncodeToString(hash.Sum(nil))
	return s.retry(ctx, func() error { return request(io.NewSectionReader(r, off, size), sum) })
}

// upload is a multipart upload.
type upload struct {
	store          *store
	key, id, token string
}

func (s *store) startUpload(ctx context.Context, key, class string) (*upload, error) {
	u := &upload{store: s, key: key, token: rand.Text()}
	return u, s.retry(ctx, func() (err error) {
		u.id, err = s.client.NewMultipartUpload(ctx, s.bucket, s.prefix+key, minio.PutObjectOptions{
			ServerSideEncryption: s.encryption, StorageClass: class, UserMetadata: map[string]string{uploadTokenKey: u.token}})
		return err
	})
}

// send uploads the parts and completes the upload, or aborts it after an error. It sends one part at a
// time, so that they do not compete for a slow link, and retries each part individually.
func (u *upload) send(ctx context.Context, r io.ReaderAt, size int64) (err error) {
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
			defer cancel()
			_ = u.abort(ctx)
		}
	}()
	s, partBytes := u.store, max(minPartBytes, size/maxParts+1)
	var parts []minio.CompletePart
	for off := int64(0); off < size; off += partBytes {
		number, length := len(parts)+1, min(partBytes, size-off)
		var part minio.ObjectPart
		if err := s.sendRange(ctx, r, off, length, func(body io.Reader, sum string) (err error) {
			part, err = s.client.PutObjectPart(ctx, s.bucket, s.prefix+u.key, u.id, number, body, length,
				minio.PutObjectPartOptions{Md5Base64: sum, DisableContentSha256: true})
			return err
		}); err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	}
	err = s.retry(ctx, func() error {
		_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, s.prefix+u.key, u.id, parts, minio.PutObjectOptions{})
		return err
	})
	if errorCode(err) == minio.NoSuchUpload { // an earlier attempt may have succeeded without a response
		if info, headErr := s.head(ctx, u.key); headErr == nil && info.UserMetadata[uploadTokenKey] == u.token {
			return nil
		}
	}
	return err
}

func (u *upload) abort(ctx context.Context) error {
	s := u.store
	err := s.retry(ctx, func() error { return s.client.AbortMultipartUpload(ctx, s.bucket, s.prefix+u.key, u.id) })
	if errorCode(err) == minio.NoSuchUpload {
		return nil
	}
	return err
}

// AbortUploads implements objstore.UploadAborter.
func (s *store) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		keyMarker, idMarker := page.NextKeyMarker, page.NextUploadIDMarker
		err := s.retry(ctx, func() (err error) {
			page, err = s.client.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, keyMarker, idMarker, "", 1000)
			return err
		})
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
			if err := (&upload{store: s, key: key, id: u.UploadID}).abort(ctx); err != nil {
				return s.finish(ctx, opAbortUpload, key, err)
			}
		}
	}
	return nil
}
