package charttest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// bucket is an S3 server with the backup of a release.
type bucket struct {
	*s3test.Server
	url string
}

// testRestore restores a cluster that has lost all volumes, and then keeps using the release with the same values.
func testRestore(t *testing.T, c *controlPlane) {
	t.Parallel()
	b := &bucket{Server: s3test.New(t, s3test.Versitygw), url: s3test.URL("cluster")}
	r := &release{kubelet: startKubelet(t, c, "restore"), name: "strandline"}

	r.kubectl(t, "-n", r.namespace, "create", "secret", "generic", "s3",
		"--from-literal=AWS_ACCESS_KEY_ID="+s3test.AccessKey, "--from-literal=AWS_SECRET_ACCESS_KEY="+s3test.SecretKey)
	r.install(t, "--set", onlyKubelets, "--set", "objectStore.existingSecret=s3,objectStore.region=us-east-1,objectStore.backupKeep=1d",
		"--set", "objectStore.url="+b.url, "--set", "objectStore.endpoint="+b.exposeToPods(t))
	r.write(t)

	r.runInOrder(t, []step{
		{"lose all volumes", b.testLoseAllVolumes},
		{"later pods join", testLaterPodsJoin},
	})
}

// exposeToPods returns an endpoint on the pod network.
func (b *bucket) exposeToPods(t *testing.T) string {
	backend, err := url.Parse(b.Endpoint())
	require.NoError(t, err)
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(backend))
	require.NoError(t, proxy.Listener.Close())

	proxy.Listener, err = net.Listen("tcp", gateway+":0")
	require.NoError(t, err)
	proxy.Start()
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// awaitBackup waits until the backup has the writes before a time.
func (b *bucket) awaitBackup(t *testing.T, until time.Time) {
	await(t, "the backup has the acknowledged samples", func() error {
		list := exec.Command(*binary, "backup", "list", b.url, "--format", "json")
		list.Env = b.Env()
		out, err := list.Output()
		if err != nil {
			return err
		}

		var backups []engine.ObjectBackup
		require.NoError(t, json.Unmarshal(out, &backups))
		if backups[0].Latest.Before(until) {
			time.Sleep(2 * time.Second) // The log is uploaded once per minute.
			return fmt.Errorf("it ends at %s", backups[0].Latest)
		}
		return nil
	})
}

// testLoseAllVolumes runs the commands of the manual.
func (b *bucket) testLoseAllVolumes(t *testing.T, r *release) {
	r.awaitNodes(t, 3)
	backedUp := r.acknowledged()
	b.awaitBackup(t, time.Now())

	pods := []string{"strandline-0", "strandline-1", "strandline-2"}
	r.setDown(true, pods...)
	values, err := r.run("helm", "get", "values", r.name, "-n", r.namespace, "-o", "yaml")
	require.NoError(t, err)
	require.NoError(t, writeFile(r.path("restore-values.yaml"), []byte(values)))
	r.uninstall(t)
	r.kubectl(t, "-n", r.namespace, "delete", "pvc", "-l", "app.kubernetes.io/name=strandline")
	require.Empty(t, r.kubectl(t, "-n", r.namespace, "get", "pvc", "-o", "name"))

	r.ledger.Lock()
	r.ledger.acknowledged = backedUp
	r.ledger.Unlock()
	r.setDown(false, pods...)

	_, err = r.run("helm", "install", r.name, chart, "--namespace", r.namespace, "--create-namespace", "--values", r.path("restore-values.yaml"),
		"--set", "restore.from="+b.url, "--wait", "--timeout", patience.String())
	require.NoError(t, err)
	r.awaitNodes(t, 3)
}

// testLaterPodsJoin restarts a pod, replaces a volume and adds a pod. The ledger has samples that the backup lacks.
func testLaterPodsJoin(t *testing.T, r *release) {
	r.replacePods(t, "strandline-1")
	r.awaitLog(t, "strandline-1", "ignoring restore-from")
	r.awaitNodes(t, 3)

	r.kubectl(t, "-n", r.namespace, "delete", "pvc", "data-strandline-0", "--wait=false")
	r.replacePods(t, "strandline-0")
	r.awaitLog(t, "strandline-0", "joining the existing cluster instead of restoring")
	r.awaitNodes(t, 3)

	require.NoError(t, r.helm("--set", "replicas=4,"+onlyKubelets))
	r.awaitNodes(t, 4)

	for i, want := range []int{1, 1, 1, 0} {
		log, err := os.ReadFile(r.logPath(r.namespace, fmt.Sprint("strandline-", i)))
		require.NoError(t, err)
		require.Equal(t, want, strings.Count(string(log), "restored the backup"), "restores of pod %d", i)
	}
}

func TestRestoreValues(t *testing.T) {
	needTools(t)
	out, err := render("restore.from=s3://b/p,restore.storeId=a1,restore.replaces=b2,restore.time=2026-01-31T09:15:00Z,restore.allowMissing=true")
	require.NoError(t, err, out)
	for _, flag := range []string{"from=s3://b/p", "store-id=a1", "replaces=b2", "time=2026-01-31T09:15:00Z", "allow-missing=true"} {
		require.Contains(t, out, `- "--restore-`+flag+`"`)
	}

	for _, values := range []string{"restore.storeId=a1", "restore.from=b/p", "restore.from=s3://b/p,restore.time=yesterday", "restore.form=s3://b/p"} {
		out, err := render(values)
		require.Error(t, err, "%s: %s", values, out)
	}
}
