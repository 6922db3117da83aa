package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// scopeOfRequest returns the text of the scope, or the error, of a POST request. Headers are separated by newlines.
func scopeOfRequest(s *Server, id auth.Identity, uri, form, headers string) string {
	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod("POST")
	rc.Request.SetRequestURI(uri)
	rc.Request.Header.SetContentType("application/x-www-form-urlencoded")
	rc.Request.SetBodyString(form)
	for line := range strings.Lines(headers) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		rc.Request.Header.Add(name, strings.TrimSpace(value))
	}
	if why := s.attachScope(rc, s.findRoute("POST", rc.URI()).Route, id); why != nil {
		return why.text
	}
	return scope.Of(rc).String()
}

func TestRequestScope(t *testing.T) {
	s, err := newWithStubs(&Options{TenantLabel: "t"})
	require.NoError(t, err)
	const read, write = "/api/v1/query?", "/api/v1/write?"
	for _, c := range []struct{ uri, form, headers, want string }{
		{read, "", "", ""},
		{read + "extra_label=a=1=2&extra_label=b=", "", "", `{a="1=2",b=""}`},
		{read + "extra_label=a=1", `extra_label=a=2&extra_filters[]={b="1"}`, "", `{a="1"} and {b="1"}`},
		{read + `extra_filters[]={a="1"}&extra_filters[]=m`, `extra_filters[]={a="2"}`, "", `({__name__="m"} or {a="1"})`},
		{read + `extra_filters[]={a="1"}&extra_filters={b="2"}`, "", "", `{a="1"} and {b="2"}`},
		{write + `extra_label=a=1&extra_filters={b="2"}`, `extra_filters[]={c="3"}`, "", `{b="2"}`},
		{read, "", "X-Scope-OrgID: b|a|b", `({t="a"} or {t="b"})`},
		{write, "", "x-scope-orgid: a\nTHANOS-TENANT: a", `{t="a"}`},
		{read, "", "X-Scope-OrgID: a|b\nX-Prom-Label-Policy: a:%7Bx=%221%22%2Cy=%222%22%7D, a:m", `({__name__="m",t="a"} or {t="a",x="1",y="2"} or {t="b"})`},
		{read, "", "X-Prom-Label-Policy: a:{x=\"1\"}\nX-Prom-Label-Policy: b:{x=\"2\"}", `({t="a",x="1"} or {t="b",x="2"})`},
	} {
		require.Equal(t, c.want, scopeOfRequest(s, auth.Identity{}, c.uri, c.form, c.headers), "%+v", c)
	}
	for _, c := range []struct{ uri, headers, want string }{
		{read + "extra_label=a", "", "invalid parameter extra_label"},
		{read + "extra_label=a=%ff", "", "invalid parameter extra_label"},
		{read + "extra_filters[]=", "", "invalid parameter extra_filters[]"},
		{read + "extra_filters=rate(m[1m])", "", "invalid parameter extra_filters"},
		{read + "extra_filters=" + strings.Repeat("m", maxScopeText+1), "", "at most 32768 bytes"},
		{read, "X-Scope-OrgID:", "invalid tenant header"},
		{read, "X-Scope-OrgID: a|", "invalid tenant header"},
		{read, "X-Scope-OrgID: a" + strings.Repeat("|a", maxScopeText), "at most 32768 bytes"},
		{read, "X-Scope-OrgID: a/b", "invalid tenant header"},
		{read, "X-Scope-OrgID: a\nX-Scope-OrgID: b", "conflicting values"},
		{write, "X-Scope-OrgID: a|b", "a write requires one tenant"},
		{read, "X-Prom-Label-Policy: m", "expected tenant:selector"},
		{read, "X-Scope-OrgID: a\nX-Prom-Label-Policy: b:m", "a tenant that the request does not specify"},
	} {
		require.Contains(t, scopeOfRequest(s, auth.Identity{}, c.uri, "", c.headers), c.want)
	}
	own, err := scope.Parse([]string{`{t=~"a|b"}`})
	require.NoError(t, err)
	require.Equal(t, `{t="b"} and {t=~"a|b"}`, scopeOfRequest(s, auth.Identity{Scope: own}, read, "", "X-Scope-OrgID: b"))
	for _, uri := range []string{read, write, "/config/v1/rules/ns"} {
		require.Contains(t, scopeOfRequest(s, auth.Identity{Scope: own}, uri, "", "X-Scope-OrgID: c"), "excludes all series in the scope of its credentials", uri)
	}
}

func TestRequestScopeWithoutTenantLabel(t *testing.T) {
	s, err := newWithStubs(nil)
	require.NoError(t, err)
	for _, headers := range []string{"X-Scope-OrgID: a", "THANOS-TENANT: a/b", "X-Scope-OrgID:"} {
		require.Empty(t, scopeOfRequest(s, auth.Identity{}, "/write", "", headers))
	}
	require.Contains(t, scopeOfRequest(s, auth.Identity{}, "/write", "", "X-Scope-OrgID: a|b"), "a write requires one tenant")
	require.Contains(t, scopeOfRequest(s, auth.Identity{}, "/write", "", "X-Scope-OrgID: a\nTHANOS-TENANT: b"), "conflicting values")
	require.Equal(t, `{__name__="m"}`, scopeOfRequest(s, auth.Identity{}, "/api/v1/query", "", "X-Scope-OrgID: a\nX-Prom-Label-Policy: b:m"))
}
