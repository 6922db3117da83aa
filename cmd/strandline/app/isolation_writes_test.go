package app

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// writeIsolationChecks lists the write routes. Series inside a scope would change the data of the other checks,
// so TestScopedWrites in package e2e covers those.
func writeIsolationChecks() isolationChecks {
	checks := isolationChecks{}
	add := func(paths string, encode func(w *isolation, path string, ls labels.Labels) (target, contentType, body string)) {
		for path := range strings.FieldsSeq(paths) {
			checks[path] = func(w *isolation) {
				w.rejectsOutsideScope(func(ls labels.Labels) (string, string, string) { return encode(w, path, ls) })
			}
		}
	}
	add("/api/v1/write /api/v1/push /api/v1/receive", func(w *isolation, path string, ls labels.Labels) (string, string, string) {
		series := prompb.TimeSeries{Labels: append(prompb.FromLabels(ls, nil), prompb.Label{Name: "__name__", Value: "intruder"}), Samples: []prompb.Sample{{Timestamp: w.now * 1000}}}
		raw, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}}).Marshal()
		require.NoError(w.t, err)
		return path, "application/x-protobuf", string(snappy.Encode(nil, raw))
	})
	add("/api/v1/otlp/v1/metrics /otlp/v1/metrics /v1/metrics /opentelemetry/v1/metrics", func(w *isolation, path string, ls labels.Labels) (string, string, string) {
		return path, "application/json", fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"intruder","gauge":{"dataPoints":[{"asDouble":1,"timeUnixNano":"%d","attributes":[%s]}]}}]}]}]}`,
			w.now*1e9, formatLabels(ls, `,{"key":%q,"value":{"stringValue":%q}}`)[1:])
	})
	add("/api/v1/import /api/v1/import/prometheus", func(_ *isolation, path string, ls labels.Labels) (string, string, string) {
		return path, "text/plain", "intruder" + openMetricsLabels(ls) + " 1\n"
	})
	add("/write /api/v2/write /api/v3/write_lp /influx/write /influx/api/v2/write", func(_ *isolation, path string, ls labels.Labels) (string, string, string) {
		return path, "text/plain", "intruder" + formatLabels(ls, ",%s=%s") + " value=1\n"
	})
	add("/metrics/job/{grouping} /metrics/job@base64/{grouping} /api/v1/import/prometheus/metrics/job/{grouping} /api/v1/import/prometheus/metrics/job@base64/{grouping}",
		func(_ *isolation, path string, ls labels.Labels) (string, string, string) {
			job := ls.Get("job")
			if strings.Contains(path, "@base64") {
				job = base64.RawURLEncoding.EncodeToString([]byte(job))
			}
			return strings.Replace(path, "{grouping}", job+formatLabels(ls.MatchLabels(false, "job"), "/%s/%s"), 1), "text/plain", "intruder 1\n"
		})
	for _, path := range []string{"/query", "/influx/query"} {
		checks[path] = func(w *isolation) {
			w.send(w.url, fixtureToken, "POST", path+"?q=CREATE+DATABASE+sid00", "")
			w.same(200, "POST", path+"?q=SHOW+DATABASES", "")
		}
	}
	return checks
}

func formatLabels(ls labels.Labels, format string) (text string) {
	ls.Range(func(l labels.Label) { text += fmt.Sprintf(format, l.Name, l.Value) })
	return text
}

// rejectsOutsideScope requires that no client can write the metric intruder outside its scope.
func (w *isolation) rejectsOutsideScope(encode func(labels.Labels) (target, contentType, body string)) {
	for _, c := range w.clients {
		// The scope cannot add a label to a series that has all four.
		i := slices.IndexFunc(w.series, func(ls labels.Labels) bool { return ls.Len() == 4 && !c.sees(ls) })
		if i < 0 {
			continue
		}
		target, contentType, body := encode(w.series[i])
		req, err := http.NewRequest("POST", w.url+target, strings.NewReader(body))
		require.NoError(w.t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {contentType}}
		if contentType == "application/x-protobuf" {
			req.Header.Set("Content-Encoding", "snappy")
		}
		res, err := http.DefaultClient.Do(req)
		require.NoError(w.t, err)
		text, err := io.ReadAll(res.Body)
		require.NoError(w.t, errors.Join(err, res.Body.Close()))
		require.Equal(w.t, 400, res.StatusCode, "%s as %s: %s", target, c.token, text)
		require.Contains(w.t, string(text), "outside the scope")
	}
	_, text := w.send(w.url, fixtureToken, "GET", "/api/v1/series?match[]=intruder&match[]=push_time_seconds", "")
	require.Contains(w.t, text, `"data":[]`)
}

// listsOnlyOwnPushGroups requires that a client sees a group only if its series are in the client's scope.
func (w *isolation) listsOnlyOwnPushGroups() {
	// The other checks require the original series, so this one has its own server.
	w.nodes = 1
	w.startShared([]string{"self-scrape-interval", "0"})
	for _, ls := range w.series {
		path := "/metrics/job/" + ls.Get("job") + formatLabels(ls.MatchLabels(false, "job"), "/%s/%s")
		status, text := w.send(w.url, fixtureToken, "PUT", path, "")
		require.Equal(w.t, 200, status, text)
	}

	for _, c := range w.clients {
		_, text := w.send(w.url, c.token, "GET", "/api/v1/status/push_groups", "")
		for _, ls := range w.series {
			sees := c.sees(labels.NewBuilder(ls).Set("__name__", "push_time_seconds").Labels())
			require.Equal(w.t, sees, strings.Contains(text, ls.Get("id")), "%s as %s", ls, c.token)
		}
	}
}

// countsOnlyOwnSilentTargets requires that a client counts a silent target only if it is in the client's scope. A sender takes
// minutes to become silent, so package senders tests their visibility in virtual time.
func (w *isolation) countsOnlyOwnSilentTargets() {
	// The other checks require the original series, so this one has its own server.
	w.nodes = 1
	w.startShared([]string{"self-scrape-interval", "0"})

	var lines strings.Builder
	for _, ls := range w.series {
		for age := 3 * time.Minute; age >= 2*time.Minute; age -= 15 * time.Second {
			fmt.Fprintf(&lines, "up%s 1 %d\n", ls, time.Now().Add(-age).UnixMilli())
		}
	}
	status, text := w.send(w.url, fixtureToken, "POST", "/api/v1/import/prometheus", lines.String())
	require.Equal(w.t, 2, status/100, text)

	for _, c := range w.clients {
		visible := 0
		for _, ls := range w.series {
			if c.sees(labels.NewBuilder(ls).Set("__name__", "up").Labels()) {
				visible++
			}
		}

		require.Eventually(w.t, func() bool {
			_, text := w.send(w.url, c.token, "GET", "/api/v1/status/silent_senders", "")
			return strings.Contains(text, fmt.Sprintf(`{"senders":[],"targets":%d}`, visible))
		}, time.Minute, 50*time.Millisecond, c.token)
	}
}
