package alertmanager_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
)

const validSilence = `{"labels": {"alertname": "A"}, "duration": "2h", "createdBy": "ann", "comment": "deploy"}`

// callSilences sends one request to a SilenceAPI for the Alertmanagers at urls.
func callSilences(t *testing.T, method, path, body string, urls ...string) (int, string) {
	t.Helper()
	s, err := alertmanager.New(&alertmanager.Options{URLs: urls})
	require.NoError(t, err)
	defer s.Close()
	var rc fasthttp.RequestCtx
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI("/api/v1/silences" + path)
	rc.Request.SetBodyString(body)
	require.True(t, routingtest.Serve(&rc, alertmanager.NewSilenceAPI(s, labels.EmptyLabels)))
	return rc.Response.StatusCode(), string(rc.Response.Body())
}

func serveFunc(t *testing.T, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// member starts an Alertmanager whose cluster has the members a and b, unless name is empty. It
// uses id for new silences.
func member(t *testing.T, name, id string) string {
	return serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			fmt.Fprintf(w, `{"silenceID": %q}`, id)
		case name == "":
			io.WriteString(w, `{"cluster": {"status": "disabled", "peers": []}}`)
		default:
			fmt.Fprintf(w, `{"cluster": {"name": %q, "peers": [{"name": "a"}, {"name": "b"}]}}`, name)
		}
	})
}

func TestSilenceIsCreatedOncePerCluster(t *testing.T) {
	code, body := callSilences(t, "POST", "", validSilence, member(t, "a", "1"), member(t, "", "2"), member(t, "b", "3"), member(t, "", "4"))
	require.Equal(t, http.StatusCreated, code, body)
	require.Contains(t, body, `"ids":["1","2","4"]`)
}

func TestPartiallyCreatedSilenceIsAnError(t *testing.T) {
	failing := serveFunc(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "disk full", 500) })
	code, body := callSilences(t, "POST", "", validSilence, failing, member(t, "", "1"))
	require.Equal(t, http.StatusBadGateway, code)
	require.Contains(t, body, "only some Alertmanagers: "+failing)
	require.Contains(t, body, "disk full")
}

func TestRejectedSilenceIsAClientError(t *testing.T) {
	failing := func(code int) string {
		return serveFunc(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "invalid label name", code) })
	}
	for want, cases := range map[int][][]string{
		http.StatusBadRequest: {{failing(400)}, {failing(400), failing(422)}},
		http.StatusBadGateway: {{failing(401)}, {failing(400), failing(500)}, {failing(400), member(t, "", "1")}},
	} {
		for _, urls := range cases {
			code, body := callSilences(t, "POST", "", validSilence, urls...)
			require.Equal(t, want, code, body)
			require.Contains(t, body, "invalid label name")
		}
	}
}

func TestServerMatchesRegexSilences(t *testing.T) {
	for pattern, want := range map[string]string{
		`[[:alpha:]]+-1`: `"alerts":[{"pod":"web-1"}]`,
		`w(?i)EB.*`:      `"alerts":[{"pod":"web-1"}]`,
		`(a+)+b`:         `"comment":""}`,
		`web`:            `"comment":""}`,
	} {
		s := open(t, &alertmanager.Options{URLs: []string{serveFunc(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `[{"status": {"state": "active"}, "matchers": [{"name": "pod", "value": %q, "isRegex": true}, {"name": "region", "value": "eu"}]}]`, pattern)
		})}})
		api := alertmanager.NewSilenceAPI(s, func() labels.Labels { return labels.FromStrings("region", "eu") })
		api.Alerts = func() []labels.Labels {
			return []labels.Labels{labels.FromStrings("pod", "web-1"), labels.FromStrings("pod", strings.Repeat("a", 100))}
		}
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI("/api/v1/silences")
		routingtest.Serve(&rc, api)
		require.Contains(t, string(rc.Response.Body()), want, pattern)
	}
}

func TestSilencesAreListedIfTheyMatchTooManyAlerts(t *testing.T) {
	s := open(t, &alertmanager.Options{URLs: []string{serveFunc(t, func(w http.ResponseWriter, _ *http.Request) {
		const one = `{"id": %q, "status": {"state": "active"}, "matchers": [{"name": "pod", "value": %q, "isRegex": true}]}`
		fmt.Fprintf(w, "["+one+","+one+"]", "many", "db.*", "few", "web.*")
	})}})
	api := alertmanager.NewSilenceAPI(s, labels.EmptyLabels)
	api.Alerts = func() (list []labels.Labels) {
		for i := range 5000 {
			list = append(list, labels.FromStrings("pod", "db", "id", fmt.Sprintf("%01000d", i)))
		}
		return append(list, labels.FromStrings("pod", "web"))
	}
	var rc fasthttp.RequestCtx
	rc.Request.SetRequestURI("/api/v1/silences")
	routingtest.Serve(&rc, api)
	require.Less(t, len(rc.Response.Body()), 2000)
	for _, want := range []string{`"id":"many"`, `"alerts":[{"pod":"web"}]`, `"alertsOmitted":true`} {
		require.Contains(t, string(rc.Response.Body()), want)
	}
}

func TestSilenceRequestsFollowNoRedirects(t *testing.T) {
	var requests atomic.Int32
	other := serveFunc(t, func(http.ResponseWriter, *http.Request) { requests.Add(1) })
	url := serveFunc(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other, http.StatusTemporaryRedirect) })
	for method, path := range map[string]string{"GET": "", "POST": "", "DELETE": "/1"} {
		_, body := callSilences(t, method, path, validSilence, url)
		require.Contains(t, body, "307 Temporary Redirect", method)
	}
	require.Zero(t, requests.Load())
}

func TestOnlyActiveSilencesAreListedAndExpired(t *testing.T) {
	var deletes atomic.Int32
	url := serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			deletes.Add(1)
		}
		io.WriteString(w, `[{"id": "old", "status": {"state": "expired"}}, {"id": "current", "status": {"state": "active"}}]`)
	})
	_, body := callSilences(t, "GET", "", "", url)
	require.Contains(t, body, `"current"`)
	require.NotContains(t, body, `"old"`)
	for id, want := range map[string]int{"old": 404, "current/x": 404, "current": 200} {
		code, _ := callSilences(t, "DELETE", "/"+id, "", url)
		require.Equal(t, want, code, id)
	}
	require.EqualValues(t, 1, deletes.Load())
}

func TestInvalidSilences(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{`"A"`, `""`, "at least one non-empty value"},
		{"2h", "0s", "duration must be positive"},
		{"2h", "soon", "not a valid duration"},
		{"deploy", " ", "comment are required"},
		{"deploy", strings.Repeat("x", 64<<10), "must not exceed 64 KiB"},
		{"comment", "url", "unknown field"},
		{"", "", "no Alertmanager is configured"},
	} {
		code, body := callSilences(t, "POST", "", strings.Replace(validSilence, c.old, c.new, 1))
		require.Equal(t, http.StatusBadRequest, code)
		require.Contains(t, body, c.want)
	}
}
