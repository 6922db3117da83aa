package server

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
)

func TestEditorRole(t *testing.T) {
	s, err := newWithStubs(&Options{Auth: tokensOf(t, auth.Editor)})
	require.NoError(t, err)
	s.mountStubs(respondOK, respondOK)
	for request, code := range map[string]int{
		getQuery: 200, "POST /api/v1/silences": 200, "DELETE /api/v1/silences/a": 200, "POST /api/v1/alerts/subscribe": 200,
		"PUT /api/v1/dashboards/a": 200, "GET /api/v1/dashboard_versions": 200,
		postWrite: 403, "POST /api/v1/admin/tsdb/delete_series": 403, "POST /-/reload": 403, "GET /debug/pprof/": 403,
	} {
		require.Equal(t, code, s.withBearer(request, "editor").StatusCode(), request)
	}
	requireResponse(t, s.as("POST /api/v1/silences", map[string]string{"Authorization": "Bearer editor", "Origin": "https://elsewhere.example"}), 403, "cross-origin")
}

// failing responds with 409 to every request.
func failing(ctx *fasthttp.RequestCtx) {
	ctx.Error("conflict\n", fasthttp.StatusConflict)
}

func TestAuditRecordsChangesAndOutcomes(t *testing.T) {
	var log strings.Builder
	s, err := newWithStubs(&Options{Auth: tokensOf(t, auth.Admin), Audit: slog.New(slog.NewJSONHandler(&log, nil))})
	require.NoError(t, err)
	s.mountStubs(respondOK, failing)
	s.withBearer("POST /api/v1/admin/tsdb/delete_series?extra_label=a=b", "admin")
	require.Contains(t, log.String(), `"scope":"{a=\"b\"}"`)
	for _, c := range []struct{ uri, body, want string }{
		{"/api/v1/admin/tsdb/delete_series?start=1", `match[]=up%7Ba="b"%7D`, `start=1&match[]=up{a="b"}`},
		{"/api/v1/admin/tsdb/delete_series", "a=" + strings.Repeat("b", maxLoggedChange), "a=" + strings.Repeat("b", maxLoggedChange-2) + " (truncated)"},
		{"/api/v1/silences", `{"labels":{"a":"b"}}`, `{"labels":{"a":"b"}}`},
		{"/api/v1/alerts/subscribe", `{"secret":"s3cret"}`, ""},
	} {
		log.Reset()
		ctx := &fasthttp.RequestCtx{}
		ctx.Request.SetRequestURI(c.uri)
		ctx.Request.Header.SetMethod(fasthttp.MethodPost)
		ctx.Request.Header.SetContentType("application/x-www-form-urlencoded")
		ctx.Request.Header.Set("Authorization", "Bearer admin")
		ctx.Request.SetBodyString(c.body)
		s.handle(ctx)

		type entry struct {
			Msg, Name, Parameters, Response string
			Code                            int
		}
		var entries []entry
		require.NoError(t, json.Unmarshal([]byte("["+strings.ReplaceAll(strings.TrimSpace(log.String()), "\n", ",")+"]"), &entries))
		require.Equal(t, []entry{{Msg: "admin", Name: "a admin"}, {"outcome", "a admin", c.want, "conflict", 409}}, entries)
	}
}
