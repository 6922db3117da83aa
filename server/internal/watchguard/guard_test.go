package watchguard

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path"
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

// apiServer serves empty watches that last for as long as possible. That of the EndpointSlices can hang.
type apiServer struct {
	hanging      atomic.Bool
	sendsHeaders bool // while it hangs
}

func (s *apiServer) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	resource := path.Base(req.URL.Path)
	hangs := resource == "endpointslices" && s.hanging.Load()
	if hangs && !s.sendsHeaders {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	kind := map[string]string{
		"endpointslices": `"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice"`,
		"services":       `"apiVersion": "v1", "kind": "Service"`,
		"pods":           `"apiVersion": "v1", "kind": "Pod"`,
	}[resource]
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	if !hangs {
		time.AfterFunc(10*time.Minute, func() { w.CloseWithError(io.EOF) })
		go func() {
			fmt.Fprintf(w, `{"type": "BOOKMARK", "object": {%s,
				"metadata": {"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}}}}`, kind)
		}()
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: r}, nil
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

func TestOneHungWatch(t *testing.T) {
	utilruntime.ErrorHandlers = nil // They would sleep until the fake clock reaches the real time.
	for _, sendsHeaders := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var g Guard
			stall := func() Stall {
				synctest.Wait()
				s, _ := g.OldestStall()
				return s
			}
			server := &apiServer{sendsHeaders: sendsHeaders}
			ctx, removeJob := context.WithCancel(t.Context())
			defer removeJob()
			startDiscovery(ctx, t, &g, server)
			startDiscovery(t.Context(), t, &g, &apiServer{})
			for range 25 {
				time.Sleep(time.Minute)
				require.Zero(t, stall(), "a quiet watch is healthy")
			}

			server.hanging.Store(true)
			time.Sleep(2 * requestTimeout)
			first := stall()
			require.Equal(t, "/apis/discovery.k8s.io/v1/endpointslices", first.Path)
			time.Sleep(3 * requestTimeout)
			require.Equal(t, first.Since, stall().Since, "neither retries nor other watches must interrupt the stall")

			server.hanging.Store(false)
			time.Sleep(2 * requestTimeout)
			require.Zero(t, stall(), "the client must have repeated the request")

			server.hanging.Store(true)
			time.Sleep(2 * requestTimeout)
			require.NotZero(t, stall())
			removeJob()
			require.Zero(t, stall())
		})
	}
}
