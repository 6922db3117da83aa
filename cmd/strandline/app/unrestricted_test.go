package app

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestOnlyExplicitReadsAreUnrestricted(t *testing.T) {
	const token = "operator"
	withTeams := fmt.Sprintf(`tokens:
- {name: operator, sha256: '%x', role: admin}
- {name: shop, sha256: '%x', role: read, team: shop, scope: ['{namespace="shop"}']}
`, sha256.Sum256([]byte(token)), sha256.Sum256([]byte("shop")))

	for name, file := range map[string]string{"without authentication": "", "with teams": withTeams} {
		t.Run(name, func(t *testing.T) {
			ruleFile := filepath.Join(t.TempDir(), "rules.yml")
			rules := "groups: [{name: g, interval: 100ms, rules: [{record: namespaces, expr: count(m)}]}]"
			require.NoError(t, os.WriteFile(ruleFile, []byte(rules), 0o600))
			flags := map[string]string{"data": t.TempDir(), "shards": "1", "self-scrape-interval": "0", "rule-files": ruleFile}
			s := startEmbedded(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) { return config.Load([]byte(file), flags) }})

			b := &model.Batch{}
			for _, namespace := range []string{"shop", "bank"} {
				b.Add(labels.FromStrings("__name__", "m", "namespace", namespace), time.Now().Add(-time.Minute), 1)
			}
			_, err := s.DB().Append(t.Context(), b)
			require.NoError(t, err)

			// A rule file, the embedding program and a client without a scope read everything.
			awaitValues(t, s, "namespaces", 2)
			awaitValues(t, s, "count(m)", 2)
			follower, err := s.Live().Follow(t.Context(), live.Request{Query: "m"})
			require.NoError(t, err)
			defer follower.Close()
			for _, target := range []string{"query?query=m", "series?match[]=m", "label/namespace/values", "export?match[]=m", "metrics/realtime?metrics=m"} {
				request := httptest.NewRequest(http.MethodGet, "http://localhost/api/v1/"+target, nil)
				if file != "" {
					request.Header.Set("Authorization", "Bearer "+token)
				}
				response := httptest.NewRecorder()
				s.Handler("").ServeHTTP(response, request)
				require.Equal(t, http.StatusOK, response.Code, "%s: %s", target, response.Body)
				require.Contains(t, response.Body.String(), `"shop"`, target)
				require.Contains(t, response.Body.String(), `"bank"`, target)
			}

			// A feature that has lost its scope reads nothing.
			_, err = s.core.Query.Instant(t.Context(), "m", time.Now(), query.QueryOptions{})
			require.ErrorIs(t, err, scope.ErrMissing)
			_, err = s.core.Live.Hub.Follow(t.Context(), live.Request{Query: "m"})
			require.ErrorIs(t, err, scope.ErrMissing)
		})
	}
}
