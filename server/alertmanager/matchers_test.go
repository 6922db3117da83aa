package alertmanager_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestSilenceMatchers(t *testing.T) {
	created := make(chan string, 16)
	api := relabelingAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			io.WriteString(w, "[]")
			return
		}
		body, _ := io.ReadAll(r.Body)
		created <- string(body)
		io.WriteString(w, `{"silenceID": "1"}`)
	})
	shop, err := scope.Parse([]string{`{ns="shop"}`})
	require.NoError(t, err)
	create := func(s *scope.Scope, matchers string) (int, string) {
		var rc fasthttp.RequestCtx
		if s != nil {
			rc.SetUserValue(scope.Key{}, s)
		}
		rc.Request.Header.SetMethod(http.MethodPost)
		rc.Request.SetRequestURI("/api/v1/silences")
		rc.Request.SetBodyString(`{"matchers": [` + matchers + `], "duration": "1h", "createdBy": "ann", "comment": "c"}`)
		require.True(t, routingtest.Serve(&rc, api))
		return rc.Response.StatusCode(), string(rc.Response.Body())
	}
	const (
		inShop  = `{"name":"ns","value":"shop","isRegex":false}`
		webPods = `{"name":"pod","value":"web-.*","isRegex":true}`
		notProd = `{"name":"env","value":"prod","isRegex":false,"isEqual":false}`
	)

	for matchers, want := range map[string]string{
		`{"name":"pod","value":"(","isRegex":true}`:  "invalid regex",
		`{"name":"pod","value":".*","isRegex":true}`: "at least one non-empty value",
		notProd:               "at least one non-empty value",
		`{"value":"a"}`:       "must have a name",
		inShop + "," + inShop: "more than one equality matcher",
		`{"name":"replica","value":"a|b","isRegex":true}`:                  "alert_relabel_configs can change the label",
		inShop + `,{"name":"strandline_team","value":"a|","isRegex":true}`: "only an equality matcher",
	} {
		code, body := create(nil, matchers)
		require.Equal(t, http.StatusBadRequest, code, "status for %s", matchers)
		require.Contains(t, body, want, "error for %s", matchers)
	}
	code, body := create(shop, `{"name":"ns","value":"shop|bank","isRegex":true}`)
	require.Equal(t, http.StatusBadRequest, code, "status for a regex on the label of the scope")
	require.Contains(t, body, "outside your scope")
	require.Empty(t, created, "rejected silences must not reach Alertmanager")

	code, body = create(nil, webPods)
	require.Equal(t, http.StatusCreated, code, body)
	require.Contains(t, <-created, `"matchers":[`+webPods+`]`)
	code, body = create(shop, webPods+","+notProd+","+inShop)
	require.Equal(t, http.StatusCreated, code, body)
	require.Contains(t, <-created, `"matchers":[`+inShop+","+webPods+","+notProd)
}
