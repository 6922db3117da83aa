package alertmanager_test

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestScopedSilences(t *testing.T) {
	changes := make(chan string, 16)
	url := serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			body, _ := io.ReadAll(r.Body)
			changes <- r.URL.Path + string(body)
			io.WriteString(w, `{"silenceID": "new"}`)
			return
		}
		io.WriteString(w, `[
			{"id": "own", "status": {"state": "active"}, "matchers": [{"name": "ns", "value": "shop-1"}]},
			{"id": "other", "status": {"state": "active"}, "matchers": [{"name": "ns", "value": "bank"}]},
			{"id": "broad", "status": {"state": "active"}, "matchers": [{"name": "alertname", "value": "A"}]},
			{"id": "negated", "status": {"state": "active"}, "matchers": [{"name": "ns", "value": "shop-1", "isEqual": false}]},
			{"id": "regex", "status": {"state": "active"}, "matchers": [{"name": "ns", "value": "shop-1|bank", "isRegex": true}]}]`)
	})
	sender, err := alertmanager.New(&alertmanager.Options{})
	require.NoError(t, err)
	defer sender.Close()
	group := alertmanager.StaticGroup([]string{url}, "", "")
	group.Relabel = []*relabel.Config{{Action: relabel.LabelDrop, Regex: relabel.MustNewRegexp("dropped")}, {Action: relabel.Replace, Regex: relabel.MustNewRegexp("unused"), TargetLabel: "replaced"}}
	sender.Set([]alertmanager.Group{group})
	api := alertmanager.NewSilenceAPI(sender, func() labels.Labels { return labels.FromStrings("external", "x") })
	call := func(selector, method, path, body string) (int, string) {
		s, err := scope.FromString(selector)
		require.NoError(t, err)
		var rc fasthttp.RequestCtx
		rc.SetUserValue(scope.Key{}, s)
		rc.SetUserValue(auth.IdentityKey{}, auth.Identity{Name: "bob"})
		rc.Request.Header.SetMethod(method)
		rc.Request.SetRequestURI("/api/v1/silences" + path)
		rc.Request.SetBodyString(body)
		require.True(t, routingtest.Serve(&rc, api))
		return rc.Response.StatusCode(), string(rc.Response.Body())
	}
	create := func(selector, labels string) (int, string) {
		return call(selector, "POST", "", `{"labels": {`+labels+`}, "duration": "1h", "createdBy": "ann", "comment": "c"}`)
	}
	const shop = `{ns=~"shop-.*"}`

	_, body := call(shop, "GET", "", "")
	require.Equal(t, []string{`"id":"own"`}, regexp.MustCompile(`"id":"\w*"`).FindAllString(body, -1))
	_, missing := call(shop, "DELETE", "/missing", "")
	for _, id := range []string{"other", "broad", "negated", "regex"} {
		code, body := call(shop, "DELETE", "/"+id, "")
		require.Equal(t, http.StatusNotFound, code, id)
		require.Equal(t, missing, body)
	}
	for _, c := range [][2]string{
		{shop, `"alertname": "A"`}, {shop, `"ns": "bank"`}, {`{ns!="bank"}`, `"alertname": "A"`}, {`{__name__="up"}`, `"__name__": "up"`},
		{`{external="x"}`, `"external": "x"`}, {`{dropped="x"}`, `"dropped": "x", "a": "b"`}, {`{replaced="x"}`, `"replaced": "x"`},
	} {
		code, body := create(c[0], c[1])
		require.Equal(t, http.StatusBadRequest, code, c)
		require.Contains(t, body, "outside your scope")
	}
	require.Empty(t, changes)
	for _, c := range []struct {
		scope, name, operator, value string
		isWithin                     bool
	}{
		{shop, "ns", "=~", "shop-.*", true},
		{shop, "ns", "=~", "shop-prod-[0-9]+", true},
		{shop, "ns", "=~", "shop-(a|b)", true},
		{shop, "ns", "=~", "shop.*", false},
		{shop, "ns", "=~", "shop-.*|bank", false},
		{shop, "ns", "=~", "(?i)shop-.*", false},
		{shop, "ns", "!~", "shop-.*", false},
		{`{ns=~"shop-.*-prod"}`, "ns", "=~", "shop-a.*", false},
		{`({ns="a"} or {ns="b"})`, "ns", "=~", "a|b", true},
		{`({ns="a"} or {ns="b"})`, "ns", "=~", "a|c", false},
		{`({ns="a"} or {ns="b"})`, "ns", "!~", "a|b", false},
		{`{ns!="bank"}`, "ns", "!=", "bank", true},
		{`{external=~"x.*"}`, "external", "=~", "x.*", false},
	} {
		m := fmt.Sprintf(`{"name": %q, "value": %q, "isRegex": %t, "isEqual": %t}`, c.name, c.value, c.operator[1] == '~', c.operator[0] == '=')
		code, body := call(c.scope, "POST", "", `{"labels": {"alertname": "A"}, "matchers": [`+m+`], "duration": "1h", "comment": "c"}`)
		require.Equal(t, c.isWithin, code == http.StatusCreated, "%+v: %s", c, body)
		if c.isWithin {
			<-changes
		}
	}

	code, body := create(shop, `"ns": "shop-2", "external": "x"`)
	require.Equal(t, http.StatusCreated, code, body)
	require.Contains(t, <-changes, `"createdBy":"bob"`)
	code, body = call(shop, "DELETE", "/own", "")
	require.Equal(t, http.StatusOK, code, body)
	require.Equal(t, "/api/v2/silence/own", <-changes)
}
