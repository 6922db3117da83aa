package apifuzz

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
)

// FuzzRemoteRead repeats a message and checks that the request is served only if it is valid and
// has few queries.
func FuzzRemoteRead(f *testing.F) {
	f.Add([]byte("\x0a\x00"), uint16(query.MaxSelectors))
	f.Add([]byte("\x0a\x00"), uint16(query.MaxSelectors+1))
	f.Add([]byte("\x0a\x0b\x1a\x09\x08\x02\x12\x01a\x1a\x02.+"), uint16(1))
	f.Add([]byte("\x0a\x04\x22\x02\x2a\x00\x1b\x1c"), uint16(60_000))
	s := querytest.New()
	e, err := query.New(s, nil)
	if err != nil {
		f.Fatal(err)
	}
	a := api.New(s, e, nil)
	f.Fuzz(func(t *testing.T, message []byte, times uint16) {
		raw := bytes.Repeat(message[:min(len(message), 256)], int(times))
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI("/api/v1/read")
		rc.Request.Header.SetMethod(http.MethodPost)
		rc.Request.SetBody(snappy.Encode(nil, raw))
		routingtest.Serve(&rc, a)
		defer rc.Response.Reset() // closes a streamed body
		var req prompb.ReadRequest
		switch status := rc.Response.StatusCode(); {
		case status == http.StatusBadRequest:
		case status != http.StatusOK || req.Unmarshal(raw) != nil || len(req.Queries) > query.MaxSelectors:
			t.Errorf("status %d for %d queries", status, len(req.Queries))
		}
	})
}
