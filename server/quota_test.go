package server

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
)

// storing says that it has stored 1,000 samples.
func storing(ctx *fasthttp.RequestCtx) { quota.Stored(ctx, 1000) }

// TestQuotasAtTheDoor: a writer beyond its limit is told to try again, before its body is read, and a
// reader that there are too many requests. Others are served.
func TestQuotasAtTheDoor(t *testing.T) {
	var tokens []auth.Token
	for name, role := range map[string]auth.Role{"w": auth.Write, "r": auth.Read, "other": auth.Write} {
		sum := sha256.Sum256([]byte(name))
		tokens = append(tokens, auth.Token{Name: name, Hash: hex.EncodeToString(sum[:]), Role: role, Limits: quota.Limits{Requests: 0.1, Samples: 10}})
	}
	a, err := auth.New(&auth.Options{Tokens: tokens})
	if err != nil {
		t.Fatal(err)
	}
	s, err := newWithStubs(&Options{Auth: a})
	if err != nil {
		t.Fatal(err)
	}
	s.mountStubs(storing, fakeAPI)
	addr := listening(t, s)
	for i, c := range []struct {
		token, request string
		code           int
		says           string
	}{
		{"w", "POST /api/v1/write", 200, ""}, {"w", "POST /api/v1/write", 503, "max-requests"}, {"other", "POST /api/v1/write", 200, ""},
		{"r", "GET /api/v1/query", 200, ""}, {"r", "GET /api/v1/query", 429, "max-requests"},
	} {
		conn, body := dial(t, addr), "abc"
		if c.code != 200 {
			body = "" // it is answered without
		}
		if _, err := fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: 3\r\n\r\n%s", c.request, c.token, body); err != nil {
			t.Fatal(err)
		}
		res, text, err := answerOn(conn)
		if err != nil || res.StatusCode != c.code || !strings.Contains(text, c.says) || (res.Header.Get("Retry-After") == "") != (c.code == 200) {
			t.Errorf("%d: got %v %s %v", i, res, text, err)
		}
	}
}
