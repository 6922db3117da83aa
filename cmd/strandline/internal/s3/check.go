package s3

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/strandline-db/strandline/shard/objstore"
)

const checkContents = "Written by strandline check config. Safe to delete.\n"

// CheckAccess tries each operation that a server needs on a small temporary object, and returns every
// failure.
func CheckAccess(ctx context.Context, s objstore.Store) error {
	key := "access-check-" + rand.Text()
	putErr := s.Put(ctx, key, strings.NewReader(checkContents), int64(len(checkContents)))
	if putErr != nil && !errors.Is(putErr, errPermission) {
		return putErr // the other operations would fail in the same way
	}
	errs := []error{putErr}
	listed := false
	listErr := s.List(ctx, key, func(info objstore.Info) error { listed = listed || info.Key == key; return nil })
	if putErr == nil {
		if listErr == nil && !listed {
			listErr = fmt.Errorf("the listing does not contain the new object %s", key)
		}
		part := make([]byte, 10)
		err := objstore.ReadAt(ctx, s, key, part, 11)
		if err == nil && string(part) != checkContents[11:21] {
			err = fmt.Errorf("a range request for %s returned the wrong bytes", key)
		}
		errs = append(errs, err)
		if bucket, ok := s.(*store); ok {
			errs = append(errs, bucket.checkMultipart(ctx, key))
			if err == nil {
				errs = append(errs, bucket.checkSettings(ctx, key))
			}
		}
	}
	errs = append(errs, listErr, s.Delete(ctx, key))
	if aborter, ok := s.(objstore.UploadAborter); ok {
		errs = append(errs, aborter.AbortUploads(ctx, key, time.Time{}))
	}
	if bucket, ok := s.(*store); ok && bucket.locationDenied.Load() { // minio-go ignores this and guesses the region
		errs = append(errs, fmt.Errorf("%w: %w s3:GetBucketLocation, unless object-store-region is set", objstore.ErrDenied, errPermission))
	}
	return errors.Join(errs...)
}

// checkMultipart aborts one multipart upload, and replaces the object with another one that has the
// configured storage class. Under SSE-KMS, such uploads need more permissions than a single PUT.
func (s *store) checkMultipart(ctx context.Context, key string) error {
	if !s.multipart() {
		return nil
	}
	var abortErr error
	u, err := s.startUpload(ctx, key, s.storageClass)
	if err == nil {
		// An upload that cannot be aborted is completed instead, so that it is not left behind.
		if abortErr = s.finish(ctx, opAbortUpload, key, u.abort(ctx)); abortErr == nil {
			u, err = s.startUpload(ctx, key, s.storageClass)
		}
	}
	if err == nil {
		err = u.send(ctx, strings.NewReader(checkContents), int64(len(checkContents)))
	}
	return errors.Join(abortErr, s.finish(ctx, opPut, key, err))
}

// checkSettings fails if the service has ignored the encryption or the storage class of the object.
func (s *store) checkSettings(ctx context.Context, key string) error {
	info, err := s.head(ctx, key)
	if err != nil {
		return s.finish(ctx, opStat, key, err)
	}
	var errs []error
	want := minio.PutObjectOptions{ServerSideEncryption: s.encryption}.Header().Get(encrypt.SseGenericHeader)
	if got := info.Headers.Get(encrypt.SseGenericHeader); want != "" && got != want {
		errs = append(errs, fmt.Errorf("the service ignores object-store-encryption: the test object has the encryption %s instead of %s", cmp.Or(got, "none"), want))
	}
	// Only the multipart upload is certain to have requested the class.
	if got := cmp.Or(info.StorageClass, "STANDARD"); s.storageClass != "" && got != s.storageClass && info.UserMetadata[uploadTokenKey] != "" {
		errs = append(errs, fmt.Errorf("the service ignores object-store-storage-class: the test object has the class %s instead of %s", got, s.storageClass))
	}
	return errors.Join(errs...)
}
