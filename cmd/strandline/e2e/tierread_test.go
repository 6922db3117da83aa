package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// TestTieredQueryFaults queries tiered data while the bucket fails in various ways.
func TestTieredQueryFaults(t *testing.T) {
	t.Parallel()
	for _, service := range []string{s3test.Versitygw, s3test.Rclone} {
		t.Run(service, func(t *testing.T) {
			t.Parallel()
			x := newTiered(t, service)
			s := x.serve(tierFlags("10y")...)
			x.addWindow(s)
			s.terminate(t)
			s = x.serve(append(tierFlags("60d"), "--object-store-cache-bytes=1GiB")...)
			x.awaitMetric(s, "blocks", 1)
			const expr = "sum(quantile_over_time(0.5, ledger[1m]))"
			params := url.Values{"query": {expr}, "start": {fmt.Sprint(x.windows[0] / 1000)}, "end": {fmt.Sprint(x.windows[0]/1000 + 10)}, "step": {"1"}}
			want := func(path string, status int, texts ...string) string {
				t.Helper()
				res, err := http.Get(s.base + path)
				got, body := answered(t, res, err)
				for _, text := range texts {
					if got != status || !strings.Contains(body, text) {
						t.Errorf("%s: got %d %s; want %d and %q", path, got, body, status, text)
					}
				}
				return body
			}
			path := "/api/v1/query_range?" + params.Encode()
			for text, fault := range map[string]s3test.Fault{
				"wrong bytes":           {Corrupt: true},
				"probably deleted":      {Status: http.StatusNotFound, Code: "NoSuchKey"},
				"archive storage class": {Status: http.StatusForbidden, Code: "InvalidObjectState"},
			} {
				x.bucket.Inject(func(*http.Request) s3test.Fault { return fault })
				want(path+"&partial=true", http.StatusOK, `"warnings":["shard 0: samples between`, text)
				want(path, http.StatusServiceUnavailable, text)
				want("/api/v1/export?match[]=ledger&start=0", http.StatusServiceUnavailable, text)
				want("/api/v1/export?match[]=ledger&start=0&partial=true", http.StatusServiceUnavailable, text)
				want("/api/v1/series?match[]=ledger&start=0", http.StatusOK, `"ledger"`)
			}
			x.bucket.Inject(func(*http.Request) s3test.Fault { return s3test.Fault{Delay: patience} })
			want(path+"&timeout=200ms", http.StatusServiceUnavailable, "timeout")

			x.bucket.Inject(func(*http.Request) s3test.Fault { return s3test.Fault{Truncate: true} }) // downloads resume
			var result struct{ Data struct{ Result matrix } }
			if err := json.Unmarshal([]byte(want(path+"&trace=1", http.StatusOK, `"objectRequests":1,`)), &result); err != nil || len(result.Data.Result) != 1 {
				t.Errorf("after the faults, the result is %v, %v", result, err)
			}
			s.kill(t)
			x.bucket.Inject(func(*http.Request) s3test.Fault {
				return s3test.Fault{Status: http.StatusInternalServerError, Code: "InternalError"}
			})
			s = x.serve(append(tierFlags("60d"), "--object-store-cache-bytes=1GiB")...)
			x.check(s) // from the disk cache
			if got := metric(t, s, "strandline_object_cache_hits_total"); got == "0" {
				t.Error("no cache hits were counted")
			}
		})
	}
}
