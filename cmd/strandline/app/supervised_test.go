package app

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/wal/testport"
)

// supervisedNode is a cluster node that a test starts and stops.
type supervisedNode struct {
	config Config
	url    string
	stop   func()
	exited chan error
}

// newSupervisedNodes returns nodes with identical cluster-peers and cluster-join, as in a StatefulSet.
func newSupervisedNodes(t *testing.T, count int) (nodes []*supervisedNode) {
	var addrs []any
	for range count {
		addrs = append(addrs, testport.Addr(t))
	}
	for i := range count {
		listen := testport.Addr(t)
		n := &supervisedNode{url: "http://" + listen, config: testConfig(t, t.TempDir(), "listen", listen,
			"cluster-node", fmt.Sprint("n", i), "cluster-listen", fmt.Sprint(addrs[i]), "cluster-idle-when-removed", "true",
			"cluster-peers", fmt.Sprintf("n0=%s,n1=%s,n2=%s", addrs[:3]...), "cluster-join", fmt.Sprint(addrs[0]))}
		n.start(t)
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		n.await(t, http.MethodGet, "/-/ready", http.StatusOK, "ready")
	}
	return nodes
}

func (n *supervisedNode) start(t *testing.T) {
	exited := make(chan error, 1)
	n.exited, n.stop = exited, wiring.Background(func(ctx context.Context) { exited <- Run(ctx, n.config) })
	t.Cleanup(n.stop)
}

// await repeats a request until the response has the status and contains the text.
func (n *supervisedNode) await(t *testing.T, method, path string, status int, text string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		req, err := http.NewRequest(method, n.url+path, nil)
		require.NoError(t, err)
		req.Close = true
		var body []byte
		res, err := http.DefaultClient.Do(req)
		if err == nil {
			body, err = io.ReadAll(res.Body)
			res.Body.Close()
			if res.StatusCode == status && strings.Contains(string(body), text) {
				return
			}
		}
		require.True(t, time.Now().Before(deadline), "%s: want %d %q, got %s (%v)", path, status, text, body, err)
	}
}

//tier:long
func TestDegradedReadiness(t *testing.T) {
	nodes := newSupervisedNodes(t, 3)
	survivor := nodes[0]
	nodes[1].stop()
	nodes[2].stop()
	survivor.await(t, http.MethodGet, "/-/ready?degraded=true", http.StatusOK, "degraded: ")
	survivor.await(t, http.MethodGet, "/-/ready", http.StatusServiceUnavailable, "not ready")
	survivor.await(t, http.MethodGet, "/api/v1/query?query=up", http.StatusOK, "success")

	// A sender must not stay connected to a node that may be partitioned.
	res, err := http.Post(survivor.url+"/api/v1/import/prometheus", "text/plain", strings.NewReader("m 1\n"))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusServiceUnavailable, res.StatusCode)
	require.True(t, res.Close)

	// After a restart, its replicas may be outdated.
	survivor.stop()
	survivor.start(t)
	survivor.await(t, http.MethodGet, "/-/ready?degraded=true", http.StatusServiceUnavailable, "has no leader")
}

//tier:long
func TestUnlistedNodeJoinsAndIdlesAfterRemoval(t *testing.T) {
	nodes := newSupervisedNodes(t, 4)
	joined := nodes[3]
	nodes[0].await(t, http.MethodPost, "/api/v1/admin/cluster/remove?node=n3", http.StatusOK, "success")
	require.NoError(t, <-joined.exited)

	joined.start(t)
	joined.await(t, http.MethodGet, "/-/ready?degraded=true", http.StatusServiceUnavailable, "removed from the cluster and is idle")
	joined.await(t, http.MethodGet, "/-/healthy", http.StatusOK, "healthy")
	joined.stop()
	require.NoError(t, <-joined.exited)
}
