package s3

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

func startServer(t *testing.T, program string) *s3test.Server {
	server := s3test.New(t, program)
	for _, v := range server.Env() {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	return server
}

func open(t *testing.T, o Options) objstore.Store {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func put(t *testing.T, s objstore.Store, key string, data []byte) {
	t.Helper()
	if err := s.Put(t.Context(), key, bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v; want one with %q", err, text)
	}
}

func TestServers(t *testing.T) {
	for _, program := range []string{s3test.Versitygw, s3test.Rclone, s3test.MinIO} {
		t.Run(program, func(t *testing.T) {
			server := startServer(t, program)
			t.Setenv("AWS_REGION", "")
			put(t, open(t, Options{URL: s3test.URL("some/prefix-2")}), "a/neighbor", []byte("x"))
			s := open(t, Options{URL: s3test.URL("some/prefix/")})
			objstoretest.Conformance(t, s)
			if err := CheckAccess(t.Context(), s); err != nil {
				t.Error(err)
			}

			large := randomBytes(17 << 20)
			put(t, s, "large", large)
			if got, err := objstore.ReadAll(t.Context(), s, "large", 17<<20); err != nil || !bytes.Equal(got, large) || server.Requests("POST") == 0 {
				t.Errorf("multipart upload: read %d bytes, %v, after %d POST requests", len(got), err, server.Requests("POST"))
			}

			_, err := open(t, Options{URL: "s3://missing", Region: "us-east-1"}).Stat(t.Context(), "a")
			wantError(t, err, "bucket missing does not exist")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
			err = CheckAccess(t.Context(), open(t, Options{URL: s3test.URL("p")}))
			if strings.Count(fmt.Sprint(err), "the credentials are invalid") != 1 {
				t.Errorf("got %v; want one error about the credentials", err)
			}
		})
	}
}

func TestEncryptionWithMinIO(t *testing.T) {
	startServer(t, s3test.MinIO)
	for _, o := range []Options{{Encryption: "sse-s3"}, {Encryption: "sse-kms", KMSKeyID: s3test.KMSKeyID, StorageClass: "REDUCED_REDUNDANCY"}} {
		o.URL = s3test.URL(o.Encryption)
		s := open(t, o)
		objstoretest.Conformance(t, s)
		large := randomBytes(minPartBytes + 100)
		put(t, s, "large", large)
		got := make([]byte, 200)
		err := errors.Join(objstore.ReadAt(t.Context(), s, "large", got, minPartBytes-100), s.(*store).checkSettings(t.Context(), "large"), CheckAccess(t.Context(), s))
		if err != nil || !bytes.Equal(got, large[minPartBytes-100:]) {
			t.Errorf("%s: %v", o.Encryption, err)
		}
	}
}

func TestAbortUploads(t *testing.T) {
	startServer(t, s3test.Versitygw)
	s := open(t, Options{URL: s3test.URL("p")}).(*store)
	for _, key := range []string{"p/ours/a", "p/theirs/a", "q/ours/a"} {
		if _, err := s.client.NewMultipartUpload(t.Context(), s3test.Bucket, key, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		before time.Duration
		want   int
	}{{-time.Hour, 3}, {time.Hour, 2}} {
		err := s.AbortUploads(t.Context(), "ours/", time.Now().Add(c.before))
		page, listErr := s.client.ListMultipartUploads(t.Context(), s3test.Bucket, "", "", "", "", 10)
		if err != nil || listErr != nil || len(page.Uploads) != c.want {
			t.Errorf("uploads before %v: %v, %v, %v; want %d", c.before, page.Uploads, err, listErr, c.want)
		}
	}
}

func TestFaults(t *testing.T) {
	server := startServer(t, s3test.Versitygw)
	s := open(t, Options{URL: s3test.URL("p")})
	data := randomBytes(100_000)
	put(t, s, "a", data)
	for _, fault := range []s3test.Fault{{Status: 503, Code: "SlowDown"}, {Status: 500, Code: "InternalError"}, {Truncate: true}} {
		var left atomic.Int32
		server.Inject(func(*http.Request) s3test.Fault {
			if left.Add(-1) >= 0 {
				return fault
			}
			return s3test.Fault{}
		})
		got := make([]byte, 50_000)
		left.Store(minAttempts + 1)
		if err := objstore.ReadAt(t.Context(), s, "a", got, 1000); err != nil || !bytes.Equal(got, data[1000:51_000]) {
			t.Errorf("%+v was not retried correctly: %v", fault, err)
		}
	}

	server.Inject(func(r *http.Request) s3test.Fault { r.Header.Del("Range"); return s3test.Fault{} })
	if err := objstore.ReadAt(t.Context(), s, "a", make([]byte, 10), 5); err == nil {
		t.Error("a response with the whole object was accepted for a range")
	}
	server.Inject(func(*http.Request) s3test.Fault { return s3test.Fault{Status: 403, Code: "InvalidObjectState"} })
	if _, err := s.Get(t.Context(), "a", 0, 1); !errors.Is(err, objstore.ErrArchived) {
		t.Errorf("archived object: %v", err)
	}
}

func TestCredentialSources(t *testing.T) {
	startServer(t, s3test.Versitygw)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")
	var requests atomic.Int32
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch token := r.FormValue("WebIdentityToken"); {
		case token == "good-token":
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
				<AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey><Expiration>2200-01-01T00:00:00Z</Expiration>
				</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, s3test.AccessKey, s3test.SecretKey)
		case token != "":
			http.Error(w, "<Error><Code>InvalidIdentityToken</Code><Message>rejected "+token+"</Message></Error>", http.StatusBadRequest)
		case strings.HasSuffix(r.URL.Path, "/role"):
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":%q,"Expiration":"2200-01-01T00:00:00Z"}`, s3test.AccessKey, s3test.SecretKey)
		default:
			fmt.Fprint(w, "role")
		}
	}))
	defer issuer.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", issuer.URL)
	t.Setenv("AWS_ENDPOINT_URL_STS", issuer.URL)
	try := func(instance bool) error {
		return open(t, Options{URL: s3test.URL("p"), InstanceCredentials: instance}).Delete(t.Context(), "a")
	}
	setFile := func(variable, contents string) {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, []byte(contents), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv(variable, name)
	}

	if wantError(t, try(false), "no credentials found"); requests.Load() != 0 {
		t.Error("instance credentials were requested without the setting")
	}
	if err := try(true); err != nil {
		t.Errorf("instance credentials: %v", err)
	}
	setFile("AWS_SHARED_CREDENTIALS_FILE", "[default]\r\naws_access_key_id = "+s3test.AccessKey+"\r\naws_secret_access_key = "+s3test.SecretKey+"\r\n")
	if err := try(false); err != nil {
		t.Errorf("credentials file: %v", err)
	}
	setFile("AWS_SHARED_CREDENTIALS_FILE", "[default]\naws_secret_access_key "+s3test.SecretKey+"\n")
	if err := try(false); !errors.Is(err, objstore.ErrDenied) || strings.Contains(err.Error(), s3test.SecretKey) {
		t.Errorf("invalid credentials file: %v", err)
	}
	setFile("AWS_WEB_IDENTITY_TOKEN_FILE", "good-token")
	if err := try(false); err != nil {
		t.Errorf("web identity: %v", err)
	}
	setFile("AWS_WEB_IDENTITY_TOKEN_FILE", "bad-token")
	wantError(t, try(false), "web identity: rejected <redacted>")
}

func TestErrorsContainNoCredentials(t *testing.T) {
	startServer(t, s3test.Versitygw)
	t.Setenv("AWS_SESSION_TOKEN", "session-token")
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprint(r.Header), http.StatusBadRequest)
	}))
	defer echo.Close()
	_, echoErr := open(t, Options{URL: s3test.URL("p"), Endpoint: echo.URL}).Get(t.Context(), "a", 0, 1)
	wantError(t, echoErr, "Credential=<redacted>/")
	_, urlErr := Open(Options{URL: "s3://key:" + s3test.SecretKey + "@bucket/p"})
	_, endpointErr := Open(Options{URL: "s3://bucket", Endpoint: "http://key:" + s3test.SecretKey + "@127.0.0.1"})
	for _, err := range []error{echoErr, urlErr, endpointErr} {
		if text := fmt.Sprint(err); err == nil || strings.Contains(text, "s3test-") || strings.Contains(text, "session-token") {
			t.Errorf("got the error %v", err)
		}
	}
}
