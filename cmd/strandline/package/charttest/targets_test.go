package charttest

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	hostCount        = 5
	linuxHosts       = 2 // only these run node-exporter
	kubeletPort      = 25450
	kubeStateMetrics = "10.88.0.20"
)

// hostAddress returns the address of the host with a name from host-0 to host-9.
func hostAddress(name string) string { return "10.88.0.1" + strings.TrimPrefix(name, "host-") }

// startTargets creates the hosts and the objects in testdata, and serves their metrics.
func startTargets(t *testing.T, c *controlPlane) {
	for i := range hostCount {
		name := fmt.Sprint("host-", i)
		ip := hostAddress(name)
		labels := map[string]string{}
		if i < linuxHosts {
			labels[corev1.LabelOSStable] = "linux"
		}
		_, err := c.client.CoreV1().Nodes().Create(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}, Status: corev1.NodeStatus{
			Addresses:       []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: ip}},
			DaemonEndpoints: corev1.NodeDaemonEndpoints{KubeletEndpoint: corev1.DaemonEndpoint{Port: kubeletPort}},
		}}, metav1.CreateOptions{})
		require.NoError(t, err)
		newServer(t, ip, kubeletPort, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !c.mayScrape(r, name):
				w.WriteHeader(http.StatusForbidden)
			case i > 0:
				w.Header().Set("Content-Type", "text/plain")
			case r.URL.Path == "/metrics/cadvisor":
				serveMetrics(w, "cadvisor")
			default:
				serveMetrics(w, "kubelet")
			}
		}).StartTLS()
	}
	newServer(t, kubeStateMetrics, 25451, func(w http.ResponseWriter, _ *http.Request) { serveMetrics(w, "kube-state-metrics") }).Start()

	await(t, "the objects are created", func() error { // the definitions and the service account must exist first
		_, err := c.run("kubectl", "apply", "-f", "testdata/objects.yaml")
		return err
	})
	c.kubectl(t, "-n", "kube-system", "patch", "pod", "kube-state-metrics", "--subresource=status", "--type=merge", "-p",
		fmt.Sprintf(`{"status": {"phase": "Running", "podIP": %[1]q, "podIPs": [{"ip": %[1]q}], "conditions": [{"type": "Ready", "status": "True"}]}}`, kubeStateMetrics))
}

func newServer(t *testing.T, ip string, port int, h http.HandlerFunc) *httptest.Server {
	require.NoError(t, shell("ip addr add "+ip+"/16 dev br0"))
	ln, err := net.Listen("tcp", fmt.Sprint(ip, ":", port))
	require.NoError(t, err)
	s := &httptest.Server{Listener: ln, Config: &http.Server{Handler: h}}
	t.Cleanup(s.Close)
	return s
}

// serveMetrics serves a file in which NOW stands for the current Unix time, and MEASURED for an earlier one.
func serveMetrics(w http.ResponseWriter, name string) {
	text, err := os.ReadFile("testdata/" + name + ".txt")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	now := time.Now().Unix()
	fmt.Fprint(w, strings.NewReplacer("NOW", fmt.Sprint(now), "MEASURED", fmt.Sprint(now-3)).Replace(string(text)))
}

// mayScrape authorizes a request as a kubelet does, and records its user.
func (c *controlPlane) mayScrape(r *http.Request, host string) bool {
	review := &authorizationv1.SubjectAccessReviewSpec{
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "get", Resource: "nodes", Subresource: "metrics", Name: host},
	}
	allowed := c.isAllowed(r, review)

	if address, _, err := net.SplitHostPort(r.RemoteAddr); err == nil && review.User != "" {
		c.kubeletUsers.Store(address, review.User)
	}
	return allowed
}

// isAllowed adds the user of a request's token to review, and reports whether the API server allows it.
func (c *controlPlane) isAllowed(r *http.Request, review *authorizationv1.SubjectAccessReviewSpec) bool {
	token, err := c.client.AuthenticationV1().TokenReviews().Create(r.Context(), &authenticationv1.TokenReview{
		Spec: authenticationv1.TokenReviewSpec{Token: strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")},
	}, metav1.CreateOptions{})
	if err != nil || !token.Status.Authenticated {
		return false
	}

	review.User = token.Status.User.Username
	review.Groups = token.Status.User.Groups
	access, err := c.client.AuthorizationV1().SubjectAccessReviews().Create(r.Context(), &authorizationv1.SubjectAccessReview{Spec: *review}, metav1.CreateOptions{})
	return err == nil && access.Status.Allowed
}
