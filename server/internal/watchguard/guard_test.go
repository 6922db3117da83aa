package watchguard

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/stretchr/testify/require"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// apiServer has no objects, and sends no periodic bookmarks. Its watch of the EndpointSlices can hang.
// Like the HTTP/2 transport, it returns the error of a canceled context instead of its cause.
type apiServer struct {
	hanging      atomic.Bool
	sendsHeaders bool          // while it hangs
	streamsLists bool          // it supports sendInitialEvents
	proxyTimeout time.Duration // after which a proxy ends each watch, unless it is 0
	status       atomic.Int32  // of all responses, unless it is 0
	lists        atomic.Int32  // of EndpointSlices, streamed or not
}

func (s *apiServer) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	params := req.URL.Query()
	resource := path.Base(req.URL.Path)
	kind := map[string]string{"endpointslices": "EndpointSlice", "services": "Service", "pods": "Pod"}[resource]
	version := "v1"
	if resource == "endpointslices" {
		version = "discovery.k8s.io/v1"
	}
	res := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}}
	if status := s.status.Load(); status != 0 {
		res.StatusCode = int(status)
		res.Body = http.NoBody
		return res, nil
	}
	if resource == "endpointslices" && (!params.Has("watch") || s.streamsLists && params.Has("sendInitialEvents")) {
		s.lists.Add(1)
	}
	if !params.Has("watch") {
		list := fmt.Sprintf(`{"apiVersion": %q, "kind": "%sList", "metadata": {"resourceVersion": "1"}}`, version, kind)
		res.Body = io.NopCloser(strings.NewReader(list))
		return res, nil
	}
	if params.Has("sendInitialEvents") && !s.streamsLists {
		res.StatusCode = http.StatusUnprocessableEntity
		res.Body = io.NopCloser(strings.NewReader("{}"))
		return res, nil
	}

	hangs := resource == "endpointslices" && s.hanging.Load()
	if hangs && !s.sendsHeaders {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	r, w := io.Pipe()
	res.Body = r
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	if s.proxyTimeout > 0 {
		time.AfterFunc(s.proxyTimeout, func() { w.CloseWithError(io.EOF) })
	}
	if hangs {
		return res, nil
	}
	if params.Has("sendInitialEvents") {
		go fmt.Fprintf(w, `{"type": "BOOKMARK", "object": {"apiVersion": %q, "kind": %q,
			"metadata": {"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}}}}`, version, kind)
	}
	duration, err := time.ParseDuration(params.Get("timeoutSeconds") + "s")
	time.AfterFunc(duration, func() { w.CloseWithError(io.EOF) })
	return res, err
}

func startDiscovery(ctx context.Context, t *testing.T, g *Guard, server *apiServer) {
	config := kubernetes.DefaultSDConfig
	config.Role = kubernetes.RoleEndpointSlice
	config.APIServer.URL = &url.URL{Scheme: "http", Host: "api.invalid"}
	d, err := kubernetes.New(nil, config.NewDiscovererMetrics(prometheus.NewRegistry(), nil), &config)
	require.NoError(t, err)
	httpClientOf(d).Transport = server
	g.WrapDiscovery(d, slog.New(slog.DiscardHandler))
	go d.Run(ctx, make(chan []*targetgroup.Group))
}

func TestMain(m *testing.M) {
	utilruntime.ErrorHandlers = nil // They would sleep until the fake clock reaches the real time.
	m.Run()
}

func TestOneHungWatch(t *testing.T) {
	for _, server := range []*apiServer{{}, {sendsHeaders: true}, {streamsLists: true}, {sendsHeaders: true, streamsLists: true}} {
		synctest.Test(t, func(t *testing.T) {
			var g Guard
			stall := func() Stall {
				synctest.Wait()
				s, _ := g.OldestStall()
				return s
			}
			ctx, removeJob := context.WithCancel(t.Context())
			defer removeJob()
			startDiscovery(ctx, t, &g, server)
			startDiscovery(t.Context(), t, &g, &apiServer{})
			for range 25 {
				time.Sleep(time.Minute)
				require.Zero(t, stall(), "a quiet watch is healthy")
			}
			require.EqualValues(t, 1, server.lists.Load())

			server.hanging.Store(true)
			time.Sleep(2 * requestTimeout)
			first := stall()
			require.Equal(t, "/apis/discovery.k8s.io/v1/endpointslices", first.Path)
			time.Sleep(3 * requestTimeout)
			require.Equal(t, first.Since, stall().Since, "neither retries nor other watches must interrupt the stall")

			server.hanging.Store(false)
			time.Sleep(4 * probeDuration)
			require.Zero(t, stall(), "the client must have repeated the request")

			server.hanging.Store(true)
			time.Sleep(2 * requestTimeout)
			require.NotZero(t, stall())
			removeJob()
			require.Zero(t, stall())
		})
	}
}

func hasStall(g *Guard) bool {
	synctest.Wait()
	_, ok := g.OldestStall()
	return ok
}

func TestUnavailableResourceEndsItsStall(t *testing.T) {
	for status, stalled := range map[int32]bool{http.StatusForbidden: false, http.StatusNotFound: false, http.StatusBadGateway: true} {
		synctest.Test(t, func(t *testing.T) {
			var g Guard
			var server apiServer
			server.hanging.Store(true)
			startDiscovery(t.Context(), t, &g, &server)
			time.Sleep(2 * requestTimeout)
			require.True(t, hasStall(&g))
			server.status.Store(status)
			time.Sleep(4 * probeDuration)
			require.Equal(t, stalled, hasStall(&g), "status %d", status)
		})
	}
}

func TestProxyClosesSilentWatches(t *testing.T) {
	for _, streamsLists := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var g Guard
			server := apiServer{sendsHeaders: true, proxyTimeout: 30 * time.Second, streamsLists: streamsLists}
			startDiscovery(t.Context(), t, &g, &server)
			for range 15 {
				time.Sleep(time.Minute)
				require.False(t, hasStall(&g), "a quiet watch is healthy")
			}
			require.EqualValues(t, 2, server.lists.Load())

			server.hanging.Store(true)
			time.Sleep(requestTimeout)
			require.Greater(t, server.lists.Load(), int32(2))
			require.Equal(t, streamsLists, hasStall(&g), "only a streamed list hangs too")

			server.hanging.Store(false)
			time.Sleep(2 * time.Minute)
			require.False(t, hasStall(&g))
		})
	}
}

func TestSilentWatchExpiresUnlessRequestsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Guard
		server := apiServer{sendsHeaders: true, proxyTimeout: 10 * time.Minute}
		server.hanging.Store(true)
		client := g.Wrap(&server, slog.New(slog.DiscardHandler))
		watch := func() string {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://api.invalid/endpointslices?watch=true&timeoutSeconds=400", nil)
			require.NoError(t, err)
			res, err := client.RoundTrip(req)
			require.NoError(t, err)
			defer res.Body.Close()
			body, err := io.ReadAll(res.Body)
			require.NoError(t, err)
			return string(body)
		}
		for range 3 {
			require.Empty(t, watch())
		}
		require.Contains(t, watch(), "Expired")

		require.Empty(t, watch())
		server.status.Store(http.StatusTooManyRequests)
		for range 20 {
			require.Empty(t, watch(), "a failure must not look like a recovery")
			time.Sleep(time.Minute)
		}
		server.status.Store(0)
		require.Empty(t, watch())
		require.Contains(t, watch(), "Expired", "failures must not restart the silence")
	})
}
