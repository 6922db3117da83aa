package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/strandline-db/strandline/shard/objstore"
)

// errPermission distinguishes a missing permission from invalid credentials.
var errPermission = errors.New("the credentials need the permission")

// operation is a kind of request. Its value is used in errors and as a metric label.
type operation string

const (
	opPut         operation = "put"
	opGet         operation = "get"
	opStat        operation = "stat"
	opList        operation = "list"
	opDelete      operation = "delete"
	opListUploads operation = "list_uploads"
	opAbortUpload operation = "abort_upload"
)

// permission returns the IAM action that the operation requires.
func (op operation) permission() string {
	return map[operation]string{
		opPut: "s3:PutObject", opGet: "s3:GetObject", opStat: "s3:GetObject", opList: "s3:ListBucket", opDelete: "s3:DeleteObject",
		opListUploads: "s3:ListBucketMultipartUploads", opAbortUpload: "s3:AbortMultipartUpload",
	}[op]
}

func (s *store) url(key string) string { return "s3://" + s.bucket + "/" + s.prefix + key }

// errorCode returns the code of an error response, such as NoSuchKey, or "".
func errorCode(err error) string {
	var response minio.ErrorResponse
	errors.As(err, &response)
	return response.Code
}

// finish records the outcome of an operation, and converts its error to one of package objstore.
func (s *store) finish(ctx context.Context, op operation, key string, err error) error {
	switch cause := context.Cause(ctx); {
	case err == nil:
		return nil
	case cause != nil && (errors.Is(err, cause) || errors.Is(err, ctx.Err())):
		err = cause
	case cause != nil: // the caller stopped waiting for the retries
		s.metrics.errors.WithLabelValues(string(op)).Inc()
		err = fmt.Errorf("%w; last error: %v", cause, s.explain(op, err))
	default:
		if err = s.explain(op, err); !errors.Is(err, objstore.ErrNotFound) {
			s.metrics.errors.WithLabelValues(string(op)).Inc()
		}
	}
	return fmt.Errorf("%s %s: %w", op, s.url(key), err)
}

// explain returns an error that states the probable cause. It does not wrap err, whose text comes
// from the service and may repeat the request's credentials.
func (s *store) explain(op operation, err error) error {
	if errors.Is(err, objstore.ErrDenied) { // from the credential chain
		return err
	}
	var response minio.ErrorResponse
	if !errors.As(err, &response) {
		return errors.New(s.credentials.redact(err.Error()))
	}
	text := fmt.Sprintf("%s: %s", s.credentials.redact(response.Code), strings.Join(strings.Fields(s.credentials.redact(response.Error())), " "))
	switch response.Code {
	case minio.NoSuchKey:
		return objstore.ErrNotFound
	case minio.NoSuchBucket:
		return fmt.Errorf("bucket %s does not exist; create it, or check the URL, the endpoint and the addressing style", s.bucket)
	case "InvalidObjectState":
		return objstore.ErrArchived
	case "RequestTimeTooSkewed":
		return fmt.Errorf("the clock of this host differs too much from the object store's (%s)", text)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return fmt.Errorf("%w: the credentials are invalid or have expired (%s)", objstore.ErrDenied, text)
	case minio.AuthorizationHeaderMalformed, "PermanentRedirect", "TemporaryRedirect", "IllegalLocationConstraintException":
		return fmt.Errorf("the bucket is probably in another region; check the region and the endpoint (%s)", text)
	}
	if response.StatusCode == http.StatusForbidden {
		return fmt.Errorf("%w: %w %s (%s)", objstore.ErrDenied, errPermission, op.permission(), text)
	}
	return errors.New(text)
}
