package alertmanager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// The states of an alert in one Alertmanager.
const (
	deliveryReceived  = "received"
	deliverySilenced  = "silenced"
	deliveryInhibited = "inhibited"
	deliveryMuted     = "muted"   // by a time interval of its route
	deliveryMissing   = "missing" // Alertmanager does not list it
	deliveryDropped   = "dropped" // by alert_relabel_configs
	deliveryUnknown   = "unknown" // the request failed
)

// maxAlertSize is the maximum size of the labels of an alert in a request, in bytes.
const maxAlertSize = 64 << 10

// plainValue matches the label values that all versions of Alertmanager parse in the same way between quotes.
var plainValue = regexp.MustCompile(`^[\w.:/@ -]{1,200}$`)

type deliveryList struct {
	Alertmanagers []delivery `json:"alertmanagers"`
}

// delivery is the state of one alert in one Alertmanager.
type delivery struct {
	URL       string   `json:"url"`
	State     string   `json:"state"`
	Receivers []string `json:"receivers,omitempty"` // to which the alert is routed
	Error     string   `json:"error,omitempty"`
}

// listedAlert is an alert in a response of the Alertmanager API.
type listedAlert struct {
	Labels    map[string]string
	Receivers []struct{ Name string }
	Status    struct{ SilencedBy, InhibitedBy, MutedBy []string }
}

func (a *SilenceAPI) serveDelivery(rc *fasthttp.RequestCtx) {
	own, err := parseAlert(rc.QueryArgs().Peek("alert"))
	if err != nil {
		httpjson.Error(rc, fasthttp.StatusBadRequest, "bad_data", `invalid parameter "alert": `+err.Error())
		return
	}
	if s := scope.Of(rc); s != nil && !a.isActiveIn(s, own) {
		httpjson.Error(rc, fasthttp.StatusNotFound, "not_found", "no active alert in your scope has these labels")
		return
	}
	all := labels.NewBuilder(a.externalLabels())
	own.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	succeed(rc, fasthttp.StatusOK, deliveryList{a.sender.deliveries(all.Labels())})
}

func parseAlert(text []byte) (labels.Labels, error) {
	if len(text) > maxAlertSize {
		return labels.EmptyLabels(), fmt.Errorf("the maximum size is %d KiB", maxAlertSize>>10)
	}
	var values map[string]string
	if err := json.Unmarshal(text, &values); err != nil || values[labels.AlertName] == "" {
		return labels.EmptyLabels(), errors.New("must be a JSON object with all labels of the alert, including alertname")
	}
	return labels.FromMap(values), nil
}

// isActiveIn reports whether an alert is in a scope and exists. Invented labels can be in the scope, and still
// become those of another team's alert through external labels or relabeling.
func (a *SilenceAPI) isActiveIn(s *scope.Scope, own labels.Labels) bool {
	if a.Alerts == nil || !s.Matches(labels.NewBuilder(own).Set(model.MetricNameLabel, "ALERTS").Labels()) {
		return false
	}
	return slices.ContainsFunc(a.Alerts(), func(active labels.Labels) bool { return labels.Equal(active, own) })
}

// deliveries requests the state of an alert from all Alertmanagers concurrently. The labels include the external ones.
func (s *Sender) deliveries(alert labels.Labels) []delivery {
	targets := s.distinctTargets()
	list := make([]delivery, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		wg.Go(func() { list[i] = t.delivery(alert) })
	}
	wg.Wait()
	return list
}

func (t *target) delivery(alert labels.Labels) delivery {
	b := labels.NewBuilder(alert)
	if !relabel.ProcessBuilder(b, t.group.Load().Relabel...) {
		return delivery{URL: t.base(), State: deliveryDropped}
	}
	sent := b.Labels()
	// The filters only shorten the response, in which all labels are compared.
	filters := url.Values{}
	sent.Range(func(l labels.Label) {
		if model.LegacyValidation.IsValidLabelName(l.Name) && plainValue.MatchString(l.Value) {
			filters.Add("filter", fmt.Sprintf("%s=%q", l.Name, l.Value))
		}
	})
	var listed []listedAlert
	if err := t.call(context.Background(), http.MethodGet, "alerts?"+filters.Encode(), nil, &listed); err != nil {
		if transport := (*url.Error)(nil); errors.As(err, &transport) {
			err = transport.Err // without the long URL
		}
		return delivery{URL: t.base(), State: deliveryUnknown, Error: err.Error()}
	}
	want := sent.Map()
	i := slices.IndexFunc(listed, func(one listedAlert) bool { return maps.Equal(one.Labels, want) })
	if i < 0 {
		return delivery{URL: t.base(), State: deliveryMissing}
	}
	d := delivery{URL: t.base(), State: listed[i].state()}
	for _, receiver := range listed[i].Receivers {
		d.Receivers = append(d.Receivers, receiver.Name)
	}
	return d
}

func (a *listedAlert) state() string {
	switch {
	case len(a.Status.SilencedBy) > 0:
		return deliverySilenced
	case len(a.Status.InhibitedBy) > 0:
		return deliveryInhibited
	case len(a.Status.MutedBy) > 0:
		return deliveryMuted
	}
	return deliveryReceived
}
