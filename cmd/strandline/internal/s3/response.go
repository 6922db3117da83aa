package s3

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// maxDocumentBytes limits a response body other than an object. A page of a listing has under 4 MiB.
const maxDocumentBytes = 16 << 20

// checkResponse returns an error unless the response is one that S3 sends for the request. minio-go
// would accept a web page as an empty listing or a successful write, and any 404 as a missing object.
//
// It returns temporary S3 errors as a minio.ErrorResponse, and leaves other S3 errors to minio-go.
func checkResponse(r *http.Request, response *http.Response) error {
	status, contentType := response.StatusCode, response.Header.Get("Content-Type")
	unexpected := func() error {
		return fmt.Errorf("the response is not from an S3 API (status %d, Content-Type %q); check the endpoint, the addressing style and any proxy", status, contentType)
	}
	success := status/100 == 2
	if success && r.URL.RawQuery == "" && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		if !isObject(response.Header) {
			return unexpected()
		}
		return nil
	}

	body, err := io.ReadAll(io.LimitReader(response.Body, maxDocumentBytes))
	if _ = response.Body.Close(); err != nil {
		return fmt.Errorf("incomplete response: %w", err)
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	var failure minio.ErrorResponse
	isError := xml.Unmarshal(body, &failure) == nil && failure.Code != ""
	failure.StatusCode, failure.Code = status, cmp.Or(failure.Code, response.Status)
	switch period, _ := responseRetryPeriod(failure); {
	case period > 0, success && isError:
		failure.Message = cmp.Or(failure.Message, "the service reported an error")
		return failure
	case success && !isResult(r, response, body), status == http.StatusNotFound && r.Method != http.MethodHead && !isError:
		return unexpected()
	}
	return nil
}

// isObject reports whether the headers of a 2xx response are those of an object.
func isObject(h http.Header) bool {
	contentType := h.Get("Content-Type")
	if strings.Contains(contentType, "html") || h.Get("Last-Modified") == "" {
		return false
	}

	// Other programs store objects with any type. Every provider sends an ETag for those, but a gateway to a file system
	// can omit it for a file that was not uploaded through it.
	isBinary := contentType == "" || strings.Contains(contentType, "octet-stream")
	return h.Get("ETag") != "" || isBinary || h.Get("X-Amz-Request-Id") != ""
}

// isResult reports whether a 2xx response is the result of a request that does not read an object.
func isResult(r *http.Request, response *http.Response, body []byte) bool {
	switch r.Method {
	case http.MethodPut:
		// The ETag is not compared with the contents, because it is not their MD5 sum under SSE-KMS.
		return response.Header.Get("ETag") != "" && len(bytes.TrimSpace(body)) == 0
	case http.MethodDelete:
		return response.StatusCode == http.StatusNoContent
	}
	// Services differ in the names of root elements, so a result is identified by its children.
	var doc struct {
		XMLName                                             xml.Name
		Name, Bucket, IsTruncated, ETag, LocationConstraint *string
		UploadID                                            string `xml:"UploadId"`
	}
	if response.StatusCode != http.StatusOK || xml.Unmarshal(body, &doc) != nil {
		return false
	}
	switch q := r.URL.Query(); {
	case q.Has("location"):
		return strings.Contains(doc.XMLName.Local, "Location") || doc.LocationConstraint != nil
	case r.Method == http.MethodGet:
		return strings.HasPrefix(doc.XMLName.Local, "List") && cmp.Or(doc.Name, doc.Bucket, doc.IsTruncated) != nil
	case q.Has("uploads"):
		return doc.UploadID != ""
	}
	return doc.Bucket != nil && doc.ETag != nil // of a completed multipart upload
}
