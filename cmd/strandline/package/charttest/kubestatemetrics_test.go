package charttest

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// kubeStateMetricsProgram is the name under which the test binary stands in for kube-state-metrics in a pod.
const kubeStateMetricsProgram = "kube-state-metrics"

// These tests require Helm or a Kubernetes API server.
//
//tier:kubernetes
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == kubeStateMetricsProgram {
		log.Fatal(serveKubeStateMetrics())
	}
	m.Run()
}

// serveKubeStateMetrics reports the nodes and pods that the service account of its pod can list.
func serveKubeStateMetrics() error {
	config, err := clientcmd.BuildConfigFromFlags("", "/var/run/secrets/kubernetes.io/serviceaccount/kubeconfig")
	if err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/metrics", func(w http.ResponseWriter, r *http.Request) {
		text, err := describeObjects(r.Context(), client)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		fmt.Fprint(w, text)
	})
	return http.ListenAndServe(":8080", mux)
}

func describeObjects(ctx context.Context, client kubernetes.Interface) (string, error) {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	pods, err := client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for i := range nodes.Items {
		fmt.Fprintf(&text, "kube_node_info{node=%q} 1\n", nodes.Items[i].Name)
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		labels := fmt.Sprintf("namespace=%q,pod=%q", pod.Namespace, pod.Name)
		fmt.Fprintf(&text, "kube_pod_info{%s,node=%q} 1\n", labels, pod.Spec.NodeName)
		container := &pod.Spec.Containers[0]
		labels += fmt.Sprintf(",container=%q", container.Name)
		fmt.Fprintf(&text, "kube_pod_container_resource_requests{%s,resource=\"cpu\"} %g\n", labels, float64(container.Resources.Requests.Cpu().MilliValue())/1000)
		for _, status := range pod.Status.ContainerStatuses {
			if waiting := status.State.Waiting; waiting != nil {
				fmt.Fprintf(&text, "kube_pod_container_status_waiting_reason{%s,reason=%q} 1\n", labels, waiting.Reason)
			}
		}
	}
	return text.String(), nil
}
