package charttest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// testReleasedManifests deploys the plain manifests of the previous release, and upgrades them as the manual describes.
func testReleasedManifests(t *testing.T, previous *release) {
	r := &release{kubelet: previous.kubelet, name: "strandline", tokens: previous.tokens} // the Secret has been kept
	r.kubectl(t, "-n", r.namespace, "delete", "pvc", "--all")
	_, err := r.run(*binary, "cluster", "certs", "--dir", r.path("certs"), "strandline-0", "strandline-1", "strandline-2")
	require.NoError(t, err)
	r.kubectl(t, "-n", r.namespace, "create", "secret", "generic", "strandline-certs", "--from-file", r.path("certs"))

	// The shipped manifests use the in-cluster configuration, which the stand-in does not provide.
	dir := r.path("manifests")
	require.NoError(t, os.Mkdir(dir, 0o700))
	generate := func(packageDir, tag string) {
		require.NoError(t, shell(fmt.Sprintf("sed 's/newTag: .*/newTag: %s/' %s/kubernetes/kustomization.yaml >%s/kustomization.yaml", tag, packageDir, dir)))
		_, err := r.run(packageDir+"/manifests.sh", dir, "--values", "testdata/values.yaml", "--set", onlyKubelets)
		require.NoError(t, err)
	}
	generate(*releasedPackage, "released")
	r.kubectl(t, "apply", "--kustomize", dir)
	r.write(t)
	r.awaitNodes(t, 3)
	r.awaitNoJobs(t)
	r.takeStops()

	generate("..", "latest")
	r.kubectl(t, "apply", "--kustomize", dir)
	r.awaitNoJobs(t)
	require.ElementsMatch(t, []stop{{"strandline-2", 2}, {"strandline-1", 2}, {"strandline-0", 2}}, r.takeStops())
	r.awaitNodes(t, 3)
	for _, base := range r.endpoints(r.name) {
		_, err := request(t.Context(), http.MethodGet, base+"/api/v1/query?query=up", "", "")
		require.ErrorContains(t, err, "401")
	}

	// Argo CD applies the same manifests under its own name.
	r.kubectl(t, "-n", r.namespace, "apply", "--filename", filepath.Join(dir, "rollout.yaml"), "--field-manager=argocd-controller")
	r.kubectl(t, "-n", r.namespace, "wait", "job/strandline-rollout", "--for=condition=Complete", "--timeout", patience.String())
	ttl := r.kubectl(t, "-n", r.namespace, "get", "job/strandline-rollout", "-o", "jsonpath={.spec.ttlSecondsAfterFinished}")
	require.Equal(t, "300", ttl, "Argo CD must have time to see the finished Job")
}

// awaitNoJobs waits until the rollout Job has finished and is deleted. It fails if the Job would be kept, because the
// next apply would not run it again.
func (r *release) awaitNoJobs(t *testing.T) {
	await(t, "the rollout Job has finished", func() error {
		jobs, err := r.client.BatchV1().Jobs(r.namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil || len(jobs.Items) == 0 {
			return err
		}
		require.Zero(t, *jobs.Items[0].Spec.TTLSecondsAfterFinished, "the time for which the finished Job is kept")
		return fmt.Errorf("its status is %+v", jobs.Items[0].Status)
	})
}
