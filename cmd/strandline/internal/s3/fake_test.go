package s3

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeS3 is an S3 service on in-memory connections, so that tests can run it with the simulated time of
// synctest. Its bucket has any name, and a page of its listings has two objects.
type fakeS3 struct {
	net.Listener // only for its type
	conns        chan net.Conn

	mu      sync.Mutex
	objects map[string]fakeObject
	uploads map[string]*fakeObject
	proxy   http.HandlerFunc // handles requests instead of serve, if set
}

type fakeObject struct {
	data   []byte
	header http.Header
	listed string // additional XML elements in listings
}

// setCredentials makes clients ignore the user's own AWS configuration.
func setCredentials(t *testing.T) {
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "test-access-key", "AWS_SECRET_ACCESS_KEY": "test-secret-key", "AWS_SESSION_TOKEN": "test-token",
		"AWS_REGION": "", "AWS_DEFAULT_REGION": "", "AWS_ENDPOINT_URL": "", "AWS_ENDPOINT_URL_S3": ""} {
		t.Setenv(name, value)
	}
}

// withFake runs fn in simulated time, with a store that is connected to a new fakeS3.
func withFake(t *testing.T, o Options, fn func(*testing.T, *fakeS3, *store)) {
	setCredentials(t)
	synctest.Test(t, func(t *testing.T) {
		f := &fakeS3{conns: make(chan net.Conn), objects: map[string]fakeObject{}, uploads: map[string]*fakeObject{}}
		server := &http.Server{Handler: f}
		go func() { _ = server.Serve(f) }()
		o.URL, o.transport = "s3://bucket", &http.Transport{DialContext: f.dial, DisableCompression: true}
		if o.Endpoint == "" {
			o.Endpoint = "http://s3.test"
		}
		defer func() {
			time.Sleep(time.Hour) // simulated; lets slow handlers end
			_ = server.Close()
		}()
		fn(t, f, open(t, o).(*store))
	})
}

func (f *fakeS3) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	f.conns <- server
	return client, nil
}

func (f *fakeS3) Accept() (net.Conn, error) {
	if conn, ok := <-f.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (f *fakeS3) Close() error { close(f.conns); return nil }

func (f *fakeS3) setProxy(proxy http.HandlerFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.proxy = proxy
}

func (f *fakeS3) set(key string, o fakeObject) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.objects[key] = o
}

func (f *fakeS3) object(key string) fakeObject {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.objects[key]
}

func (f *fakeS3) counts() (objects, uploads int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.objects), len(f.uploads)
}

func (f *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	handler := f.proxy
	f.mu.Unlock()
	if handler == nil {
		handler = f.serve
	}
	handler(w, r)
}

func writeError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected fault</Message></Error>", code)
}

func (f *fakeS3) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	key, q := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/bucket"), "/"), r.URL.Query()
	if key != "" && len(q) == 0 && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		f.serveObject(w, r, f.object(key))
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("ETag", `"not-an-md5-sum"`)
	switch upload := f.uploads[q.Get("uploadId")]; {
	case q.Has("location"):
		fmt.Fprint(w, "<LocationConstraint>eu-west-1</LocationConstraint>")
	case q.Has("list-type"):
		f.listLocked(w, r)
	case q.Has("uploads") && r.Method == http.MethodGet:
		fmt.Fprint(w, "<ListMultipartUploadsResult><Bucket>bucket</Bucket></ListMultipartUploadsResult>")
	case q.Has("uploads"):
		id := r.Header.Get("X-Amz-Meta-" + uploadTokenKey)
		f.uploads[id] = &fakeObject{header: r.Header}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
	case q.Has("uploadId") && upload == nil:
		writeError(w, http.StatusNotFound, "NoSuchUpload")
	case q.Has("partNumber"):
		upload.data = append(upload.data, body...)
	case r.Method == http.MethodPost:
		f.objects[key] = *upload
		delete(f.uploads, q.Get("uploadId"))
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket><ETag>e</ETag></CompleteMultipartUploadResult>")
	case r.Method == http.MethodPut:
		f.objects[key] = fakeObject{data: body, header: r.Header}
	case upload != nil:
		delete(f.uploads, q.Get("uploadId"))
		w.WriteHeader(http.StatusNoContent)
	default:
		delete(f.objects, key)
		w.WriteHeader(http.StatusNoContent)
	}
}

func (f *fakeS3) serveObject(w http.ResponseWriter, r *http.Request, o fakeObject) {
	if o.data == nil {
		writeError(w, http.StatusNotFound, "NoSuchKey")
		return
	}
	for name, values := range o.header {
		if strings.HasPrefix(name, "X-Amz-") {
			w.Header()[name] = values
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, crc32.ChecksumIEEE(o.data)))
	http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(o.data))
}

func (f *fakeS3) listLocked(w io.Writer, r *http.Request) {
	q := r.URL.Query()
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(f.objects)), func(key string) bool {
		return key <= q.Get("continuation-token") || !strings.HasPrefix(key, q.Get("prefix"))
	})
	fmt.Fprint(w, "<ListBucketResult><Name>bucket</Name>")
	if len(keys) > 2 {
		keys = keys[:2]
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", keys[1])
	}
	for _, key := range keys {
		o := f.objects[key]
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>1970-01-01T00:00:01Z</LastModified><StorageClass>%s</StorageClass>",
			key, len(o.data), o.header.Get("X-Amz-Storage-Class"))
		if r.Header.Get("X-Amz-Optional-Object-Attributes") == "RestoreStatus" {
			fmt.Fprint(w, o.listed)
		}
		fmt.Fprint(w, "</Contents>")
	}
	fmt.Fprint(w, "</ListBucketResult>")
}
