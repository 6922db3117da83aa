package watchguard

import (
	"log/slog"
	"net/http"
	"reflect"

	"github.com/prometheus/prometheus/discovery/kubernetes"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
)

// WrapDiscovery guards all requests of a discoverer, which must not have started.
func (g *Guard) WrapDiscovery(d *kubernetes.Discovery, log *slog.Logger) {
	client := httpClientOf(d)
	client.Transport = g.Wrap(client.Transport, log)
}

// httpClientOf returns the HTTP client that the API groups of a discoverer share. Prometheus neither exports it nor
// applies HTTP client options to it. TestOneHungWatch fails if a new version of Prometheus changes the field.
func httpClientOf(d *kubernetes.Discovery) *http.Client {
	field := reflect.ValueOf(d).Elem().FieldByName("client")
	value := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface()
	groups := value.(interface{ CoreV1() corev1.CoreV1Interface })
	return groups.CoreV1().RESTClient().(*rest.RESTClient).Client
}
