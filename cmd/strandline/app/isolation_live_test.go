package app

import (
	"bufio"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// liveStream returns the next message of a subscription.
type liveStream func() string

func liveIsolationChecks() isolationChecks {
	return isolationChecks{
		"/api/v1/live": func(w *isolation) {
			for name, options := range map[string]string{
				"incremental": `"query":"incremental","step":"200ms"`,
				"stepped":     `"query":"sort(stepped)","step":"200ms"`,
				"samples":     `"query":"samples","mode":"samples","backfill":"1m"`,
			} {
				w.checkLive(name, func(token string) liveStream {
					return w.webSocket("/api/v1/live", token, `{"op":"subscribe","id":"a",`+options+`}`)
				})
			}
			w.checkScopeReload()
		},
		"/api/v1/live/sse": func(w *isolation) {
			w.checkLive("backfilled", func(token string) liveStream {
				return w.events(token, "step=200ms&backfill=10s&query="+url.QueryEscape("count by (id) (backfilled)"))
			})
		},
		"/api/v1/metrics/stream": func(w *isolation) {
			w.checkLive("legacy", func(token string) liveStream {
				return w.webSocket("/api/v1/metrics/stream", token, `{"action":"subscribe","metric":"legacy"}`)
			})
		},
	}
}

// checkLive subscribes an administrator and all clients to the same query of a metric. Half of the series exist
// before that. Each client must receive exactly the series in its scope.
func (w *isolation) checkLive(metric string, subscribe func(token string) liveStream) {
	write := func(every int) {
		now := float64(time.Now().UnixMilli()) / 1000
		w.write(func(ls labels.Labels) string {
			if id := ls.Get("id"); int(id[len(id)-1])%every != 0 {
				return ""
			}
			return fmt.Sprintf("%s%s %d %.3f\n", metric, openMetricsLabels(ls), every, now)
		})
	}
	write(2)
	streams := map[string]liveStream{}
	for _, c := range append([]*scopedClient{{token: fixtureToken}}, w.clients...) {
		streams[c.token] = subscribe(c.token)
		for message := ""; !strings.Contains(message, `"ack"`); {
			message = streams[c.token]()
			require.Empty(w.t, idsIn(message))
		}
	}
	write(1)
	for _, c := range w.clients {
		want, received := w.visible(c), ""
		for !slices.Equal(idsIn(received), want) {
			received += streams[c.token]()
			require.Subset(w.t, want, idsIn(received), "%s as %s", metric, c.token)
			require.NotContains(w.t, received, `"errorType"`)
		}
	}
}

// checkScopeReload requires that a reload closes the subscriptions of a token whose scope it changes.
func (w *isolation) checkScopeReload() {
	reload := func(file string) {
		w.file.Store(&file)
		status, text := w.send(w.url, fixtureToken, "POST", "/-/reload", "")
		require.Equal(w.t, 200, status, text)
	}
	c, file := w.clients[0], *w.file.Load()
	next := w.events(c.token, "step=200ms&query=m")
	reload(strings.Replace(file, c.selectors[0], `{job="other"}`, 1))
	defer reload(file)
	for !strings.Contains(next(), "access was revoked") {
	}
}

func (w *isolation) webSocket(path, token, request string) liveStream {
	conn, res, err := websocket.DefaultDialer.Dial("ws"+strings.TrimPrefix(w.url, "http")+path, http.Header{"Authorization": {"Bearer " + token}})
	require.NoError(w.t, err)
	w.t.Cleanup(func() { res.Body.Close(); conn.Close() })
	require.NoError(w.t, conn.WriteMessage(websocket.TextMessage, []byte(request)))
	require.NoError(w.t, conn.SetReadDeadline(time.Now().Add(2*time.Minute)))
	return func() string {
		_, message, err := conn.ReadMessage()
		require.NoError(w.t, err)
		return string(message)
	}
}

func (w *isolation) events(token, params string) liveStream {
	res := w.open(w.url, token, "GET", "/api/v1/live/sse?"+params, "")
	w.t.Cleanup(func() { res.Body.Close() })
	require.Equal(w.t, 200, res.StatusCode)
	lines := bufio.NewReader(res.Body)
	return func() string {
		line, err := lines.ReadString('\n')
		require.NoError(w.t, err)
		return line
	}
}
