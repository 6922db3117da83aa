package s3

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/objstore"
)

// TestForeignResponses replaces the responses of each operation, from each of its requests onward.
func TestForeignResponses(t *testing.T) {
	for _, page := range []struct {
		status            int
		contentType, body string
	}{
		{200, "text/html", "<html><body>Sign in</body></html>"},
		{200, "application/json", `{"status":"ok"}`},
		{200, "text/plain", "OK"},
		{200, "application/xml", "<ListAllMyBucketsResult><Buckets><Bucket><Name>bucket</Name></Bucket></Buckets></ListAllMyBucketsResult>"},
		{200, "", ""},
		{404, "text/html", "<html><body>Not found</body></html>"},
		{404, "text/plain", "404 page not found"},
	} {
		withFake(t, Options{Region: "r"}, func(t *testing.T, f *fakeS3, s *store) {
			f.addObjects()
			var left atomic.Int32
			f.setProxy(func(w http.ResponseWriter, r *http.Request) {
				if left.Add(-1) >= 0 {
					f.serve(w, r)
					return
				}
				if _, _ = io.Copy(io.Discard, r.Body); page.body != "" { // as for a static file
					w.Header().Set("Content-Type", page.contentType)
					w.Header().Set("ETag", `"1"`)
					w.Header().Set("Last-Modified", "Thu, 01 Jan 1970 00:00:01 GMT")
				}

				// With an ETag, only a web page can be distinguished from an object.
				readsObject := r.URL.RawQuery == "" && (r.Method == http.MethodGet || r.Method == http.MethodHead)
				if readsObject && page.contentType != "text/html" {
					w.Header().Del("ETag")
				}
				w.WriteHeader(page.status)
				fmt.Fprint(w, page.body)
			})
			for name, op := range operations(s) {
				for valid := int32(0); ; valid++ {
					left.Store(valid)
					err := op(t.Context())
					if left.Load() >= 0 {
						require.NoError(t, err)
						break
					}
					require.ErrorContains(t, err, "the response is not from an S3 API", "%s: %+v after %d valid responses", name, page, valid)
					require.NotErrorIs(t, err, objstore.ErrNotFound)
				}
			}
		})
	}
}

// TestObjectsOfGoogleCloudStorage reads the meta.json of a Thanos block, which has a text type and no Amazon request ID.
func TestObjectsOfGoogleCloudStorage(t *testing.T) {
	const meta = `{"version": 1}`
	withFake(t, Options{Region: "r"}, func(t *testing.T, f *fakeS3, s *store) {
		f.setProxy(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.Header().Set("ETag", `"0f343b0931126a20f133d67c2b018a3b"`)
			w.Header().Set("X-Guploader-Uploadid", "upload")
			http.ServeContent(w, r, "", time.Unix(1, 0), strings.NewReader(meta))
		})

		info, err := s.Stat(t.Context(), "block/meta.json")
		require.NoError(t, err)
		text := make([]byte, info.Size)
		require.NoError(t, objstore.ReadAt(t.Context(), s, "block/meta.json", text, 0))
		require.Equal(t, meta, string(text))
	})
}

func TestWebPageIsNotCachedAsTheRegion(t *testing.T) {
	withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
		f.setProxy(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>maintenance</html>") })
		require.Error(t, s.Delete(t.Context(), "a"))
		f.setProxy(nil)
		put(t, s, "a", []byte("x"))
		require.Contains(t, f.object("a").header.Get("Authorization"), "/eu-west-1/s3/")
	})
}

func TestDeletedBucketIsNotAMissingObject(t *testing.T) {
	withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
		put(t, s, "a", []byte("x"))
		f.setProxy(func(w http.ResponseWriter, _ *http.Request) { writeError(w, 404, "NoSuchBucket") })
		_, err := s.Stat(t.Context(), "a")
		require.ErrorContains(t, err, "bucket bucket does not exist")
	})
}

func FuzzCheckResponse(f *testing.F) {
	f.Add(200, "<ListBucketResult><Name>b</Name></ListBucketResult>")
	f.Add(200, "<html><Name>b</Name></html>")
	f.Add(503, "<Error><Code>SlowDown</Code></Error>")
	f.Fuzz(func(t *testing.T, status int, body string) {
		response := &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}
		if checkResponse(httptest.NewRequest(http.MethodGet, "/b?list-type=2", nil), response) != nil {
			return
		}
		got, err := io.ReadAll(response.Body)
		if err != nil || string(got) != body || status/100 == 2 && !strings.Contains(body, "List") {
			t.Errorf("accepted status %d with %q, and returned %q, %v", status, body, got, err)
		}
	})
}
