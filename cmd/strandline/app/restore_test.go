package app

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/testport"
)

// restoringNode is a server with a continuous backup, whose log the test can read.
type restoringNode struct {
	supervisedNode
	dir string
	mu  struct {
		sync.Mutex
		log bytes.Buffer
	}
}

func startRestoringNode(t *testing.T, bucket string, flags ...string) *restoringNode {
	listen := testport.Addr(t)
	n := &restoringNode{dir: t.TempDir()}
	n.url = "http://" + listen
	common := []string{"listen", listen, "object-store-url", bucket, "object-store-backup-keep", "1d"}
	n.config = testConfig(t, n.dir, slices.Concat(common, flags)...)
	n.config.Log = n
	n.start(t)
	return n
}

func (n *restoringNode) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.log.Write(line)
}

func (n *restoringNode) log() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.log.String()
}

func (n *restoringNode) awaitReady(t *testing.T) {
	t.Helper()
	n.await(t, http.MethodGet, "/-/ready", http.StatusOK, "ready")
}

func (n *restoringNode) store(t *testing.T, metric string) {
	t.Helper()
	n.awaitReady(t)
	res, err := http.Post(n.url+"/api/v1/import/prometheus", "text/plain", strings.NewReader(metric+"{restore=\"test\"} 1\n"))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, 2, res.StatusCode/100)
}

// awaitMetrics waits until the node returns exactly these names from store, in JSON.
func (n *restoringNode) awaitMetrics(t *testing.T, names string) {
	t.Helper()
	n.awaitReady(t)
	n.await(t, http.MethodGet, `/api/v1/label/__name__/values?match[]={restore="test"}`, http.StatusOK, names)
}

// requireFailure waits for a failed restore, which must leave the server alive and the directory empty.
func (n *restoringNode) requireFailure(t *testing.T, text string) {
	t.Helper()
	n.await(t, http.MethodGet, "/-/ready", http.StatusServiceUnavailable, "failed to restore")
	n.await(t, http.MethodGet, "/-/healthy", http.StatusOK, "healthy")
	n.stop()
	require.NoError(t, <-n.exited)
	require.Contains(t, n.log(), text)

	files, err := os.ReadDir(n.dir)
	require.NoError(t, err)
	require.Empty(t, files)
}

// stopWithBackup waits until the backup is restorable, and then stops the node, which uploads its last writes.
func (n *restoringNode) stopWithBackup(t *testing.T) {
	t.Helper()
	n.await(t, http.MethodGet, "/metrics", http.StatusOK, "strandline_backup_restorable 1")
	n.stop()
}

// newBackup returns a bucket with one store, which has the metric named old.
func newBackup(t *testing.T) (bucket, storeID string) {
	bucket = "file://" + t.TempDir()
	original := startRestoringNode(t, bucket)
	original.store(t, "old")
	original.stopWithBackup(t)

	return bucket, newestStore(t, bucket)
}

// newestStore returns the ID of the store with the latest point.
func newestStore(t *testing.T, bucket string) string {
	store, err := s3.Open(s3.Options{URL: bucket})
	require.NoError(t, err)
	backups, err := engine.ListObjectBackups(t.Context(), store, "")
	require.NoError(t, err)
	return slices.MaxFunc(backups, func(a, b *engine.ObjectBackup) int { return a.Latest.Compare(b.Latest) }).StoreID
}

//tier:long
func TestRestoreAtStartup(t *testing.T) {
	t.Parallel()
	bucket, first := newBackup(t)
	startRestoringNode(t, bucket, "restore-from", "file://"+t.TempDir()).requireFailure(t, "no backup found")
	startRestoringNode(t, bucket, "restore-from", bucket, "restore-time", "2020-01-01T00:00:00Z").requireFailure(t, "set restore-time")

	n := startRestoringNode(t, bucket, "restore-from", bucket, "restore-store-id", first)
	n.store(t, "new")
	n.stopWithBackup(t)
	n.start(t)
	n.awaitMetrics(t, `["new","old"]`)
	n.stop()

	// The same settings must not bring back the first store after another loss.
	second := newestStore(t, bucket)
	startRestoringNode(t, bucket, "restore-from", bucket).requireFailure(t, "set restore-store-id to one of them")
	startRestoringNode(t, bucket, "restore-from", bucket, "restore-store-id", first).requireFailure(t, "set restore-replaces to "+second)

	startRestoringNode(t, bucket, "restore-from", bucket, "restore-store-id", second, "isolated", "true").awaitMetrics(t, `["new","old"]`)
	startRestoringNode(t, bucket, "restore-from", bucket, "restore-store-id", first, "restore-replaces", second).awaitMetrics(t, `["old"]`)
}

//tier:long
func TestInterruptedRestoreResumesAtStartup(t *testing.T) {
	t.Parallel()
	bucket, _ := newBackup(t)
	store, err := s3.Open(s3.Options{URL: bucket})
	require.NoError(t, err)

	// At this point, the directory has all files of a store.
	dir := t.TempDir()
	o := &engine.ObjectRestoreOptions{Failpoint: func(name string) {
		if name == "restore-before-cleanup" {
			panic(name)
		}
	}}
	require.Panics(t, func() { _, _ = engine.RestoreFromObjects(t.Context(), store, dir, o) })

	startRestoringNode(t, bucket, "restore-from", bucket, "data", dir).awaitMetrics(t, `["old"]`)
}

// clusterFlags returns the flags of four nodes, of which the last is not listed and is the target of cluster-join for the others.
func clusterFlags(t *testing.T, bucket string) (flags [4][]string) {
	addrs := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	peers := fmt.Sprintf("n0=%s,n1=%s,n2=%s", addrs[0], addrs[1], addrs[2])
	for i, join := range []string{addrs[3], addrs[3], addrs[3], addrs[0]} {
		flags[i] = []string{"restore-from", bucket, "cluster-node", fmt.Sprint("n", i), "cluster-listen", addrs[i], "cluster-peers", peers, "cluster-join", join}
	}
	return flags
}

//tier:long
func TestClusterRestoresOnlyIfAllPeersAreNew(t *testing.T) {
	t.Parallel()
	bucket, _ := newBackup(t)
	flags := clusterFlags(t, bucket)
	var nodes [4]*restoringNode
	for i := range nodes {
		nodes[i] = startRestoringNode(t, bucket, flags[i]...)
	}
	nodes[0].store(t, "new")
	for _, n := range nodes {
		n.awaitMetrics(t, `["new","old"]`)
	}
	require.NotContains(t, nodes[3].log(), "restoring the backup")

	// A node that has lost its disk must not mistake an outage of its peers for their loss.
	for _, n := range nodes {
		n.stop()
	}
	nodes[1] = startRestoringNode(t, bucket, flags[1]...)
	nodes[1].await(t, http.MethodGet, "/-/ready", http.StatusServiceUnavailable, "waiting to restore the backup or join a cluster; waiting for n0")
	for _, i := range []int{0, 2, 3} {
		nodes[i].start(t)
	}
	nodes[1].awaitMetrics(t, `["new","old"]`)
	require.NotContains(t, nodes[1].log(), "restored the backup")

	// Neither a restore nor an empty cluster may start next to the remains of this one.
	nodes[3].awaitReady(t)
	for i := range 3 {
		nodes[i].stop()
	}
	for i := range 3 {
		nodes[i] = startRestoringNode(t, bucket, flags[i]...)
	}
	nodes[0].await(t, http.MethodGet, "/-/ready", http.StatusServiceUnavailable, "n3 (which still belongs to cluster")
}

//tier:long
func TestRestoredServerConvertsToCluster(t *testing.T) {
	t.Parallel()
	bucket, _ := newBackup(t)
	standalone := startRestoringNode(t, bucket, "restore-from", bucket)
	standalone.store(t, "new")
	standalone.stop()

	flags := clusterFlags(t, bucket)
	startRestoringNode(t, bucket, append(flags[0], "data", standalone.dir)...)
	startRestoringNode(t, bucket, flags[1]...)
	startRestoringNode(t, bucket, flags[2]...).awaitMetrics(t, `["new","old"]`)
}
