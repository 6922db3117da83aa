package charttest

import (
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The Secrets that the values in testdata/stack refer to.
const (
	tokenSecret       = "own-tokens"
	certificateSecret = "own-certs"
)

// newCertificates returns the files of a new CA and of three nodes.
func (r *release) newCertificates(t *testing.T) map[string][]byte {
	dir := t.TempDir()
	_, err := r.run(*binary, "cluster", "certs", "--dir", dir, "strandline-0", "strandline-1", "strandline-2")
	require.NoError(t, err)
	files := map[string][]byte{}
	for _, name := range []string{"ca.crt", "strandline-0.crt", "strandline-0.key", "strandline-1.crt", "strandline-1.key", "strandline-2.crt", "strandline-2.key"} {
		files[name], err = os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
	}
	return files
}

// awaitToken waits until every pod accepts a read token, or until every pod rejects it.
func (r *release) awaitToken(t *testing.T, token []byte, accepted bool) {
	t.Helper()
	urls := r.endpoints(r.name)
	require.Len(t, urls, 3)
	for _, base := range urls {
		await(t, fmt.Sprintf("the acceptance of the token by %s is %t", base, accepted), func() error {
			_, err := request(t.Context(), http.MethodGet, base+"/api/v1/query?query=1", string(token), "")
			if accepted && err == nil || !accepted && isUnauthorized(err) {
				return nil
			}
			return fmt.Errorf("the error is %v", err)
		})
	}
}

// requireNoRestarts checks that the containers of pods have been started only once.
func (r *release) requireNoRestarts(t *testing.T, pods ...string) {
	t.Helper()
	for _, pod := range pods {
		starts, _ := r.container(pod)
		require.Equal(t, 1, starts, "the starts of %s", pod)
	}
}

func testRotateTokens(t *testing.T, r *release) {
	old, next, both := r.tokens, map[string][]byte{}, map[string][]byte{}
	for role, token := range old {
		next[role] = []byte(rand.Text())
		both[role] = slices.Concat(token, []byte("\n"), next[role])
	}
	r.updateSecret(t, tokenSecret, both)
	r.awaitToken(t, next["read"], true)
	r.awaitToken(t, old["read"], true)

	r.tokens = next
	r.switchWriter(string(next["write"]))
	r.checkLedger(t, 3)
	r.updateSecret(t, tokenSecret, next)
	r.awaitToken(t, old["read"], false)
	r.checkLedger(t, 3)

	r.requireNoRestarts(t, "strandline-0", "strandline-1", "strandline-2")
	r.ledger.Lock()
	defer r.ledger.Unlock()
	require.Zero(t, r.ledger.unauthorized, "writes that were rejected during the rotation")
}

// testRotateCA replaces the CA in three steps. A new pod, which has only the new CA, must then rejoin the running ones.
func testRotateCA(t *testing.T, r *release) {
	secret, err := r.client.CoreV1().Secrets(r.namespace).Get(t.Context(), certificateSecret, metav1.GetOptions{})
	require.NoError(t, err)
	old, next := secret.Data, r.newCertificates(t)
	bundle := slices.Concat(old["ca.crt"], next["ca.crt"])
	for _, certificates := range []map[string][]byte{old, next} {
		files := maps.Clone(certificates)
		files["ca.crt"] = bundle
		r.updateSecret(t, certificateSecret, files)
		r.checkLedger(t, 3)
	}
	r.updateSecret(t, certificateSecret, next)

	r.replacePods(t, "strandline-1")
	r.awaitNodes(t, 3)
	r.checkLedger(t, 3)
	r.requireNoRestarts(t, "strandline-0", "strandline-2")
}
