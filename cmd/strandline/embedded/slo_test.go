package embedded

import (
	"net/http"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

const checkoutSLO = `
- name: checkout
  target: 99.9
  window: 14d
  good: requests_total{code="200"}
  total: requests_total
  labels: {team: shop}
`

func sloFiles(text string) fstest.MapFS {
	return fstest.MapFS{"slo.yml": {Data: []byte("slo:" + text)}}
}

func TestSLOsFromFiles(t *testing.T) {
	db := open(t, t.TempDir(), Options{Files: sloFiles(checkoutSLO + "- {name: payments, target: 99, error-ratio: 'sum(rate(failures_total[$window]))'}")})
	for _, target := range []string{"/api/v1/slo", "/api/v1/rules"} {
		status, text := request(t, db, http.MethodGet, target, "")
		require.Equal(t, http.StatusOK, status, text)
		for _, want := range []string{"checkout", "shop", "payments"} {
			require.Contains(t, text, want, target)
		}
	}
}

func TestInvalidSLOs(t *testing.T) {
	for want, text := range map[string]string{
		"already defined": checkoutSLO + checkoutSLO,
		"target":          strings.Replace(checkoutSLO, "99.9", "100", 1),
		"window":          strings.Replace(checkoutSLO, "14d", "1h", 1),
		"lables":          strings.Replace(checkoutSLO, "labels", "lables", 1),
		"document":        checkoutSLO + "---\nslo:" + checkoutSLO,
	} {
		_, err := Open(t.TempDir(), &Options{Files: sloFiles(text)})
		require.ErrorContains(t, err, "slo.yml")
		require.ErrorContains(t, err, want)
	}
}
