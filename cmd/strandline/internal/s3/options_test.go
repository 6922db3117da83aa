package s3

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/objstore"
)

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestEndpoints uses a transport that opens no connection.
func TestEndpoints(t *testing.T) {
	setCredentials(t)
	for _, c := range []struct{ endpoint, region, style, want string }{
		{"", "eu-west-1", "", "bucket.s3.dualstack.eu-west-1.amazonaws.com/a"},
		{"https://s3.eu-west-1.amazonaws.com", "eu-west-1", "", "bucket.s3.eu-west-1.amazonaws.com/a"},
		{"https://s3.eu-west-1.amazonaws.com:443", "eu-west-1", "path", "s3.eu-west-1.amazonaws.com/bucket/a"},
		{"https://s3.eu-west-1.amazonaws.com:8443", "eu-west-1", "path", "s3.eu-west-1.amazonaws.com:8443/bucket/a"},
		{"https://s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1", "", "bucket.s3.dualstack.eu-west-1.amazonaws.com/a"},
		{"https://s3.amazonaws.com", "eu-west-1", "", "bucket.s3.eu-west-1.amazonaws.com/a"},
		{"https://s3-accelerate.amazonaws.com", "eu-west-1", "", "bucket.s3-accelerate.amazonaws.com/a"},
		{"https://s3.xx-new-1.amazonaws.com", "xx-new-1", "", "bucket.s3.xx-new-1.amazonaws.com/a"},
		{"https://s3.cn-north-1.amazonaws.com.cn", "cn-north-1", "", "bucket.s3.cn-north-1.amazonaws.com.cn/a"},
		{"https://bucket.vpce-1a-2b.s3.eu-west-1.vpce.amazonaws.com", "eu-west-1", "path", "bucket.vpce-1a-2b.s3.eu-west-1.vpce.amazonaws.com/bucket/a"},
		{"http://s3.test:9000", "r", "auto", "s3.test:9000/bucket/a"},
		{"http://s3.test:9000", "r", "virtual", "bucket.s3.test:9000/a"},
	} {
		synctest.Test(t, func(t *testing.T) { // so that both signatures have the same time
			var got *http.Request
			s := open(t, Options{URL: "s3://bucket", Endpoint: c.endpoint, Region: c.region, AddressingStyle: c.style,
				transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
					got = r
					return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
				})})
			require.NoError(t, s.Delete(t.Context(), "a"))
			require.Equal(t, c.want, got.URL.Host+got.URL.Path)
			require.Equal(t, got.URL.Host, got.Host)
			want := signer.SignV4(*got.Clone(t.Context()), "test-access-key", "test-secret-key", "test-token", c.region)
			require.Equal(t, want.Header, got.Header)
		})
	}
	for text, o := range map[string]Options{
		"is an IP address":         {Endpoint: "http://127.0.0.1:1", AddressingStyle: "virtual"},
		"unknown addressing style": {AddressingStyle: "dns"},
		"unknown encryption":       {Encryption: "sse-c"},
	} {
		o.URL = "s3://bucket"
		_, err := Open(o)
		require.ErrorContains(t, err, text)
	}
}

func TestRegionFromErrorResponse(t *testing.T) {
	withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
		f.setProxy(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("location") {
				writeError(w, 403, "AccessDenied")
			} else if !strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/") {
				w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
				writeError(w, 400, "AuthorizationHeaderMalformed")
			} else {
				f.serve(w, r)
			}
		})
		require.NoError(t, s.Delete(t.Context(), "a"))
	})
}

func TestArchived(t *testing.T) {
	const ongoing, restored = `ongoing-request="true"`, `ongoing-request="false", expiry-date="Fri, 21 Dec 2012 00:00:00 GMT"`
	cases := []struct {
		class, restore, status string
		want                   bool
	}{
		{"", "", "", false}, {"STANDARD_IA", "", "", false}, {"GLACIER_IR", "", "", false},
		{"GLACIER", "", "", true}, {"GLACIER", ongoing, "", true}, {"GLACIER", restored, "", false},
		{"DEEP_ARCHIVE", "", "", true}, {"DEEP_ARCHIVE", restored, "", false},
		{"INTELLIGENT_TIERING", "", "", false}, {"INTELLIGENT_TIERING", "", "ARCHIVE_ACCESS", true}, {"INTELLIGENT_TIERING", ongoing, "DEEP_ARCHIVE_ACCESS", true},
	}
	for _, endpoint := range []string{"http://s3.test", "http://s3.eu-west-1.amazonaws.com"} { // both connect to the fake
		withFake(t, Options{Endpoint: endpoint}, func(t *testing.T, f *fakeS3, s *store) {
			want, got := map[string]bool{}, map[string]bool{}
			for i, c := range cases {
				key := fmt.Sprint(i)
				o := fakeObject{data: make([]byte, minBilledBytes), header: http.Header{"X-Amz-Storage-Class": {c.class}, "X-Amz-Restore": {c.restore}, "X-Amz-Archive-Status": {c.status}}}
				if c.restore != "" {
					o.listed = fmt.Sprintf("<RestoreStatus><IsRestoreInProgress>%t</IsRestoreInProgress></RestoreStatus>", c.restore == ongoing)
				}
				f.set(key, o)
				want[key] = c.want
				info, err := s.Stat(t.Context(), key)
				require.NoError(t, err)
				require.Equal(t, c.want, info.Archived, "%+v", c)
			}
			require.NoError(t, s.List(t.Context(), "", func(info objstore.Info) error { got[info.Key] = info.Archived; return nil }))
			require.Equal(t, want, got, endpoint)
		})
	}
}

func TestEncryptionAndStorageClass(t *testing.T) {
	for _, c := range []struct {
		o                      Options
		encryption, otherClass string
	}{
		{Options{}, "", ""},
		{Options{Encryption: "sse-s3", StorageClass: "INTELLIGENT_TIERING"}, "AES256", "INTELLIGENT_TIERING"},
		{Options{Encryption: "sse-kms", KMSKeyID: "alias/metrics", StorageClass: "STANDARD_IA"}, "aws:kms", ""},
	} {
		withFake(t, c.o, func(t *testing.T, f *fakeS3, s *store) {
			for _, object := range []struct {
				key, class string
				size       int
			}{
				{"id/tier/000/a", c.o.StorageClass, minPartBytes + 1}, {"id/files/000/a", c.o.StorageClass, minBilledBytes},
				{"id/files/000/b", c.otherClass, minBilledBytes - 1}, {"id/log/a", c.otherClass, minPartBytes + 1},
			} {
				put(t, s, object.key, make([]byte, object.size))
				h := f.object(object.key).header
				require.Equal(t, []string{c.encryption, c.o.KMSKeyID, object.class},
					[]string{h.Get("X-Amz-Server-Side-Encryption"), h.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"), h.Get("X-Amz-Storage-Class")}, object.key)
			}
			require.NoError(t, CheckAccess(t.Context(), s))
		})
	}
}

func TestCheckAccessDetectsIgnoredSettings(t *testing.T) {
	for header, setting := range map[string]string{"X-Amz-Server-Side-Encryption": "encryption", "X-Amz-Storage-Class": "storage-class"} {
		withFake(t, Options{Encryption: "sse-s3", StorageClass: "STANDARD_IA"}, func(t *testing.T, f *fakeS3, s *store) {
			f.setProxy(func(w http.ResponseWriter, r *http.Request) { r.Header.Del(header); f.serve(w, r) })
			require.ErrorContains(t, CheckAccess(t.Context(), s), "the service ignores object-store-"+setting)
		})
	}
}

func TestCheckAccessUsesEveryPermission(t *testing.T) {
	for permission, request := range map[string]string{
		"s3:PutObject": "PUT ", "s3:GetObject": "GET ", "s3:DeleteObject": "DELETE ", "s3:AbortMultipartUpload": "DELETE uploadId",
		"s3:ListBucket": "GET list-type", "s3:ListBucketMultipartUploads": "GET uploads", "s3:GetBucketLocation": "GET location",
	} {
		withFake(t, Options{}, func(t *testing.T, f *fakeS3, s *store) {
			method, parameter, _ := strings.Cut(request, " ")
			f.setProxy(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == method && (r.URL.Query().Has(parameter) || r.URL.RawQuery == parameter) {
					writeError(w, 403, "AccessDenied")
				} else {
					f.serve(w, r)
				}
			})
			err := CheckAccess(t.Context(), s)
			require.Regexp(t, `^[^\n]*need the permission `+permission+`\b[^\n]*$`, fmt.Sprint(err))
			objects, uploads := f.counts()
			require.Zero(t, uploads, permission)
			require.Equal(t, permission == "s3:DeleteObject", objects > 0)
		})
	}
}
