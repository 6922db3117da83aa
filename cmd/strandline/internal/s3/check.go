package s3

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/objstore"
)

// CheckAccess tries each operation that a server needs on a small temporary object, and returns every
// failure.
func CheckAccess(ctx context.Context, s objstore.Store) error {
	const contents = "Written by strandline check config. Safe to delete.\n"
	key := "access-check-" + rand.Text()
	putErr := s.Put(ctx, key, strings.NewReader(contents), int64(len(contents)))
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
		if err == nil && string(part) != contents[11:21] {
			err = fmt.Errorf("a range request for %s returned the wrong bytes", key)
		}
		errs = append(errs, err)
	}
	errs = append(errs, listErr, s.Delete(ctx, key))
	if aborter, ok := s.(objstore.UploadAborter); ok {
		errs = append(errs, aborter.AbortUploads(ctx, key, time.Time{}))
	}
	return errors.Join(errs...)
}
