package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestReleasedClusterWithImportedHistory imports ten times max-series while two nodes run the latest release. The
// replicas must stay equal, also after the upgraded node is rolled back.
//
//tier:released
func TestReleasedClusterWithImportedHistory(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	const limit, series = 200, 2000
	c := &trio{dir: t.TempDir(), programs: [3]string{program, *latest, *latest}} // The first is the preferred leader.
	c.more = func(string) []string { return []string{"--shards=1", fmt.Sprint("--max-series=", limit)} }
	c.place(t)
	c.form(t)
	importText := func(text string) error {
		file := filepath.Join(t.TempDir(), "samples.prom")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		if out, err := run(t, "import", file, "--format=prometheus", "--server", c.nodes[0].base); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	at := time.Now().Add(-48 * time.Hour).Truncate(time.Second)
	importHistory := func(batch string) {
		var text strings.Builder
		for i := range series {
			fmt.Fprintf(&text, "ended{batch=%q,pod=\"%d\"} 1 %d\n", batch, i, at.UnixMilli())
		}
		require.NoError(t, importText(text.String()), "import of batch %s", batch)
	}

	importHistory("a")
	await(t, "a new live series", func() error { return importText("live 1\n") })
	c.sameHashes(t)

	importHistory("b")
	c.nodes[0].terminate(t)
	c.programs[0] = *latest
	c.launch(t, 0)
	c.await(t, 0)
	c.sameHashes(t)
	for _, n := range c.nodes {
		result := seriesOf(t, n.base, "query", url.Values{"query": {"count(ended)"}, "time": {fmt.Sprint(at.Unix())}})
		require.Contains(t, strings.Join(result, ""), fmt.Sprintf(`,"%d"]`, 2*series), "imported series after the rollback")
	}
}
