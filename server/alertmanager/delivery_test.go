package alertmanager_test

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// relabelingAPI returns an API with the external label region=eu. Its relabeling removes the label replica, and drops
// the alerts named Dropped.
func relabelingAPI(t *testing.T, h http.HandlerFunc) *alertmanager.SilenceAPI {
	group := alertmanager.StaticGroup([]string{serveFunc(t, h)}, "", "")
	drop := relabel.DefaultRelabelConfig
	drop.Action = relabel.Drop
	drop.SourceLabels = append(drop.SourceLabels, "alertname")
	drop.Regex = relabel.MustNewRegexp("Dropped")
	group.Relabel = []*relabel.Config{{Action: relabel.LabelDrop, Regex: relabel.MustNewRegexp("replica")}, &drop}
	sender := open(t, &alertmanager.Options{})
	sender.Set([]alertmanager.Group{group})
	return alertmanager.NewSilenceAPI(sender, func() labels.Labels { return labels.FromStrings("region", "eu") })
}

func callDelivery(api *alertmanager.SilenceAPI, s *scope.Scope, alert string) (int, string) {
	var rc fasthttp.RequestCtx
	if s != nil {
		rc.SetUserValue(scope.Key{}, s)
	}
	rc.Request.SetRequestURI("/api/v1/alert_delivery?alert=" + url.QueryEscape(alert))
	routes := api.Routes()
	routes[slices.IndexFunc(routes, func(r routing.Route) bool { return r.Path == "/api/v1/alert_delivery" })].Handler(&rc)
	return rc.Response.StatusCode(), string(rc.Response.Body())
}

func TestDeliveryStates(t *testing.T) {
	api := relabelingAPI(t, func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(r.URL.Query()["filter"], `alertname="Failing"`) {
			http.Error(w, "overloaded", http.StatusServiceUnavailable)
			return
		}
		io.WriteString(w, `[
			{"labels": {"alertname": "Sent", "region": "eu"}, "receivers": [{"name": "pager"}]},
			{"labels": {"alertname": "Silenced", "region": "eu"}, "status": {"silencedBy": ["1"]}},
			{"labels": {"alertname": "Inhibited", "region": "eu"}, "status": {"inhibitedBy": ["1"]}},
			{"labels": {"alertname": "Muted", "region": "eu"}, "status": {"mutedBy": ["night"]}},
			{"labels": {"alertname": "Similar", "region": "eu", "pod": "a"}}]`)
	})
	for name, want := range map[string]string{
		"Sent":      `"state":"received","receivers":["pager"]`,
		"Silenced":  `"state":"silenced"`,
		"Inhibited": `"state":"inhibited"`,
		"Muted":     `"state":"muted"`,
		"Similar":   `"state":"missing"`,
		"Dropped":   `"state":"dropped"`,
		"Failing":   `"state":"unknown","error":"server returned HTTP status 503`,
	} {
		code, body := callDelivery(api, nil, `{"alertname": "`+name+`", "replica": "1"}`)
		require.Equal(t, http.StatusOK, code, body)
		require.Contains(t, body, want, "state of the alert %s", name)
	}
	for _, invalid := range []string{"", "{}", `{"alertname": 1}`} {
		code, _ := callDelivery(api, nil, invalid)
		require.Equal(t, http.StatusBadRequest, code, "status for %q", invalid)
	}
}

func TestDeliveryRequiresAnActiveAlertInTheScope(t *testing.T) {
	api := relabelingAPI(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "[]") })
	api.Alerts = func() []labels.Labels {
		return []labels.Labels{labels.FromStrings("alertname", "Own", "replica", "shop"), labels.FromStrings("alertname", "Other", "replica", "bank")}
	}
	shop, err := scope.Parse([]string{`{replica="shop"}`})
	require.NoError(t, err)
	for alert, want := range map[string]int{
		`{"alertname": "Own", "replica": "shop"}`:   http.StatusOK,
		`{"alertname": "Other", "replica": "bank"}`: http.StatusNotFound,
		`{"alertname": "Other", "replica": "shop"}`: http.StatusNotFound, // the same alert after relabeling
	} {
		code, _ := callDelivery(api, shop, alert)
		require.Equal(t, want, code, "status for %s", alert)
	}
}
