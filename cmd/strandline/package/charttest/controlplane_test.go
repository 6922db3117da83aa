package charttest

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// `make test-kubernetes` sets these flags.
var (
	binary          = flag.String("binary", "", "static strandline binary")
	releasedBinary  = flag.String("released-binary", "", "binary of the latest release")
	releasedPackage = flag.String("released-package", "", "directory with the chart and the manifests of the latest release")
)

const (
	chart = "../chart"
	// These addresses exist only in the test's network namespace.
	gateway   = "10.88.0.1"
	apiServer = "https://" + gateway + ":25443"
	etcdURL   = "http://127.0.0.1:25479"
	patience  = 5 * time.Minute
)

func needTools(t *testing.T) {
	if *binary == "" {
		t.Skip("`make test-kubernetes` runs this test")
	}
}

// controlPlane is etcd, an API server and a controller manager.
type controlPlane struct {
	dir       string
	ca        []byte
	client    kubernetes.Interface
	sandboxes atomic.Int32 // created so far; each has a new address

	kubeletUsers sync.Map // the user of the last request to a kubelet, by the address of the client
}

func startControlPlane(t *testing.T) *controlPlane {
	interfaces, err := net.Interfaces()
	require.NoError(t, err)
	for _, i := range interfaces {
		require.Zero(t, i.Flags&net.FlagUp, "the test requires a new network namespace, but %s is up", i.Name)
	}
	require.Equal(t, 1, os.Getpid(), "the test requires new PID and mount namespaces")
	require.NoError(t, shell("mount -t tmpfs tmpfs /run; ip link set lo up; ip link add br0 address 02:00:00:00:00:01 type bridge; "+
		"ip addr add "+gateway+"/16 dev br0; ip link set br0 up"))

	// On a busy disk, etcd times out, and a node exits because its WAL seems to hang.
	c := &controlPlane{dir: "/run/test"}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	token := rand.Text()
	require.NoError(t, writeFile(c.path("sa.key"), pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	require.NoError(t, writeFile(c.path("tokens.csv"), []byte(token+",admin,1,system:masters\n")))
	require.NoError(t, os.WriteFile(c.path("kubeconfig"), kubeconfig(c.path("pki/apiserver.crt"), token), 0o600))

	c.start(t, "etcd", "--data-dir=etcd", "--listen-client-urls="+etcdURL, "--advertise-client-urls="+etcdURL, "--listen-peer-urls=http://127.0.0.1:25480")
	c.start(t, "kube-apiserver", "--etcd-servers="+etcdURL, "--bind-address="+gateway, "--advertise-address="+gateway, "--secure-port=25443",
		"--cert-dir=pki", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/24",
		"--service-account-issuer="+apiServer, "--service-account-key-file=sa.key", "--service-account-signing-key-file=sa.key",
		"--feature-gates=WatchList=false,SizeBasedListCostEstimate=false") // these time out with the old etcd of conda-forge
	await(t, "the API server is ready", func() error {
		config, err := clientcmd.BuildConfigFromFlags("", c.path("kubeconfig"))
		if err != nil {
			return err
		}
		config.QPS, config.ContentType = -1, "application/vnd.kubernetes.protobuf"
		if c.client, err = kubernetes.NewForConfig(config); err != nil {
			return err
		}
		return c.client.CoreV1().RESTClient().Get().AbsPath("/readyz").Do(t.Context()).Error()
	})
	c.ca, err = os.ReadFile(c.path("pki/apiserver.crt"))
	require.NoError(t, err)
	c.start(t, "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false", "--service-account-private-key-file=sa.key",
		"--controllers=statefulset,daemonset,deployment,replicaset,job,serviceaccount,serviceaccount-token,disruption,endpoint,endpointslice,endpointslicemirroring,garbagecollector,pvc-protection,ttl-after-finished")
	return c
}

func kubeconfig(caFile, token string) []byte {
	return fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
`, apiServer, caFile, token)
}

func (c *controlPlane) path(name string) string { return filepath.Join(c.dir, name) }

// start runs a server until the test ends.
func (c *controlPlane) start(t *testing.T, name string, args ...string) {
	log, err := os.Create(c.path(name + ".log"))
	require.NoError(t, err)
	defer log.Close()
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.dir, c.env(), log, log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		logTail(t, log.Name(), 10)
	})
}

// env keeps the user's Kubernetes configuration and proxies away from the tools.
func (c *controlPlane) env() []string {
	return []string{"PATH=" + os.Getenv("PATH"), "GOGC=400", "HOME=" + c.dir, "KUBECONFIG=" + c.path("kubeconfig")}
}

// run runs helm or kubectl and returns its output.
func (c *controlPlane) run(name string, args ...string) (string, error) {
	return c.runUntil(context.Background(), name, args...)
}

// runUntil is run, but interrupts the program when ctx is canceled.
func (c *controlPlane) runUntil(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env, cmd.Cancel = c.env(), func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %v: %w\n%s", name, args, err, out)
	}
	return string(out), err
}

func (c *controlPlane) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.run("kubectl", args...)
	require.NoError(t, err)
	return out
}

func shell(script string) error {
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

// writeFile replaces a file atomically, and creates its directory.
func writeFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path+".tmp", data, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

// logTail logs the last lines of a file if the test has failed.
func logTail(t *testing.T, path string, count int) {
	if text, err := os.ReadFile(path); t.Failed() && err == nil {
		lines := strings.Split(string(text), "\n")
		t.Logf("%s:\n%s", filepath.Base(path), strings.Join(lines[max(0, len(lines)-count):], "\n"))
	}
}

// await calls check until it succeeds.
func await(t *testing.T, what string, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(250 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		require.True(t, time.Now().Before(deadline), "timed out waiting until %s: %v", what, err)
	}
}
