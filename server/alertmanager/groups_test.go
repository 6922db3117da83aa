package alertmanager_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
)

// groupOf returns a Group with one URL and the relabeling rules in a YAML text.
func groupOf(t *testing.T, url, rules string) alertmanager.Group {
	g := alertmanager.StaticGroup([]string{url}, "", "")
	require.NoError(t, yaml.UnmarshalStrict([]byte(rules), &g.Relabel))
	for _, r := range g.Relabel {
		require.NoError(t, r.Validate(model.UTF8Validation))
	}
	return g
}

func TestEachGroupRelabelsAlerts(t *testing.T) {
	all, some := newFake(t, always(200)), newFake(t, always(200))
	repeated := groupOf(t, all.URL+"/am", "")
	repeated.URLs = append(repeated.URLs, repeated.URLs...)
	s := open(t, nil)
	s.Set([]alertmanager.Group{groupOf(t, some.URL+"/am", "[{source_labels: [i], regex: '1', action: keep}, {target_label: i, replacement: one}]"), repeated})
	s.Send(alerts(3))
	require.NoError(t, s.Close())
	for f, want := range map[*fake][]string{all: {"0", "1", "2"}, some: {"one"}} {
		require.Equal(t, 1, f.requests())
		var got []string
		for _, a := range <-f.got {
			got = append(got, a.Labels["i"])
		}
		require.Equal(t, want, got)
	}
}

func TestSetKeepsQueuesAndDrainsRemovedAlertmanagers(t *testing.T) {
	kept, keptBegan, releaseKept := stalledFake(t)
	removed, removedBegan, releaseRemoved := stalledFake(t)
	reg := prometheus.NewRegistry()
	s := open(t, &alertmanager.Options{URLs: []string{kept.URL + "/am", removed.URL + "/am"}, BatchSize: 1, Timeout: time.Hour, DrainTime: time.Hour, Registerer: reg})
	s.Send(alerts(2))
	<-keptBegan
	<-removedBegan
	s.Set([]alertmanager.Group{groupOf(t, kept.URL+"/am", "")})
	require.Equal(t, []string{kept.URL + "/am/api/v2/alerts"}, s.URLs())
	s.Send(alerts(3)[1:]) // one of these is still queued
	releaseKept()
	releaseRemoved()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		families, err := reg.Gather()
		require.NoError(c, err)
		require.Len(c, families, 4)
		for _, f := range families {
			require.Len(c, f.Metric, 1, f.GetName())
			require.Equal(c, s.URLs()[0], f.Metric[0].Label[0].GetValue())
			require.Zero(c, f.Metric[0].GetGauge().GetValue())
		}
	}, time.Minute, time.Millisecond)
	require.NoError(t, s.Close())
	require.Equal(t, 3, kept.requests())
	require.Equal(t, 2, removed.requests())

	s.Set([]alertmanager.Group{groupOf(t, removed.URL, "")}) // must not start a goroutine; see TestMain
}

func TestSilenceOmitsLabelsThatRelabelingRemoves(t *testing.T) {
	bodies := make(chan string, 2)
	url := serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			io.WriteString(w, "[]")
			return
		}
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		io.WriteString(w, `{"silenceID": "1"}`)
	})
	g := groupOf(t, url, "[{action: labeldrop, regex: replica|env}, {action: labelkeep, regex: alertname|replica|env}, {target_label: env, replacement: x}]")
	s := open(t, nil)
	s.Set([]alertmanager.Group{g, g})
	var rc fasthttp.RequestCtx
	rc.Request.Header.SetMethod(http.MethodPost)
	rc.Request.SetRequestURI("/api/v1/silences")
	rc.Request.SetBodyString(`{"labels": {"alertname": "A", "env": "x", "pod": "p", "replica": "a"}, "duration": "2h", "createdBy": "ann", "comment": "c"}`)
	require.True(t, routingtest.Serve(&rc, alertmanager.NewSilenceAPI(s, labels.EmptyLabels)))
	require.Equal(t, http.StatusCreated, rc.Response.StatusCode())
	require.Len(t, bodies, 1)
	require.Contains(t, <-bodies, `"matchers":[{"name":"alertname","value":"A","isRegex":false},{"name":"env","value":"x","isRegex":false}]`)
}

func TestSilencesMatchRelabeledAlerts(t *testing.T) {
	var stored atomic.Value // the last silence
	stored.Store([]byte(`{"id": "unrelated"}`))
	url := serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `[{"status": {"state": "active"}, %s]`, stored.Load().([]byte)[1:])
			return
		}
		body, _ := io.ReadAll(r.Body)
		stored.Store(body)
		io.WriteString(w, `{"silenceID": "1"}`)
	})
	s := open(t, nil)
	s.Set([]alertmanager.Group{groupOf(t, url, `[{source_labels: [alertname], regex: A, action: keep},
		{source_labels: [severity, pod], regex: 'high;a.*', target_label: severity, replacement: page},
		{source_labels: [pod, region], regex: '(.+);(.+)', target_label: host, replacement: $1.$2}, {action: labeldrop, regex: pod}]`)})
	api := alertmanager.NewSilenceAPI(s, func() labels.Labels { return labels.FromStrings("region", "eu") })
	api.Alerts = func() []labels.Labels {
		return []labels.Labels{labels.FromStrings("alertname", "A", "pod", "a", "severity", "high"), labels.FromStrings("alertname", "A", "pod", "b", "severity", "high")}
	}
	request := func(method, body string) *fasthttp.Response {
		var rc fasthttp.RequestCtx
		rc.Request.Header.SetMethod(method)
		rc.Request.SetRequestURI("/api/v1/silences")
		rc.Request.SetBodyString(body)
		require.True(t, routingtest.Serve(&rc, api))
		return &rc.Response
	}
	create := func(ls string) *fasthttp.Response {
		return request(http.MethodPost, `{"labels": {`+ls+`}, "duration": "2h", "createdBy": "ann", "comment": "c"}`)
	}
	for ls, want := range map[string]string{ // the matchers, and the pods of the silenced alerts
		`"alertname": "A", "pod": "a", "region": "eu", "severity": "high"`: "[{alertname A} {host a.eu} {region eu} {severity page}] [{a}]",
		`"pod": "b", "region": "eu"`:                                       "[{host b.eu} {region eu}] [{b}]",
		`"alertname": "A", "pod": "b"`:                                     "[{alertname A} {host b.eu}] [{b}]",
		`"severity": "high"`:                                               "[{severity high|page}] [{a} {b}]",
		`"alertname": "A", "team": ""`:                                     "[{alertname A} {team }] [{a} {b}]",
		`"pod": "c", "region": "eu"`:                                       "[{host c.eu} {region eu}] []",
	} {
		require.Equal(t, http.StatusCreated, create(ls).StatusCode(), ls)
		var list struct {
			Data struct {
				Alertmanagers []struct {
					Relabeled bool
					Silences  []struct {
						Matchers []struct{ Name, Value string }
						Alerts   []struct{ Pod string }
					}
				}
			}
		}
		require.NoError(t, json.Unmarshal(request(http.MethodGet, "").Body(), &list))
		source := list.Data.Alertmanagers[0]
		require.True(t, source.Relabeled)
		require.Equal(t, want, fmt.Sprint(source.Silences[0].Matchers, source.Silences[0].Alerts), ls)
	}
	require.Contains(t, string(create(`"pod": "c"`).Body()), "removes all labels of the silence")
}
